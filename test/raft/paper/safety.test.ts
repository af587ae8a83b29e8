import { describe, expect, it } from "vitest";
import { entryId, message } from "../builders.ts";
import { RaftCluster } from "../kit.ts";
import { applied, logOf, onWire } from "./views.ts";

const THREE = { voters: ["a", "b", "c"] };

/** Whether b, with `own` as its log, votes for a candidate whose log ends in `last`. */
function votes(own: readonly number[], last: { index: number; term: number }): boolean {
  const cluster = new RaftCluster({ ...THREE, nodes: { b: { log: own } } });
  const id = entryId(last.index, last.term);
  cluster.receive(message("requestVote", { from: "a", to: "b", term: 9 }, { last: id, transfer: false }));
  cluster.persist("b");
  return onWire(cluster, "voteResponse")[0]?.granted === true;
}

describe("the election restriction", () => {
  it("§5.4.1: The voter denies its vote if its own log is more up-to-date than that of the candidate.", () => {
    expect(votes([1, 1, 2], { index: 2, term: 2 })).toBe(false);
    expect(votes([1, 1, 2], { index: 3, term: 2 })).toBe(true);
    // The same is asked of a pre-vote.
    const cluster = new RaftCluster({ ...THREE, nodes: { b: { log: [1, 1, 2] } } });
    cluster.receive(message("requestPreVote", { from: "a", to: "b", term: 9 }, { last: entryId(2, 2) }));
    expect(onWire(cluster, "preVoteResponse")).toMatchObject([{ granted: false }]);
  });

  it("§5.4.1: A candidate must contact a majority of the cluster in order to be elected, which means that every committed entry must be present in at least one of those servers.", () => {
    const cluster = new RaftCluster(THREE);
    cluster.elect("a");
    cluster.propose("a", "x");
    cluster.settle(["c"]);
    cluster.crash("a");
    cluster.loseLeader("b", "c");
    // c lacks the committed entry: b refuses, and c cannot win without it.
    cluster.campaign("c");
    cluster.settle(["a"]);
    expect(cluster.leader).toBeUndefined();
    cluster.elect("b", ["a"]);
    expect(applied(cluster, "c")).toContain("x");
  });
});

describe("entries of earlier terms", () => {
  it("§5.4.2: Raft never commits log entries from previous terms by counting replicas. Only log entries from the leader's current term are committed by counting replicas.", () => {
    const accept = (from: string, match: number): void =>
      cluster.receive(
        message("appendResponse", { from, to: "a", term: 4 }, { ok: true, match: entryId(match, 0).index }),
      );
    const log = [1, 2];
    const cluster = new RaftCluster({ ...THREE, nodes: { a: { log, term: 3 }, b: { log }, c: { log } } });
    cluster.checks.trustMessages();
    cluster.stand("a");
    cluster.deliverAll({ kind: "requestVote" });
    cluster.persist("b");
    cluster.deliverAll({ kind: "voteResponse" });
    accept("b", 2);
    accept("c", 2);
    expect(cluster.status("a").committed).toBe(0);
    cluster.persist("a");
    accept("c", 3);
    expect(cluster.status("a").committed).toBe(3);
  });

  it("§5.4.2: Once an entry from the current term has been committed in this way, then all prior entries are committed indirectly because of the Log Matching Property.", () => {
    const cluster = new RaftCluster({
      ...THREE,
      nodes: { a: { log: [1, 2] }, b: { log: [1, 2] }, c: { log: [1] } },
    });
    cluster.elect("a");
    expect(cluster.status("a").committed).toBe(3);
    cluster.heartbeat("a");
    expect(applied(cluster, "c")).toEqual(["v1.1", "v2.2", "noop"]);
  });

  it("§5.4.2: Log entries retain their original term numbers when a leader replicates entries from previous terms.", () => {
    const cluster = new RaftCluster({ ...THREE, nodes: { a: { log: [1, 1, 4, 6] } } });
    cluster.elect("a");
    expect(logOf(cluster, "c")).toEqual([1, 1, 4, 6, 7]);
  });
});
