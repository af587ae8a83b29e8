import { expect, it } from "vitest";
import { NODE_SETTINGS, RAFT_SETTINGS } from "../../../src/node/index.ts";
import { BUDGET_CASES, CAP_CASES } from "../../state-machine/model/naive-budgets.ts";
import { sized } from "../../support/cases.ts";
import { BUDGET_EVENTS } from "../checkers/budgets-hold.ts";
import { World } from "../engine/world.ts";
import { calm } from "../tool/features.ts";
import { range } from "./batch.ts";
import { hasSpannedUpgrade } from "./upgrade.ts";

/** The cluster reaches the newest version after a quarter of the run. Nodes evict their rows, and catch up from snapshots. */
const PROFILE = {
  ...{ nodes: 3, clients: 1, thinkMs: 100, delayMs: 1, diskMs: 1, faultyMs: 3_000, upgradeMs: 800 },
  ...{ limiters: 1, billers: 1, budgets: true, crashEveryMs: 1_000, transferEveryMs: 800 },
  ...{ sqlite: true, cacheBytes: 2_000, writeBackDelayMs: 50, writeBackMs: 1 },
  raft: { ...RAFT_SETTINGS, trailingEntriesMax: 0, retainedBytesMax: 0 },
  node: { ...NODE_SETTINGS, snapshotEntries: 10, snapshotBytesMax: 2_000 },
};

it("no check exceeds a budget, and labels match the reference model through crashes and an upgrade", {
  timeout: 300_000,
}, () => {
  const missing = new Set<string>([...BUDGET_CASES, ...CAP_CASES, ...BUDGET_EVENTS, "snapshots installed"]);
  for (const seed of range(251, 262)) {
    // A seed takes about 15 s, and two usually reach every case.
    if (missing.size === 0 && sized(true, false)) break;
    const drawn = new World(seed, { length: "short" }).profile;
    const world = new World(seed, { length: "short", profile: { ...calm(drawn), ...PROFILE } });
    if (world.run().coverage.installs > 0) missing.delete("snapshots installed");
    if (hasSpannedUpgrade(world)) for (const name of world.modelCases) missing.delete(name);
  }
  expect([...missing], "never happened").toEqual([]);
});
