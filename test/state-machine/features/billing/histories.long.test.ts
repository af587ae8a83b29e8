import { expect, it } from "vitest";
import { requires } from "../../../support/capability.ts";
import { ownSeed } from "../../../support/cases.ts";
import { loadRelease } from "./cluster.ts";
import { ERASING_CASES, HISTORY_CASES, runHistory } from "./history.ts";
import { UPGRADE_CASES, UpgradedHistory } from "./upgraded-history.ts";

it("violates no billing invariant in 250 random histories", () => {
  const seen = new Set<string>();
  for (let seed = 1; seed <= 250; seed++) runHistory(ownSeed(seed), (name) => seen.add(name));
  expect(HISTORY_CASES.filter((name) => !seen.has(name))).toEqual([]);
});

it("bills every event once in random histories that begin on release 0.4.0 and are then upgraded", async (context) => {
  requires(context, "history");
  const [release, seen] = [await loadRelease(), new Set<string>()];
  for (let seed = 1; seed <= 250; seed++)
    new UpgradedHistory(ownSeed(seed), release, (name) => seen.add(name)).run();
  expect(UPGRADE_CASES.filter((name) => !seen.has(name))).toEqual([]);
});

it("violates no billing invariant in 250 random histories with erasures and new expiries", () => {
  const seen = new Set<string>();
  for (let seed = 1; seed <= 250; seed++) runHistory(ownSeed(seed), (name) => seen.add(name), true);
  expect(ERASING_CASES.filter((name) => !seen.has(name))).toEqual([]);
});
