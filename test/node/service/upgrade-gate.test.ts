import { expect, it } from "vitest";
import {
  ClusterWatch,
  checkClusterVersion,
  nodeId,
  withUpgradeGate,
} from "../../../src/node/service/index.ts";
import type { Command } from "../../../src/state-machine/index.ts";
import { MemoryService } from "../../api/kits/memory-service.ts";
import { add, asRetry, command, keyed } from "../../state-machine/generators/commands.ts";

const FOLLOWER = {
  ...new MemoryService().cluster.view,
  isLeader: false,
  leader: { id: nodeId("n2"), url: "http://127.0.0.1:4001" },
  clusterVersion: 3,
  upgradeAwaits: undefined,
};

it.each([
  ["redirects to a leader that supports it", 4, { kind: "redirect" }],
  ["redirects to a leader whose version is unknown", undefined, { kind: "redirect" }],
  ["refuses it if the leader is too old to understand it", 3, { code: "UPGRADE_PENDING" }],
])(
  "given a request that needs a newer cluster version than the current one, a follower %s",
  async (_, leaderVersion, expected) => {
    const configuration = { ...FOLLOWER.configuration, version: 3 };
    const cluster = new ClusterWatch(() => ({ ...FOLLOWER, configuration, leaderVersion }));
    expect(await checkClusterVersion(cluster, 4, 0)).toMatchObject(expected);
  },
);

const UNMARKED = command(add("a"), keyed("k"));

it.each([
  [
    "keeps its Raftally-Retry flag at cluster version 6, the first that supports it",
    { clusterVersion: 6 },
    [asRetry(UNMARKED)],
  ],
  ["is submitted without its Raftally-Retry flag by a follower before cluster version 6", {}, [UNMARKED]],
  [
    "is submitted without its Raftally-Retry flag by the leader before cluster version 6",
    { isLeader: true },
    [UNMARKED],
  ],
  ["is not submitted by a node that knows no leader", { leader: undefined, state: "joining" }, []],
] as const)("a request marked as a retry %s", async (_, view, expected) => {
  const configuration = { ...FOLLOWER.configuration, version: 3 };
  const written: Command[] = [];
  const write = withUpgradeGate(new ClusterWatch(() => ({ ...FOLLOWER, configuration, ...view })), (one) => {
    written.push(one);
    return Promise.resolve({ kind: "redirect", leader: FOLLOWER.leader.id, url: FOLLOWER.leader.url });
  });
  await write(asRetry(UNMARKED));
  expect(written).toEqual(expected);
});
