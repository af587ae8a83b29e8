import { expect, it } from "vitest";
import { ASSIGNMENT_CASES, WEBHOOK_CASES, WINDOW_CASES } from "../../state-machine/model/naive-plans.ts";
import { sized } from "../../support/cases.ts";
import { World } from "../engine/world.ts";
import { calm } from "../tool/features.ts";
import { range } from "./batch.ts";

/** The cluster reaches the newest version after a third of the run. */
const PROFILE = {
  ...{ nodes: 3, clients: 2, thinkMs: 100, delayMs: 1, diskMs: 1, faultyMs: 6_000, upgradeMs: 2_000 },
  ...{ limiters: 1, billers: 1, lateWebhooks: true, crashEveryMs: 1_500, transferEveryMs: 800 },
};

it("repeated sign-ups, expired grants and shortened windows match the reference model through faults and the upgrade", {
  timeout: 300_000,
}, () => {
  const seen = new Set<string>();
  for (const seed of range(251, sized(253, 256))) {
    const drawn = new World(seed, { length: "short" }).profile;
    const world = new World(seed, { length: "short", profile: { ...calm(drawn), ...PROFILE } });
    world.run();
    for (const name of world.modelCases) seen.add(name);
  }
  expect(
    [
      ...WEBHOOK_CASES,
      ...ASSIGNMENT_CASES,
      ...WINDOW_CASES,
      "confirmations repeated with another amount",
    ].filter((name) => !seen.has(name)),
    "never happened",
  ).toEqual([]);
});
