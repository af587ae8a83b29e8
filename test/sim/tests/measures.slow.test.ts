import { expect, it } from "vitest";
import { MEASURE_CASES } from "../../state-machine/model/naive-measures.ts";
import { sized } from "../../support/cases.ts";
import { World } from "../engine/world.ts";
import { calm } from "../tool/features.ts";
import { range } from "./batch.ts";
import { hasSpannedUpgrade } from "./upgrade.ts";

/** The cluster reaches the newest version after a third of the run. */
const PROFILE = {
  ...{ nodes: 3, clients: 2, thinkMs: 100, delayMs: 1, diskMs: 1, faultyMs: 6_000, upgradeMs: 2_000 },
  ...{ limiters: 1, billers: 1, slips: true, measures: true, crashEveryMs: 1_500, transferEveryMs: 800 },
};

it("distinct IDs and peaks match the reference model through an upgrade", {
  timeout: 300_000,
}, () => {
  const seen = new Set<string>();
  for (const seed of range(251, sized(254, 262))) {
    const drawn = new World(seed, { length: "short" }).profile;
    const world = new World(seed, { length: "short", profile: { ...calm(drawn), ...PROFILE } });
    world.run();
    if (hasSpannedUpgrade(world)) for (const name of world.modelCases) seen.add(name);
  }
  expect(
    [
      ...MEASURE_CASES,
      "usage of a measure refused without a timestamp",
      "known IDs answered by a read",
    ].filter((name) => !seen.has(name)),
    "never happened",
  ).toEqual([]);
});
