import { expect, it } from "vitest";
import { collectChangeCases } from "../../state-machine/model/change-invariants.ts";
import { sized } from "../../support/cases.ts";
import { World } from "../engine/world.ts";
import { calm } from "../tool/features.ts";
import { range } from "./batch.ts";

/** The cluster reaches the newest version after a third of the run. */
const PROFILE = {
  ...{ nodes: 3, clients: 2, thinkMs: 100, delayMs: 1, diskMs: 1, faultyMs: 6_000, upgradeMs: 2_000 },
  ...{ limiters: 1, billers: 1, authors: true, crashEveryMs: 1_500, transferEveryMs: 800 },
};

it("each change has one record with its author through crashes and an upgrade", {
  timeout: 300_000,
}, () => {
  const cases = collectChangeCases(() => {
    for (const seed of range(251, sized(253, 260))) {
      const drawn = new World(seed, { length: "short" }).profile;
      new World(seed, { length: "short", profile: { ...calm(drawn), ...PROFILE } }).run();
    }
  });
  const kinds = ["policy", "plan", "override", "assignment", "grant", "void", "reset"];
  const required = [...kinds, "an author", "an outdated assignment"];
  expect(
    required.filter((name) => !cases.has(name)),
    "never happened",
  ).toEqual([]);
});
