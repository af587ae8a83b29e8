import { describe, expect, it } from "vitest";
import { entryAfter, entryId, message } from "../builders.ts";
import { RaftCluster, SETTINGS } from "../kit.ts";
import { onWire } from "./views.ts";

const THREE = { voters: ["a", "b", "c"] };
const FIVE = { voters: ["a", "b", "c", "d", "e"] };

/** a leads term 1 and everyone has heard of it. */
function led(): RaftCluster {
  const cluster = new RaftCluster(THREE);
  cluster.elect("a");
  cluster.heartbeat("a");
  cluster.checks.trustMessages();
  return cluster;
}

/** Whether b grants its vote to `from`. */
function askFor(cluster: RaftCluster, from: string, term: number, last = entryId(1, 1)): readonly boolean[] {
  cluster.wire = [];
  cluster.receive(message("requestVote", { from, to: "b", term }, { last, transfer: true }));
  cluster.persist("b");
  return onWire(cluster, "voteResponse", { from: "b" }).map(({ granted }) => granted);
}

describe("terms", () => {
  it("§5.1: Each server stores a current term number, which increases monotonically over time.", () => {
    const cluster = new RaftCluster(THREE);
    const seen = [0];
    for (const id of ["a", "b", "c", "a"]) {
      cluster.elect(id);
      seen.push(cluster.node("b").disk.hardState.term);
    }
    expect(seen).toEqual([0, 1, 2, 3, 4]);
    cluster.restart("b");
    expect(cluster.status("b").term).toBe(4);
  });

  it("§5.1: If one server's current term is smaller than the other's, then it updates its current term to the larger value.", () => {
    for (const kind of ["append", "heartbeat", "requestVote", "voteResponse", "appendResponse"] as const) {
      const cluster = new RaftCluster(THREE);
      const last = entryId(0, 0);
      const envelope = { from: "b", to: "a", term: 7 };
      const bodies = {
        append: message("append", envelope, {
          previous: last,
          previousChain: 0,
          entries: [],
          commit: last.index,
        }),
        heartbeat: message("heartbeat", envelope, {
          commit: last.index,
          leaderCommit: last.index,
          round: 0,
        }),
        requestVote: message("requestVote", envelope, { last, transfer: false }),
        voteResponse: message("voteResponse", envelope, { granted: false }),
        appendResponse: message("appendResponse", envelope, { ok: true, match: last.index }),
      };
      cluster.receive(bodies[kind]);
      expect(cluster.status("a").term, kind).toBe(7);
    }
  });

  it("§5.1: If a candidate or leader discovers that its term is out of date, it immediately reverts to follower state.", () => {
    const cluster = new RaftCluster(THREE);
    cluster.stand("a");
    expect(cluster.status("a").role).toBe("candidate");
    cluster.receive(message("voteResponse", { from: "b", to: "a", term: 9 }, { granted: false }));
    expect(cluster.status("a")).toMatchObject({ role: "follower", term: 9 });
    cluster.elect("a");
    cluster.receive(
      message(
        "appendResponse",
        { from: "b", to: "a", term: 12 },
        { ok: false, rejected: entryId(0, 0).index, hint: entryId(0, 0) },
      ),
    );
    expect(cluster.status("a")).toMatchObject({ role: "follower", term: 12 });
  });

  it("§5.1: If a server receives a request with a stale term number, it rejects the request.", () => {
    const cluster = new RaftCluster({ ...THREE, nodes: { a: { term: 5 } } });
    const last = entryId(9, 4);
    cluster.receive(message("requestVote", { from: "b", to: "a", term: 4 }, { last, transfer: false }));
    cluster.receive(message("requestPreVote", { from: "b", to: "a", term: 4 }, { last }));
    cluster.receive(
      message(
        "append",
        { from: "b", to: "a", term: 4 },
        { previous: entryId(0, 0), previousChain: 0, entries: [], commit: last.index },
      ),
    );
    expect(onWire(cluster, "voteResponse")).toMatchObject([{ granted: false, term: 5 }]);
    expect(onWire(cluster, "preVoteResponse")).toMatchObject([{ granted: false, term: 5 }]);
    expect(onWire(cluster, "appendResponse")).toMatchObject([{ ok: false, term: 5 }]);
    expect(cluster.status("a")).toMatchObject({ vote: undefined, leader: undefined, committed: 0 });
    // Nor are the entries of a leader that has been replaced taken in.
    const again = new RaftCluster(THREE);
    for (const id of ["a", "b", "a"]) again.elect(id);
    again.checks.trustMessages();
    const end = again.node("b").disk.entries.at(-1);
    if (end === undefined) throw new Error("the log is there");
    const body = { previous: { index: end.index, term: end.term }, previousChain: end.chain };
    const entries = [entryAfter(end, 3)];
    again.wire = [];
    again.receive(
      message("append", { from: "c", to: "b", term: 2 }, { ...body, entries, commit: end.index }),
    );
    expect(again.status("b")).toMatchObject({ last: 3, leader: "a", term: 3 });
    expect(again.packets({ from: "b", to: "c" })).toMatchObject([{ message: { term: 3, ok: false } }]);
  });
});

describe("followers and the election timeout", () => {
  it("§5.2: When servers start up, they begin as followers.", () => {
    const cluster = new RaftCluster({ ...THREE, nodes: { a: { term: 3, vote: "a" } } });
    for (const id of THREE.voters)
      expect(cluster.status(id)).toMatchObject({ role: "follower", leader: undefined });
  });

  it("§5.2: A server remains in follower state as long as it receives valid RPCs from a leader or candidate.", () => {
    const cluster = new RaftCluster(THREE);
    cluster.elect("a");
    for (let round = 0; round < 10; round++) {
      cluster.tick("b", SETTINGS.electionTicks - 1);
      cluster.heartbeat("a");
    }
    expect(cluster.status("b")).toMatchObject({ role: "follower", leader: "a", term: 1 });
    // A vote that is granted begins the wait anew, too.
    const other = new RaftCluster(THREE);
    other.tick("b", SETTINGS.electionTicks - 1);
    other.stand("a");
    other.deliverAll({ to: "b", kind: "requestVote" });
    other.tick("b", SETTINGS.electionTicks - 1);
    expect(other.status("b").role).toBe("follower");
  });

  it("§5.2: Leaders send periodic heartbeats […] to all followers in order to maintain their authority.", () => {
    // Also while appends and their answers keep it busy.
    const cluster = new RaftCluster({ voters: ["a", "b", "c"] });
    cluster.elect("a");
    const told: string[] = [];
    cluster.observer = (_node, { send }) => {
      told.push(...send.filter(({ kind }) => kind === "heartbeat").map(({ to }) => to));
    };
    for (let at = 0; at < 5 * SETTINGS.heartbeatTicks; at++) {
      cluster.propose("a", `v${at}`);
      cluster.tick("a");
      cluster.settle();
    }
    expect(told.toSorted().join("")).toBe("bbbbbccccc");
  });

  it("§5.2: If a follower receives no communication over a period of time called the election timeout, then it assumes there is no viable leader and begins an election to choose a new leader.", () => {
    const cluster = new RaftCluster(THREE);
    cluster.elect("a");
    cluster.tick("b", 2 * SETTINGS.electionTicks);
    expect(cluster.status("b")).toMatchObject({ role: "preCandidate", leader: undefined });
    cluster.crash("a");
    cluster.loseLeader("c");
    cluster.settle();
    expect(cluster.status("b")).toMatchObject({ role: "leader", term: 2 });
  });
});

describe("elections", () => {
  it("§5.2: To begin an election, a follower increments its current term and transitions to candidate state.", () => {
    const cluster = led();
    cluster.loseLeader("b", "c");
    cluster.campaign("c");
    cluster.deliverAll({ from: "c", kind: "requestPreVote" });
    cluster.deliverAll({ to: "c", kind: "preVoteResponse" });
    cluster.persist("c");
    expect(cluster.status("c")).toMatchObject({ role: "candidate", term: 2 });
  });

  it("§5.2: It then votes for itself and issues RequestVote RPCs in parallel to each of the other servers in the cluster.", () => {
    const cluster = new RaftCluster({ ...FIVE, nodes: { a: { log: [1, 1, 3] } } });
    cluster.stand("a");
    expect(cluster.node("a").disk.hardState).toMatchObject({ term: 4, vote: "a" });
    const asked = onWire(cluster, "requestVote");
    expect(asked.map(({ to }) => to)).toEqual(["b", "c", "d", "e"]);
    for (const request of asked) expect(request).toMatchObject({ term: 4, last: { index: 3, term: 3 } });
  });

  it("§5.2: A candidate wins an election if it receives votes from a majority of the servers in the full cluster for the same term.", () => {
    const cluster = new RaftCluster(FIVE);
    cluster.checks.trustMessages();
    cluster.stand("a");
    const vote = (from: string, term: number, granted: boolean): void =>
      cluster.receive(message("voteResponse", { from, to: "a", term }, { granted }));
    vote("b", 1, true);
    vote("b", 1, true);
    vote("c", 0, true);
    vote("d", 1, false);
    expect(cluster.status("a").role).toBe("candidate");
    vote("e", 1, true);
    expect(cluster.status("a").role).toBe("leader");
  });

  it("§5.2: Each server will vote for at most one candidate in a given term, on a first-come-first-served basis.", () => {
    const cluster = led();
    expect(askFor(cluster, "c", 5)).toEqual([true]);
    expect(askFor(cluster, "a", 5)).toEqual([false]);
    expect(askFor(cluster, "c", 5)).toEqual([true]);
    expect(askFor(cluster, "a", 6)).toEqual([true]);
    cluster.restart("b");
    expect(askFor(cluster, "c", 6)).toEqual([false]);
    expect(askFor(cluster, "a", 6)).toEqual([true]);
  });

  it("§5.2: A vote is remembered, also in a term that was entered before it was given.", () => {
    const cluster = led();
    expect(askFor(cluster, "c", 7, entryId(0, 0))).toEqual([false]);
    expect(askFor(cluster, "a", 7)).toEqual([true]);
    cluster.restart("b");
    expect(cluster.status("b")).toMatchObject({ term: 7, vote: "a" });
    expect(askFor(cluster, "c", 7)).toEqual([false]);
  });

  it("§5.2: Once a candidate wins an election, it becomes leader. It then sends heartbeat messages to all of the other servers to establish its authority and prevent new elections.", () => {
    const cluster = new RaftCluster(THREE);
    cluster.stand("a");
    cluster.deliverAll({ kind: "requestVote" });
    cluster.persist("b");
    cluster.deliverAll({ kind: "voteResponse" });
    expect(cluster.status("a").role).toBe("leader");
    expect(onWire(cluster, "append").map(({ to }) => to)).toEqual(["b", "c"]);
    cluster.deliverAll({ kind: "append" });
    for (const id of ["b", "c"]) expect(cluster.status(id)).toMatchObject({ leader: "a", role: "follower" });
  });

  it("§5.2: If the leader's term […] is at least as large as the candidate's current term, then the candidate recognizes the leader as legitimate and returns to follower state.", () => {
    for (const term of [1, 2]) {
      const cluster = new RaftCluster(THREE);
      cluster.stand("a");
      cluster.receive(
        message(
          "heartbeat",
          { from: "b", to: "a", term },
          { commit: entryId(0, 0).index, leaderCommit: entryId(0, 0).index, round: 0 },
        ),
      );
      expect(cluster.status("a")).toMatchObject({ role: "follower", leader: "b", term });
      // Within the same term it has given its vote away to itself, and keeps it.
      expect(cluster.status("a").vote).toBe(term === 1 ? "a" : undefined);
    }
  });

  it("§5.2: If the term in the RPC is smaller than the candidate's current term, then the candidate rejects the RPC and continues in candidate state.", () => {
    const cluster = new RaftCluster({ ...THREE, nodes: { a: { term: 4 } } });
    cluster.stand("a");
    cluster.receive(
      message(
        "heartbeat",
        { from: "b", to: "a", term: 4 },
        { commit: entryId(0, 0).index, leaderCommit: entryId(0, 0).index, round: 0 },
      ),
    );
    expect(cluster.status("a")).toMatchObject({ role: "candidate", term: 5 });
    expect(onWire(cluster, "appendResponse")).toMatchObject([{ ok: false, term: 5, to: "b" }]);
  });

  it("§5.2: [After a split vote,] each candidate will time out and start a new election by incrementing its term and initiating another round of RequestVote RPCs.", () => {
    const cluster = new RaftCluster(THREE);
    cluster.stand("a", "b");
    cluster.crash("c");
    cluster.deliverAll({ kind: "requestVote" });
    cluster.deliverAll({ kind: "voteResponse" });
    expect(cluster.leader).toBeUndefined();
    // They wait for the third for a while, which died when it had granted both their pre-votes.
    cluster.tick("b", 4 * SETTINGS.electionTicks);
    cluster.wire = [];
    cluster.campaign("b");
    cluster.deliverAll({ kind: "requestPreVote" });
    cluster.deliverAll({ kind: "preVoteResponse" });
    cluster.persist("b");
    expect(cluster.status("b")).toMatchObject({ role: "candidate", term: 2 });
    expect(onWire(cluster, "requestVote")).toMatchObject([
      { to: "a", term: 2 },
      { to: "c", term: 2 },
    ]);
  });

  it("§5.2: Election timeouts are chosen randomly from a fixed interval.", () => {
    const timeouts = new Set<number>();
    for (let seed = 1; seed <= 200; seed++) {
      const cluster = new RaftCluster({ ...THREE, seed });
      let ticks = 0;
      for (; cluster.status("a").role === "follower"; ticks++) cluster.tick("a");
      timeouts.add(ticks);
    }
    const interval = Array.from({ length: SETTINGS.electionTicks }, (_, at) => SETTINGS.electionTicks + at);
    expect([...timeouts].sort((x, y) => x - y)).toEqual(interval);
  });
});
