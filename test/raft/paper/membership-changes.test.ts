import { describe, expect, it } from "vitest";
import { entryId } from "../builders.ts";
import { RaftCluster } from "../kit.ts";
import { applied } from "./views.ts";

/** a, b and c are to become a, d and e. */
const OLD = { voters: ["a", "b", "c"], learners: ["d", "e"] };
const TO_NEW = { promote: ["d", "e"], remove: ["b", "c"] };

function led(setup: ConstructorParameters<typeof RaftCluster>[0] = OLD): RaftCluster {
  const cluster = new RaftCluster(setup);
  cluster.elect("a");
  cluster.heartbeat("a");
  return cluster;
}

/** The halves in force on a node: one, or the new and the old. */
function halves(cluster: RaftCluster, id: string): string {
  const { voters, outgoing } = cluster.status(id).configuration;
  return [voters, outgoing].map((half) => half.join(" ")).join(" | ");
}

/** Messages arrive and disks answer at these nodes and between them, once. */
function round(cluster: RaftCluster, ...ids: readonly string[]): void {
  for (const id of ids) cluster.persist(id);
  for (const from of ids) for (const to of ids) cluster.deliverAll({ from, to });
  for (const id of ids) cluster.persist(id);
}

describe("changing the configuration", () => {
  it("§6: The leader first creates the C_old,new configuration entry in its log and commits it to C_old,new; then it creates the C_new entry and commits it.", () => {
    const cluster = led();
    const id = cluster.configure("a", TO_NEW);
    expect(halves(cluster, "a")).toBe("a d e | a b c");
    round(cluster, "a", "d", "e");
    round(cluster, "a", "d", "e");
    // All of C_new holds it, of C_old one: not committed, and so nothing follows.
    expect(cluster.status("a")).toMatchObject({ last: 2, committed: 1 });
    round(cluster, "a", "b");
    round(cluster, "a", "b");
    expect(cluster.status("a")).toMatchObject({ last: 3, committed: 2 });
    expect(cluster.node("a").outcomes).toEqual([{ id, kind: "committed", at: entryId(2, 1) }]);
    expect(halves(cluster, "a")).toBe("a d e | ");
    round(cluster, "a", "b", "c");
    expect(cluster.status("a").committed).toBe(2);
    cluster.settle();
    expect(cluster.status("a")).toMatchObject({ last: 3, committed: 3 });
    for (const one of ["a", "d", "e"]) {
      expect(applied(cluster, one)).toEqual(["noop", "configuration", "configuration"]);
    }
  });

  it("§6: Once a given server adds the new configuration entry to its log, it uses that configuration for all future decisions.", () => {
    const cluster = new RaftCluster({ voters: ["a", "b", "c"], learners: ["d"] });
    cluster.elect("a");
    cluster.heartbeat("a");
    // b alone has heard that d is to vote: three of a, b, c and d have to agree, and two of a, b and c.
    cluster.configure("a", { promote: ["d"] });
    cluster.deliverAll({ to: "b" });
    cluster.persist("b");
    cluster.wire = [];
    cluster.crash("a");
    expect(cluster.status("b")).toMatchObject({ last: 2, committed: 1 });
    cluster.loseLeader("b", "c", "d");
    cluster.stand("b");
    cluster.deliverAll({ to: "c", kind: "requestVote" });
    cluster.persist("c");
    cluster.deliverAll({ from: "c", kind: "voteResponse" });
    expect(cluster.status("b").role).toBe("candidate");
    cluster.deliverAll({ to: "d", kind: "requestVote" });
    cluster.persist("d");
    cluster.deliverAll({ from: "d", kind: "voteResponse" });
    expect(cluster.status("b").role).toBe("leader");
  });

  it("§6: If the leader crashes, a new leader may be chosen under either C_old or C_old,new, depending on whether the winning candidate has received C_old,new.", () => {
    for (const [winner, outcome] of [
      ["d", "a d e | "],
      ["c", "a b c | "],
    ] as const) {
      const cluster = led();
      cluster.configure("a", TO_NEW);
      for (const id of ["b", "d"]) {
        cluster.deliverAll({ to: id });
        cluster.persist(id);
      }
      cluster.crash("a");
      cluster.drop();
      // c has not received the change, and wins with the vote of a, which had not got it to its disk either.
      cluster.start("a");
      cluster.elect(winner);
      for (let at = 0; at < 3; at++) cluster.heartbeat(winner);
      expect(halves(cluster, winner)).toBe(outcome);
      expect(halves(cluster, "a")).toBe(outcome);
    }
  });

  it("§6: Once C_old,new has been committed, neither C_old nor C_new can make decisions without approval of the other, and the Leader Completeness Property ensures that only servers with the C_old,new log entry can be elected as leader.", () => {
    const cluster = led();
    cluster.configure("a", TO_NEW);
    for (const id of ["b", "d"]) {
      cluster.deliverAll({ to: id });
      cluster.persist(id);
    }
    cluster.persist("a");
    cluster.deliverAll({ from: "b", to: "a" });
    cluster.deliverAll({ from: "d", to: "a" });
    expect(cluster.status("a").committed).toBe(2);
    cluster.crash("a", 0);
    cluster.drop();
    // c counts by C_old, and finds nobody: b has the entry that c lacks. e is no voter of C_old.
    cluster.start("a");
    cluster.loseLeader("b", "c", "d");
    cluster.campaign("c");
    cluster.settle();
    expect(cluster.leader).toBeUndefined();
    cluster.elect("d");
    expect(halves(cluster, "d")).toBe("a d e | ");
  });
});
