/** What a leader counts as committed, whose answers count, and when it steps down. */

import { describe, expect, it } from "vitest";
import { nodeId } from "../../src/raft/index.ts";
import { entryId, message } from "./builders.ts";
import { RaftCluster, SETTINGS } from "./kit.ts";

describe("a leader", () => {
  it("counts itself towards the commit quorum only once the entry is on its disk (P6)", () => {
    const cluster = new RaftCluster({ voters: ["a", "b"] });
    cluster.elect("a");
    cluster.checks.trustMessages();
    cluster.propose("a", "x");
    const body = { ok: true, match: entryId(2, 1).index } as const;
    cluster.receive(message("appendResponse", { from: "b", to: "a", term: 1 }, body));
    expect(cluster.status("a").committed).toBe(1);
    cluster.persist("a");
    expect(cluster.status("a").committed).toBe(2);
  });

  it("does not commit sent entries before a follower acknowledges them", () => {
    const cluster = new RaftCluster({ voters: ["a", "b", "c"] });
    cluster.elect("a");
    cluster.heartbeat("a");
    cluster.propose("a", "x");
    cluster.persist("a");
    for (const id of ["b", "c"]) {
      expect(cluster.status("a").progress.get(cluster.node(id).id)).toMatchObject({ match: 1, next: 3 });
    }
    expect(cluster.status("a").committed).toBe(1);
  });

  it("probes a newly added node with match index 0, and does not count it as caught up", () => {
    const cluster = new RaftCluster({ voters: ["a", "b", "c"] });
    cluster.elect("a");
    for (const text of ["x", "y"]) cluster.propose("a", text);
    cluster.settle();
    cluster.configure("a", { add: ["d"] });
    expect(cluster.status("a").progress.get(nodeId("d"))).toMatchObject({
      state: "probe",
      match: 0,
      next: 4,
    });
    expect(cluster.status("a").caughtUp).toEqual([]);
  });

  it("transfers leadership and steps down if its disk completes no write for an election timeout", () => {
    const cluster = new RaftCluster({ voters: ["a", "b", "c"] });
    cluster.elect("a");
    cluster.heartbeat("a");
    cluster.propose("a", "x");
    const told: string[] = [];
    for (let tick = 1; tick <= SETTINGS.electionTicks; tick++) {
      expect(cluster.status("a").role, `tick ${tick}`).toBe("leader");
      cluster.tick("a");
      told.push(...cluster.packets({ kind: "timeoutNow" }).map(({ message: one }) => one.to));
      cluster.drop({ kind: "timeoutNow" });
      for (const id of ["b", "c"]) {
        cluster.deliverAll({ to: id });
        cluster.persist(id);
      }
      cluster.deliverAll({ to: "a" });
    }
    expect(cluster.status("a")).toMatchObject({ role: "follower", durable: 1, last: 2, committed: 2 });
    expect(told).toHaveLength(1);
    // Nor does it campaign before its disk has answered.
    for (let tick = 0; tick < 4 * SETTINGS.electionTicks; tick++) cluster.tick("a");
    expect(cluster.status("a")).toMatchObject({ role: "follower", term: 1 });
    cluster.persist("a");
    cluster.campaign("a");
  });
});

describe("a learner", () => {
  it("does not count towards the quorum that confirms a read", () => {
    const cluster = new RaftCluster({ voters: ["a", "b"], learners: ["z"] });
    cluster.elect("a");
    const read = cluster.read("a");
    cluster.deliverAll({ to: "z", kind: "heartbeat" });
    cluster.deliverAll({ from: "z", kind: "heartbeatResponse" });
    expect(cluster.node("a").reads).toEqual([]);
    cluster.deliverAll({ to: "b", kind: "heartbeat" });
    cluster.deliverAll({ from: "b", kind: "heartbeatResponse" });
    expect(cluster.node("a").reads.map(({ id }) => id)).toEqual([read]);
  });

  it("cannot keep a leader in office by responding: the leader steps down if no other voter responds (check-quorum)", () => {
    const cluster = new RaftCluster({ voters: ["a", "b"], learners: ["y", "z"] });
    cluster.elect("a");
    for (let tick = 0; tick <= 2 * SETTINGS.electionTicks; tick++) {
      cluster.tick("a");
      cluster.settle(["b"]);
    }
    expect(cluster.status("a").role).not.toBe("leader");
  });
});
