import { expect, it } from "vitest";
import { NAMED_PERIOD_CASES, SLIP_CASES } from "../../state-machine/model/naive-plans.ts";
import { sized } from "../../support/cases.ts";
import { World } from "../engine/world.ts";
import { calm } from "../tool/features.ts";
import { range } from "./batch.ts";
import { hasSpannedUpgrade } from "./upgrade.ts";

/** The cluster reaches the newest version after a third of the run. */
const PROFILE = {
  ...{ nodes: 3, clients: 2, thinkMs: 100, delayMs: 1, diskMs: 1, faultyMs: 6_000, upgradeMs: 2_000 },
  ...{ limiters: 1, billers: 1, slips: true, crashEveryMs: 1_500, transferEveryMs: 800 },
};

it("edits, rebills and direct increments match the reference model through an upgrade", {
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
    SLIP_CASES.filter((name) => !seen.has(name)),
    "never happened",
  ).toEqual([]);
});

it("writes to periods without a row or on another calendar match the reference model", {
  timeout: 600_000,
}, () => {
  const missing = new Set<string>(NAMED_PERIOD_CASES);
  for (const seed of range(251, 275)) {
    // A stray needs a month that no write has reached before the upgrade, which only some seeds have.
    if (missing.size === 0 && seed > sized(254, 260)) break;
    const drawn = new World(seed, { length: "short" }).profile;
    const profile = { ...calm(drawn), ...PROFILE, namedPeriods: true };
    const world = new World(seed, { length: "short", profile });
    world.run();
    for (const name of world.modelCases) missing.delete(name);
  }
  expect([...missing], "never happened").toEqual([]);
});
