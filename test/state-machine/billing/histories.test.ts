import { expect, it } from "vitest";
import { HISTORY_CASES, runHistory } from "./history.ts";

it("violates no billing invariant in 12 random histories", () => {
  const seen = new Set<string>();
  for (let seed = 1; seed <= 12; seed++) runHistory(seed, (name) => seen.add(name));
  expect(HISTORY_CASES.filter((name) => !seen.has(name))).toEqual([]);
});
