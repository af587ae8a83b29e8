import { expect, it } from "vitest";
import { timeoutAdvice } from "../../src/doctor/finding.ts";

it.each([
  [210, "The default --election-timeout of 300ms is long enough for these syncs."],
  [900, "The default --election-timeout of 300ms is long enough for these syncs."],
  [
    901,
    "If it stays this slow, start every node with --election-timeout 400ms or more, or elections will fail.",
  ],
  [
    3_000,
    "If it stays this slow, start every node with --election-timeout 1000ms or more, or elections will fail.",
  ],
])("where one in a hundred syncs takes %s ms, the doctor says which timeout to set", (syncMs, advice) => {
  expect(timeoutAdvice(syncMs)).toBe(advice);
});
