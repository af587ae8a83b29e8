import { expect, it, onTestFinished } from "vitest";
import { OLDEST_PEER_VERSION } from "../../../src/base/index.ts";
import { ClusterWatch, nodeId, withUpgradeGate } from "../../../src/node/service/index.ts";
import { definitionOf } from "../../../src/state-machine/entries/operations/all.ts";
import type { Command } from "../../../src/state-machine/index.ts";
import { MemoryService } from "../../api/kits/memory-service.ts";
import { add, command } from "../../state-machine/generators/commands.ts";

const NEXT = OLDEST_PEER_VERSION + 1;
const { view: VIEW } = new MemoryService().cluster;
const FOLLOWER = {
  ...VIEW,
  configuration: { ...VIEW.configuration, version: OLDEST_PEER_VERSION },
  isLeader: false,
  leader: { id: nodeId("n2"), url: "http://127.0.0.1:4001" },
  clusterVersion: OLDEST_PEER_VERSION,
  upgradeAwaits: undefined,
};

it.each([
  ["is submitted once the cluster has that version", { clusterVersion: NEXT }, "submitted"],
  ["is refused by the leader before that", { isLeader: true }, "UPGRADE_PENDING"],
  ["is redirected by a follower to a leader that supports it", { leaderVersion: NEXT }, "redirect"],
  [
    "is redirected by a follower to a leader whose version is unknown",
    { leaderVersion: undefined },
    "redirect",
  ],
  [
    "is refused by a follower whose leader is too old",
    { leaderVersion: OLDEST_PEER_VERSION },
    "UPGRADE_PENDING",
  ],
  ["is refused by a node that knows no leader", { leader: undefined, state: "joining" }, "NO_LEADER"],
] as const)("a command that needs the next cluster version %s", async (_, view, expected) => {
  const increment = command(add("a"));
  // The gate is tested with a stand-in, because a release may have no operation that needs an upgrade.
  const definition = definitionOf(increment.operation);
  const { version } = definition;
  onTestFinished(() => void Object.assign(definition, { version }));
  Object.assign(definition, { version: () => NEXT });
  const written: Command[] = [];
  const write = withUpgradeGate(new ClusterWatch(() => ({ ...FOLLOWER, ...view })), (one) => {
    written.push(one);
    return Promise.resolve({ kind: "redirect", leader: FOLLOWER.leader.id, url: FOLLOWER.leader.url });
  });
  const result = await write(increment);
  const refusal = result.kind === "failed" ? result.code : result.kind;
  expect(written.length > 0 ? "submitted" : refusal).toBe(expected);
  expect(written).toEqual(expected === "submitted" ? [increment] : []);
});
