import { expect, it } from "vitest";
import { ClusterWatch, checkClusterVersion, nodeId } from "../../src/service/index.ts";
import { MemoryService } from "../api/memory-service.ts";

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
])("given a request for a newer cluster version, a follower %s", async (_, leaderVersion, expected) => {
  const configuration = { ...FOLLOWER.configuration, version: 3 };
  const cluster = new ClusterWatch(() => ({ ...FOLLOWER, configuration, leaderVersion }));
  expect(await checkClusterVersion(cluster, 4, 0)).toMatchObject(expected);
});
