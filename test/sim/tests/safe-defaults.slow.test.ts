import { expect, it } from "vitest";
import { JOB_CASES, RETRY_CASES, SAFE_DEFAULT_CASES } from "../../state-machine/model/naive-plans.ts";
import { sized } from "../../support/cases.ts";
import { World } from "../engine/world.ts";
import { calm } from "../tool/features.ts";
import { range } from "./batch.ts";

/** The cluster reaches version 13 after a third of the run. */
const PROFILE = {
  ...{ nodes: 3, clients: 2, thinkMs: 100, delayMs: 1, diskMs: 1, faultyMs: 6_000, upgradeMs: 2_000 },
  ...{ limiters: 1, billers: 1, safeDefaults: true, crashEveryMs: 1_500, transferEveryMs: 800 },
};

it("billing matches the reference model in logs of cluster versions 12 and 13, and reaches the rules of version 11", {
  timeout: 300_000,
}, () => {
  const seen = new Set<string>();
  for (const seed of range(251, sized(254, 260))) {
    const drawn = new World(seed, { length: "short" }).profile;
    const world = new World(seed, { length: "short", profile: { ...calm(drawn), ...PROFILE } });
    world.run();
    const formats = [11, 12].filter((format) => world.modelCases.has(`entries of payload format ${format}`));
    if (formats.length === 2) for (const name of world.modelCases) seen.add(name);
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
