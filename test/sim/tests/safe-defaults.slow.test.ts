import { expect, it } from "vitest";
import { JOB_CASES, RETRY_CASES, SAFE_DEFAULT_CASES } from "../../state-machine/model/naive-plans.ts";
import { sized } from "../../support/cases.ts";
import { World } from "../engine/world.ts";
import { calm } from "../tool/features.ts";
import { range } from "./batch.ts";
import { hasSpannedUpgrade } from "./upgrade.ts";

/** The cluster reaches the newest version after a third of the run. */
const PROFILE = {
  ...{ nodes: 3, clients: 2, thinkMs: 100, delayMs: 1, diskMs: 1, faultyMs: 6_000, upgradeMs: 2_000 },
  ...{ limiters: 1, billers: 1, safeDefaults: true, crashEveryMs: 1_500, transferEveryMs: 800 },
};

it("billing matches the reference model through an upgrade, and reaches the rules of version 11", {
  timeout: 300_000,
}, () => {
  const seen = new Set<string>();
  for (const seed of range(251, sized(254, 260))) {
    const drawn = new World(seed, { length: "short" }).profile;
    const world = new World(seed, { length: "short", profile: { ...calm(drawn), ...PROFILE } });
    world.run();
    if (hasSpannedUpgrade(world)) for (const name of world.modelCases) seen.add(name);
  }
  expect(
    SAFE_DEFAULT_CASES.filter((name) => !seen.has(name)),
    "never happened",
  ).toEqual([]);
});

it("retried jobs, seats and stock match the reference model through faults and the upgrade", {
  timeout: 300_000,
}, () => {
  const seen = new Set<string>();
  for (const seed of range(251, sized(254, 260))) {
    const drawn = new World(seed, { length: "short" }).profile;
    const profile = { ...calm(drawn), ...PROFILE, safeDefaults: false, jobs: true };
    const world = new World(seed, { length: "short", profile });
    world.run();
    for (const name of world.modelCases) seen.add(name);
  }
  expect(
    [...JOB_CASES, ...RETRY_CASES].filter((name) => !seen.has(name)),
    "never happened",
  ).toEqual([]);
});
