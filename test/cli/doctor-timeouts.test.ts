import { expect, it } from "vitest";
import { timeoutAdvice } from "../../src/client/doctor/finding.ts";

it.each([
  [210, "sync advice: default timeout", "300ms"],
  [900, "sync advice: default timeout", "300ms"],
  [901, "sync advice: longer timeout", "400ms"],
  [3_000, "sync advice: longer timeout", "1000ms"],
])(
  "the doctor recommends an election timeout that suits a p99 fsync latency of %s ms",
  (syncMs, name, timeout) => {
    expect(timeoutAdvice(syncMs)).toBeMessage(name, timeout);
  },
);
