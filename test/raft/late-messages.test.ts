/** Messages and disk completions that arrive late: from an earlier term, or for a log that was replaced since. */

import { describe, expect, it } from "vitest";
import { entryAfter, entryId, message } from "./builders.ts";
import type { SnapshotFile } from "./disk.ts";
import { RaftCluster } from "./kit.ts";

const THREE = { voters: ["a", "b", "c"] };

/** a led term 1, b led term 2, and a leads term 3; everyone holds everything. */
function again(): RaftCluster {
  const cluster = new RaftCluster(THREE);
  cluster.elect("a");
  cluster.elect("b");
  cluster.elect("a");
  cluster.checks.trustMessages();
  expect(cluster.status("a")).toMatchObject({ role: "leader", term: 3, committed: 3 });
  return cluster;
}

describe("a repeated acknowledgement of old entries from a peer that the leader is probing", () => {
  it("leaves the peer in the probe state, and makes the leader send no further append", () => {
    const cluster = again();
    const { id } = cluster.node("b");
    cluster.step("a", { kind: "unreachable", peer: id });
    for (const text of ["x", "y", "z"]) cluster.propose("a", text);
    const sent = cluster.packets({ to: "b", kind: "append" }).length;
    const late = { ok: true, match: entryId(3, 3).index } as const;
    for (let times = 0; times < 3; times++)
      cluster.receive(message("appendResponse", { from: "b", to: "a", term: 3 }, late));
    expect(cluster.status("a").progress.get(id)).toMatchObject({ state: "probe", match: 3 });
    expect(cluster.packets({ to: "b", kind: "append" })).toHaveLength(sent);
    cluster.settle();
    expect(cluster.status("a").progress.get(id)).toMatchObject({ state: "replicate", match: 6 });
  });
});

describe("messages of an earlier term", () => {
  it.each([1, 2])(
    "an acknowledgement from term %i does not advance the match or commit index in term 3",
    (term) => {
      const cluster = again();
      cluster.propose("a", "x");
      cluster.persist("a");
      cluster.wire = [];
      const body = { ok: true, match: entryId(4, 3).index } as const;
      cluster.receive(message("appendResponse", { from: "b", to: "a", term }, body));
      expect(cluster.status("a").committed).toBe(3);
      expect(cluster.status("a").progress.get(cluster.node("b").id)?.match).toBe(3);
      cluster.receive(message("appendResponse", { from: "b", to: "a", term: 3 }, body));
      expect(cluster.status("a").committed).toBe(4);
    },
  );

  it("a rejected append from an earlier term does not change the peer's replication progress", () => {
    const cluster = again();
    const before = cluster.status("a").progress.get(cluster.node("b").id);
    const body = { ok: false, rejected: entryId(9, 1).index, hint: entryId(0, 0) } as const;
    cluster.receive(message("appendResponse", { from: "b", to: "a", term: 1 }, body));
    expect(cluster.status("a").progress.get(cluster.node("b").id)).toEqual(before);
  });

  it("when a follower rejects a delayed append from the leader's earlier term, the leader keeps its replication progress for that follower", () => {
    const cluster = again();
    cluster.snapshot("b");
    cluster.settle();
    const { id } = cluster.node("b");
    cluster.step("a", { kind: "unreachable", peer: id });
    const before = cluster.status("a").progress.get(id);
    const old = { previous: entryId(0, 0), previousChain: 0, entries: [], commit: entryId(0, 0).index };
    cluster.receive(message("append", { from: "a", to: "b", term: 1 }, old));
    const [answer] = cluster.packets({ from: "b", to: "a", kind: "appendResponse" });
    expect(answer?.message).toMatchObject({ term: 3, ok: false, rejected: 0, hint: { index: 0, term: 0 } });
    cluster.deliverAll({ from: "b", to: "a" });
    expect(cluster.status("a").progress.get(id)).toMatchObject({ ...before, active: true });
  });

  it("a heartbeat response from an earlier term does not confirm a read, whatever its round number", () => {
    const cluster = again();
    const read = cluster.read("a");
    cluster.wire = [];
    cluster.receive(message("heartbeatResponse", { from: "b", to: "a", term: 1 }, { round: 7 }));
    expect(cluster.node("a").reads).toEqual([]);
    cluster.receive(message("heartbeatResponse", { from: "b", to: "a", term: 3 }, { round: 1 }));
    expect(cluster.node("a").reads).toEqual([{ id: read, index: 3 }]);
  });

  it("a pre-vote granted for another term does not count in the current round", () => {
    const cluster = again();
    cluster.loseLeader("b", "c");
    cluster.campaign("c");
    cluster.wire = [];
    for (const term of [3, 5]) {
      cluster.receive(message("preVoteResponse", { from: "b", to: "c", term }, { granted: true }));
      expect(cluster.status("c"), `for term ${term}`).toMatchObject({ role: "preCandidate", term: 3 });
    }
    cluster.receive(message("preVoteResponse", { from: "b", to: "c", term: 4 }, { granted: true }));
    expect(cluster.status("c")).toMatchObject({ role: "candidate", term: 4 });
  });
});

describe("a ReadIndex request that a follower has forwarded to the leader", () => {
  it("fails when the follower enters a new term, and a late response is ignored", () => {
    const cluster = again();
    const read = cluster.read("b");
    const asked = cluster.drop({ kind: "readIndex" })[0]?.message;
    const id = asked?.kind === "readIndex" ? asked.id : 0;
    const heard = { commit: entryId(3, 3).index, leaderCommit: entryId(3, 3).index, round: 0 };
    cluster.receive(message("heartbeat", { from: "c", to: "b", term: 4 }, heard));
    expect(cluster.node("b").readsFailed).toEqual([read]);
    const answer = { id, ok: true, index: entryId(3, 3).index } as const;
    cluster.receive(message("readIndexResponse", { from: "c", to: "b", term: 4 }, answer));
    expect(cluster.node("b").reads).toEqual([]);
  });
});

describe("a follower's wait for a read index, with an election timeout of 10 ticks", () => {
  /** Returns the id of a request of b that never arrives. */
  function request(cluster: RaftCluster): number {
    cluster.read("b");
    const sent = cluster.drop({ kind: "readIndex" })[0]?.message;
    if (sent?.kind !== "readIndex") throw new Error("b has sent no request");
    return sent.id;
  }

  function respond(cluster: RaftCluster, id: number): void {
    const { leader: from = "", term, committed: index } = cluster.status("b");
    cluster.receive(message("readIndexResponse", { from, to: "b", term }, { id, ok: true, index }));
  }

  function respondAfter(cluster: RaftCluster, ticks: number): number {
    const id = request(cluster);
    cluster.wait("b", ticks);
    respond(cluster, id);
    return id;
  }

  function measureWait(cluster: RaftCluster): number {
    const read = cluster.read("b");
    cluster.drop({ kind: "readIndex" });
    let ticks = 0;
    for (; ticks < 200 && !cluster.node("b").readsFailed.includes(read); ticks++) cluster.wait("b", 1);
    return ticks;
  }

  it.each([
    [20, []],
    [20, [19]],
    [80, [20]],
    [80, [100]],
    [80, [20, 80, 80]],
    [80, [20, 10]],
    [20, [20, 9]],
    [80, [20, 9, 20]],
  ])("follows the delays of earlier responses: %i ticks after delays of %j", (expected, delays) => {
    const cluster = again();
    for (const ticks of delays) respondAfter(cluster, ticks);
    expect([measureWait(cluster), measureWait(cluster)]).toEqual([expected, expected]);
  });

  it("is not extended by a duplicated response", () => {
    const cluster = again();
    for (const id of [respondAfter(cluster, 20), respondAfter(cluster, 0)]) respond(cluster, id);
    expect(measureWait(cluster)).toBe(20);
  });

  it("is not extended by a response to a request that this process has not sent", () => {
    const cluster = again();
    const id = request(cluster);
    cluster.wait("b", 20);
    for (const other of [id - 1, id + 1]) respond(cluster, other);
    expect(measureWait(cluster)).toBe(20);
  });

  it("is short under a new leader, even after a response to a request of the previous term", () => {
    const cluster = again();
    respondAfter(cluster, 20);
    const id = request(cluster);
    cluster.elect("c");
    expect(measureWait(cluster)).toBe(20);
    respond(cluster, id);
    expect(measureWait(cluster)).toBe(20);
  });
});

describe("a pending disk write of entries that a received snapshot has since replaced", () => {
  it("does not advance the durable index when it completes, even if it ends at the snapshot's index", () => {
    const cluster = new RaftCluster({ ...THREE, nodes: { a: { log: [2, 2] }, b: { log: [2, 2] } } });
    cluster.elect("a", ["c"]);
    cluster.snapshot("a");
    const file = cluster.node("a").disk.files.get(3) as SnapshotFile;
    // c takes in three entries of a leader of term 1; they are on their way to its disk when the snapshot comes.
    const { base } = cluster.node("c").disk;
    const first = entryAfter(base, 1);
    const second = entryAfter(first, 1);
    const entries = [first, second, entryAfter(second, 1)];
    const body = { previous: entryId(0, 0), previousChain: base.chain, entries, commit: entryId(0, 0).index };
    cluster.wire = [];
    cluster.receive(message("append", { from: "b", to: "c", term: 1 }, body));
    cluster.receiveSnapshot("c", file);
    cluster.persist("c", 1);
    expect(cluster.status("c")).toMatchObject({ last: 3, durable: 0 });
    cluster.persist("c", 1);
    expect(cluster.status("c")).toMatchObject({ last: 3, durable: 3 });
  });
});
