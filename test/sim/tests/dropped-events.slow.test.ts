import { expect, it } from "vitest";
import { DROP_CASES } from "../../state-machine/model/naive-drops.ts";
import { sized } from "../../support/cases.ts";
import { World } from "../engine/world.ts";
import { calm } from "../tool/features.ts";
import { range } from "./batch.ts";
import { hasSpannedUpgrade } from "./upgrade.ts";

/** The cluster reaches the newest version after a third of the run. */
const PROFILE = {
  ...{ nodes: 3, clients: 1, thinkMs: 100, delayMs: 1, diskMs: 1, faultyMs: 6_000, upgradeMs: 2_000 },
  ...{ limiters: 1, dropsEvents: true, crashEveryMs: 1_500, transferEveryMs: 800 },
};

it("dropped events match the reference model through an upgrade", {
  timeout: 300_000,
}, () => {
  const seen = new Set<string>();
  for (const seed of range(251, sized(253, 260))) {
    const drawn = new World(seed, { length: "short" }).profile;
    const world = new World(seed, { length: "short", profile: { ...calm(drawn), ...PROFILE } });
    world.run();
    if (hasSpannedUpgrade(world)) for (const name of world.modelCases) seen.add(name);
  }
  expect(
    DROP_CASES.filter((name) => !seen.has(name)),
    "never happened",
  ).toEqual([]);
});
