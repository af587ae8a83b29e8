import { expect, it } from "vitest";
import { ERASING_CASES, HISTORY_CASES, runHistory } from "./history.ts";

it("violates no billing invariant in 12 random histories", () => {
  const seen = new Set<string>();
  for (let seed = 1; seed <= 12; seed++) runHistory(seed, (name) => seen.add(name));
  expect(HISTORY_CASES.filter((name) => !seen.has(name))).toEqual([]);
});

it("violates no billing invariant in 8 random histories with erasures and new expiries", () => {
  const seen = new Set<string>();
  for (let seed = 1; seed <= 8; seed++) runHistory(seed, (name) => seen.add(name), true);
  expect(ERASING_CASES.filter((name) => !seen.has(name))).toEqual([]);
});
