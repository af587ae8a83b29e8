/** A leader whose disk is much slower than a voter's hands over, but less readily each time. */

import { expect, it } from "vitest";
import { nodeId } from "../../src/raft/index.ts";
import { RaftCluster, SETTINGS } from "./kit.ts";

/** Stalls the disk of the leader a until it steps down, then gives it leadership back. Returns the election timeouts. */
function stallLeader(cluster: RaftCluster): number {
  cluster.propose("a", "x");
  let ticks = 0;
  for (; cluster.status("a").role === "leader"; ticks++) {
    cluster.tick("a");
    for (const id of ["b", "c"]) {
      cluster.deliverAll({ from: "a", to: id });
      cluster.persist(id);
    }
    cluster.deliverAll({ to: "a" });
  }
  cluster.settle();
  cluster.step("b", { kind: "transfer", to: nodeId("a") });
  cluster.settle();
  expect(cluster.leader).toBe("a");
  return ticks / SETTINGS.electionTicks;
}

it("a leader whose disk stalls repeatedly steps down after 1, 2, 4 and at most 8 election timeouts, and after 1 again following a quiet period", () => {
  const cluster = new RaftCluster({ voters: ["a", "b", "c"] });
  cluster.elect("a");
  cluster.heartbeat("a");
  expect(Array.from({ length: 5 }, () => stallLeader(cluster))).toEqual([1, 2, 4, 8, 8]);
  for (let tick = 0; tick < 100 * SETTINGS.electionTicks; tick++) {
    cluster.tick("a");
    cluster.settle();
  }
  expect(stallLeader(cluster)).toBe(1);
});
