import { describe, expect, it } from "vitest";
import { entryAfter, entryId, message } from "../builders.ts";
import { RaftCluster, SETTINGS } from "../kit.ts";
import { applied, logOf, onWire } from "./views.ts";

const THREE = { voters: ["a", "b", "c"] };

function led(): RaftCluster {
  const cluster = new RaftCluster(THREE);
  cluster.elect("a");
  cluster.heartbeat("a");
  return cluster;
}

describe("replicating a command", () => {
  it("§5.3: The leader appends the command to its log as a new entry, then issues AppendEntries RPCs in parallel to each of the other servers to replicate the entry.", () => {
    const cluster = led();
    cluster.propose("a", "x");
    expect(cluster.status("a").last).toBe(2);
    const sent = onWire(cluster, "append");
    expect(sent.map(({ to }) => to)).toEqual(["b", "c"]);
    for (const append of sent) expect(append.entries).toMatchObject([{ index: 2, term: 1, kind: "command" }]);
  });

  it("§5.3: When the entry has been safely replicated […], the leader applies the entry to its state machine and returns the result of that execution to the client.", () => {
    const cluster = led();
    const id = cluster.propose("a", "x");
    cluster.persist("a");
    expect(cluster.node("a").work).toEqual([]);
    expect(cluster.node("a").outcomes).toEqual([]);
    cluster.deliverAll();
    cluster.persist("b");
    cluster.deliverAll({ from: "b" });
    expect(cluster.node("a").outcomes).toEqual([{ id, kind: "committed", at: entryId(2, 1) }]);
    cluster.apply("a");
    expect(applied(cluster, "a")).toEqual(["noop", "x"]);
  });

  it("§5.3: If followers crash or run slowly, or if network packets are lost, the leader retries AppendEntries RPCs indefinitely (even after it has responded to the client) until all followers eventually store all log entries.", () => {
    const cluster = led();
    cluster.crash("c");
    cluster.propose("a", "x");
    for (let round = 0; round < 20; round++) cluster.heartbeat("a", ["c"]);
    expect(applied(cluster, "a")).toEqual(["noop", "x"]);
    cluster.start("c");
    cluster.propose("a", "y");
    expect(cluster.drop({ kind: "append", to: "c" })).toHaveLength(1);
    for (let round = 0; round < 3; round++) cluster.heartbeat("a");
    expect(applied(cluster, "c")).toEqual(["noop", "x", "y"]);
  });

  it("§5.3: A log entry is committed once the leader that created the entry has replicated it on a majority of the servers.", () => {
    const cluster = new RaftCluster({ voters: ["a", "b", "c", "d", "e"] });
    cluster.elect("a");
    cluster.propose("a", "x");
    cluster.persist("a");
    cluster.deliverAll({ kind: "append" });
    cluster.persist("b");
    cluster.deliverAll({ from: "b" });
    expect(cluster.status("a").committed).toBe(1);
    cluster.persist("c");
    cluster.deliverAll({ from: "c" });
    expect(cluster.status("a").committed).toBe(2);
  });

  it("§5.3: This also commits all preceding entries in the leader's log, including entries created by previous leaders.", () => {
    const cluster = new RaftCluster({ ...THREE, nodes: { a: { log: [1, 1, 2] }, b: { log: [1] }, c: {} } });
    cluster.elect("a");
    cluster.heartbeat("a");
    expect(cluster.status("a").committed).toBe(4);
    expect(applied(cluster, "c")).toEqual(["v1.1", "v2.1", "v3.2", "noop"]);
  });

  it("§5.3: The leader keeps track of the highest index it knows to be committed, and it includes that index in future AppendEntries RPCs (including heartbeats) so that the other servers eventually find out.", () => {
    const cluster = led();
    cluster.propose("a", "x");
    cluster.settle(["c"]);
    cluster.heartbeat("a", ["c"]);
    cluster.propose("a", "y");
    expect(onWire(cluster, "append", { to: "b" })).toMatchObject([{ commit: 2 }]);
    cluster.wire = [];
    cluster.tick("a", SETTINGS.heartbeatTicks);
    expect(onWire(cluster, "heartbeat", { to: "b" })).toMatchObject([{ commit: 2 }]);
    for (let round = 0; round < 3; round++) cluster.heartbeat("a");
    expect(cluster.status("c").committed).toBe(3);
  });

  it("§5.3: Once a follower learns that a log entry is committed, it applies the entry to its local state machine (in log order).", () => {
    const cluster = led();
    const texts = ["one", "two", "three", "four", "five"];
    for (const text of texts) cluster.propose("a", text);
    cluster.settle();
    cluster.heartbeat("a");
    for (const id of THREE.voters) expect(applied(cluster, id)).toEqual(["noop", ...texts]);
  });
});

describe("the log matching property", () => {
  it("§5.3: If two entries in different logs have the same index and term, then the logs are identical in all preceding entries.", () => {
    // A log that lies (same index and term, another past) is recognised by its chain hash and never followed.
    const cluster = led();
    const past = cluster.node("a").disk.entries[0];
    const lie = { ...past, index: past?.index ?? entryId(1, 1).index, chain: 4_711 };
    const next = entryAfter({ ...entryId(1, 1), chain: lie.chain }, 1);
    const append = message(
      "append",
      { from: "a", to: "b", term: 1 },
      {
        previous: entryId(1, 1),
        previousChain: lie.chain,
        entries: [next],
        commit: entryId(0, 0).index,
      },
    );
    expect(() => cluster.receive(append)).toThrow("another log behind it");
  });

  it("§5.3: When sending an AppendEntries RPC, the leader includes the index and term of the entry in its log that immediately precedes the new entries.", () => {
    const cluster = led();
    cluster.propose("a", "x");
    cluster.propose("a", "y");
    const sent = onWire(cluster, "append", { to: "b" });
    expect(sent.map(({ previous }) => previous)).toEqual([entryId(1, 1), entryId(2, 1)]);
  });

  it("§5.3: If the follower does not find an entry in its log with the same index and term, then it refuses the new entries.", () => {
    const cluster = new RaftCluster({ ...THREE, nodes: { b: { log: [1, 1, 2] } } });
    for (const previous of [entryId(4, 2), entryId(3, 1), entryId(9, 9)]) {
      cluster.receive(
        message(
          "append",
          { from: "a", to: "b", term: 9 },
          {
            previous,
            previousChain: 0,
            entries: [],
            commit: entryId(3, 2).index,
          },
        ),
      );
    }
    cluster.persist("b");
    const answers = onWire(cluster, "appendResponse");
    expect(answers.map((answer) => answer.ok)).toEqual([false, false, false]);
    expect(cluster.status("b")).toMatchObject({ last: 3, committed: 0 });
  });
});

describe("the repair of logs", () => {
  it("§5.3: When a leader first comes to power, it initializes all nextIndex values to the index just after the last one in its log.", () => {
    const cluster = new RaftCluster({ ...THREE, nodes: { a: { log: [1, 1, 1, 1] } } });
    cluster.stand("a");
    cluster.deliverAll({ kind: "requestVote" });
    for (const id of ["b", "c"]) cluster.persist(id);
    cluster.deliverAll({ kind: "voteResponse" });
    expect(onWire(cluster, "append").map(({ previous }) => previous.index)).toEqual([4, 4]);
  });

  it("§5.3: After a rejection, the leader decrements nextIndex and retries the AppendEntries RPC.", () => {
    const cluster = new RaftCluster({ voters: ["a", "b"], nodes: { a: { log: [1, 2] }, b: { log: [1] } } });
    cluster.stand("a");
    cluster.deliverAll({ kind: "requestVote" });
    cluster.persist("b");
    cluster.deliverAll({ kind: "voteResponse" });
    cluster.deliverAll({ kind: "append" });
    cluster.deliverAll({ kind: "appendResponse" });
    expect(onWire(cluster, "append")).toMatchObject([{ previous: entryId(1, 1) }]);
    cluster.settle();
    expect(logOf(cluster, "b")).toEqual([1, 2, 3]);
  });

  it("§5.3: If leaderCommit > commitIndex, set commitIndex = min(leaderCommit, index of last new entry).", () => {
    const cluster = new RaftCluster({ ...THREE, nodes: { b: { log: [1, 1, 1, 1, 1] } } });
    const base = cluster.node("b").disk.entries[1];
    const append = (commit: number): void =>
      cluster.receive(
        message(
          "append",
          { from: "a", to: "b", term: 2 },
          {
            previous: entryId(2, 1),
            previousChain: base?.chain ?? 0,
            entries: cluster.node("b").disk.entries.slice(2, 3),
            commit: entryId(commit, 1).index,
          },
        ),
      );
    append(1);
    expect(cluster.status("b").committed).toBe(1);
    append(5);
    expect(cluster.status("b").committed).toBe(3);
    append(2);
    expect(cluster.status("b").committed).toBe(3);
    // A message without entries covers only what precedes it.
    const other = new RaftCluster({ ...THREE, nodes: { b: { log: [1, 1, 1, 1] } } });
    const [first] = other.node("b").disk.entries;
    const previousChain = first?.chain ?? 0;
    const nothing = { previous: entryId(1, 1), previousChain, entries: [], commit: entryId(4, 1).index };
    other.receive(message("append", { from: "a", to: "b", term: 2 }, nothing));
    expect(other.status("b")).toMatchObject({ committed: 1, last: 4 });
  });
});
