import { expect, it } from "vitest";
import { RESTORE_CASES } from "../../state-machine/model/naive-limiter.ts";
import { sized } from "../../support/cases.ts";
import { World } from "../engine/world.ts";
import { calm } from "../tool/features.ts";
import { range } from "./batch.ts";

const PROFILE = {
  ...{ nodes: 3, clients: 1, thinkMs: 100, delayMs: 1, diskMs: 1, faultyMs: 6_000 },
  ...{ limiters: 1, restoresOverrides: true, crashEveryMs: 1_500, transferEveryMs: 800 },
};

it("overrides that are restored in a deleted policy match the reference model through crashes", {
  timeout: 300_000,
}, () => {
  const seen = new Set<string>();
  for (const seed of range(252, sized(253, 260))) {
    const drawn = new World(seed, { length: "short" }).profile;
    const world = new World(seed, { length: "short", profile: { ...calm(drawn), ...PROFILE } });
    world.run();
    for (const name of world.modelCases) seen.add(name);
  }
  expect(
    RESTORE_CASES.filter((name) => !seen.has(name)),
    "never happened",
  ).toEqual([]);
});
