import { expect, it } from "vitest";
import { ESTIMATE_CASES } from "../../state-machine/model/naive-estimates.ts";
import { sized } from "../../support/cases.ts";
import { ESTIMATE_EVENTS } from "../checkers/estimates-hold.ts";
import { World } from "../engine/world.ts";
import { calm } from "../tool/features.ts";
import { range } from "./batch.ts";
import { hasSpannedUpgrade } from "./upgrade.ts";

/** The cluster reaches the newest version after a fifth of the run. */
const PROFILE = {
  ...{ nodes: 3, clients: 1, thinkMs: 100, delayMs: 1, diskMs: 1, faultyMs: 4_000, upgradeMs: 800 },
  ...{ limiters: 1, billers: 1, estimates: true, crashEveryMs: 1_000, transferEveryMs: 800 },
};

it("no settlement counts twice, no call gains a burst, and estimates match the model through crashes and an upgrade", {
  timeout: 300_000,
}, () => {
  const missing = new Set<string>([...ESTIMATE_CASES, ...ESTIMATE_EVENTS]);
  for (const seed of range(251, 262)) {
    if (missing.size === 0 && sized(true, false)) break;
    const drawn = new World(seed, { length: "short" }).profile;
    const world = new World(seed, { length: "short", profile: { ...calm(drawn), ...PROFILE } });
    world.run();
    if (hasSpannedUpgrade(world)) for (const name of world.modelCases) missing.delete(name);
  }
  expect([...missing], "never happened").toEqual([]);
});
