import { expect, it } from "vitest";
import { timeoutAdvice } from "../../src/client/doctor/finding.ts";

it.each([
  [210, "300ms", "sync advice: default timeout"],
  [900, "300ms", "sync advice: default timeout"],
  [901, "400ms", "sync advice: longer timeout"],
  [3_000, "1000ms", "sync advice: longer timeout"],
])(
  "for a p99 fsync latency of %s ms, raftally doctor recommends an election timeout of %s",
  (syncMs, timeout, name) => {
    expect(timeoutAdvice(syncMs)).toBeMessage(name, timeout);
  },
);
