import { describe, expect, it } from "vitest";
import { type Entry, entryBytes, index, term } from "../../src/raft/index.ts";
import { decodePayload } from "../../src/state-machine/index.ts";
import { add, type Member, ReducerCluster } from "./cluster.ts";

function elapsedOf(entry: Entry | undefined): number | undefined {
  return entry?.kind === "command" ? decodePayload(entry.data).elapsed : undefined;
}

function led(
  size: number,
  setup: ConstructorParameters<typeof ReducerCluster>[1] = {},
): { cluster: ReducerCluster; leader: Member } {
  const cluster = new ReducerCluster(size, setup);
  const leader = cluster.at(1);
  cluster.elect(leader);
  expect(leader.reducer.status()).toMatchObject({ role: "leader", opened: true });
  return { cluster, leader };
}

describe("group commit", () => {
  it("puts all writes that arrive while the previous log entry is being written to disk into one new entry", () => {
    const { cluster, leader } = led(3);
    leader.holdDisk = true;
    const first = cluster.write(leader, add("a"));
    cluster.settle();
    const later = ["a", "b", "a"].map((key) => cluster.write(leader, add(key)));
    cluster.settle();
    expect(leader.appended).toHaveLength(1);
    cluster.flush(leader);
    cluster.settle();
    expect(leader.appended).toHaveLength(2);
    leader.holdDisk = false;
    cluster.settle();
    expect(leader.answer(first)).toMatchObject({ kind: "applied", outcome: { results: [{ value: 1n }] } });
    const values = later.map((id) => leader.answer(id));
    expect(values).toMatchObject([
      { outcome: { results: [{ key: "a", value: 2n }] } },
      { outcome: { results: [{ key: "b", value: 1n }] } },
      { outcome: { results: [{ key: "a", value: 3n }] } },
    ]);
    expect(leader.trace.filter(({ kind }) => kind === "entry")).toMatchObject([
      { commands: 1 },
      { commands: 3 },
    ]);
  });

  it("appends an entry for each new write even while the earlier entries are uncommitted", () => {
    const { cluster, leader } = led(3);
    cluster.cut.add(leader.id);
    const writes = [1, 2, 3].map(() => {
      const id = cluster.write(leader, add("a"));
      cluster.settle();
      return id;
    });
    expect(leader.appended).toHaveLength(3);
    expect(writes.map((id) => leader.answer(id))).toEqual([undefined, undefined, undefined]);
  });

  it("counts all per-hour adds of an entry in the period of the entry's timestamp", () => {
    const cluster = new ReducerCluster(3);
    cluster.elect(cluster.at(1));
    const operation = { kind: "add", key: "a", by: 1n, per: "hour asia/kathmandu" } as const;
    const writes = [1, 2].map(() => cluster.write(cluster.at(1), { operation }));
    cluster.settle();
    expect(writes.map((id) => cluster.at(1).answer(id))).toMatchObject([
      { outcome: { results: [{ key: "a:2027-01-15T13", value: 1n }] } },
      { outcome: { results: [{ key: "a:2027-01-15T13", value: 2n }] } },
    ]);
  });

  it("keeps an entry within the size limit, unless a single command is larger", () => {
    const { cluster, leader } = led(1, { node: { entryBytesMax: 1 } });
    leader.holdDisk = true;
    const writes = [1, 2].map(() => cluster.write(leader, add("a")));
    cluster.settle();
    expect(leader.appended).toHaveLength(1);
    leader.holdDisk = false;
    cluster.settle();
    expect(leader.appended).toHaveLength(2);
    expect(writes.map((id) => leader.answer(id)?.kind)).toEqual(["applied", "applied"]);
  });
});

describe("a write", () => {
  it("is redirected by a follower that knows the leader", () => {
    const { cluster, leader } = led(3);
    const id = cluster.write(cluster.at(2), add("a"));
    cluster.settle();
    expect(cluster.at(2).answer(id)).toEqual({ kind: "redirect", leader: leader.id, url: "http://n1" });
  });

  it("is held while no leader is known, and redirected when there is one", () => {
    const cluster = new ReducerCluster(3);
    const id = cluster.write(cluster.at(2), add("a"));
    cluster.settle();
    expect(cluster.at(2).answer(id)).toBeUndefined();
    cluster.elect(cluster.at(1));
    expect(cluster.at(2).answer(id)).toMatchObject({ kind: "redirect", leader: "n1" });
  });

  it("is held while no leader is known, and done when this node becomes the leader", () => {
    const cluster = new ReducerCluster(3);
    const id = cluster.write(cluster.at(1), add("a"));
    cluster.elect(cluster.at(1));
    expect(cluster.at(1).answer(id)).toMatchObject({ kind: "applied" });
  });

  it("fails with NO_LEADER if no leader is found in time", () => {
    const cluster = new ReducerCluster(3, { node: { holdMs: 300 } });
    const alone = cluster.at(2);
    cluster.cut.add(alone.id);
    const id = cluster.write(alone, add("a"));
    cluster.tick(29, [alone]);
    expect(alone.answer(id)).toBeUndefined();
    cluster.tick(1, [alone]);
    expect(alone.answer(id)).toMatchObject({ kind: "failed", code: "NO_LEADER", retryAfterMs: 1_000 });
    expect(alone.reducer.pendingBytes).toBe(0);
  });

  it("fails with OVERLOADED while too many bytes are pending, and is accepted again afterwards", () => {
    const { cluster, leader } = led(1, { node: { pendingBytesMax: 300 } });
    leader.holdDisk = true;
    const taken = [1, 2].map(() => cluster.write(leader, add("a")));
    const refused = cluster.write(leader, add("a"));
    cluster.settle();
    expect(leader.answer(refused)).toMatchObject({ kind: "failed", code: "OVERLOADED" });
    leader.holdDisk = false;
    cluster.settle();
    expect(taken.map((id) => leader.answer(id)?.kind)).toEqual(["applied", "applied"]);
    const again = cluster.write(leader, add("a"));
    cluster.settle();
    expect(leader.answer(again)).toMatchObject({ outcome: { results: [{ value: 3n }] } });
  });

  it("fails with OVERLOADED while the log has too many uncommitted bytes", () => {
    const { cluster, leader } = led(3, { raft: { uncommittedBytesMax: 1 } });
    cluster.cut.add(leader.id);
    const taken = cluster.write(leader, add("a"));
    cluster.settle();
    const refused = cluster.write(leader, add("a"));
    cluster.settle();
    expect(leader.answer(taken)).toBeUndefined();
    expect(leader.answer(refused)).toMatchObject({ kind: "failed", code: "OVERLOADED" });
  });

  it("is redirected to the new leader if another entry was committed at its index", () => {
    const { cluster, leader } = led(3);
    const [, second] = cluster.members as [Member, Member];
    cluster.cut.add(leader.id);
    const id = cluster.write(leader, add("a"));
    cluster.settle();
    cluster.tick(30, [second, cluster.at(3)]);
    cluster.elect(second);
    const other = cluster.write(second, add("a"));
    cluster.settle();
    expect(second.answer(other)).toMatchObject({ outcome: { results: [{ value: 1n }] } });
    expect(leader.answer(id)).toBeUndefined();
    cluster.cut.clear();
    cluster.tick(10);
    expect(leader.answer(id)).toMatchObject({ kind: "redirect", leader: second.id });
    expect(leader.table.counter("a")?.value).toBe(1n);
    expect(leader.reducer.pendingBytes).toBe(0);
  });

  it("is not proposed again after OUTCOME_UNKNOWN, even if its entry was overwritten", () => {
    const { cluster, leader } = led(3, { node: { writeMs: 40 }, raft: { electionTicks: 30 } });
    cluster.cut.add(leader.id);
    const id = cluster.write(leader, add("a"));
    cluster.settle();
    cluster.tick(4, [leader]);
    expect(leader.answer(id)).toMatchObject({ code: "OUTCOME_UNKNOWN" });
    const second = cluster.at(2);
    cluster.tick(30, [cluster.at(3)]);
    cluster.elect(second);
    cluster.cut.clear();
    cluster.tick(20);
    cluster.step(second, { kind: "transfer" });
    cluster.settle();
    cluster.tick(20);
    expect(cluster.members.map(({ table }) => table.counter("a"))).toEqual([undefined, undefined, undefined]);
    expect(leader.reducer.pendingBytes).toBe(0);
  });

  it("ends as unknown when a snapshot replaces the state before it was applied here", () => {
    const { cluster, leader } = led(3);
    leader.holdDisk = true;
    const id = cluster.write(leader, add("a", "k"));
    cluster.settle();
    const status = leader.reducer.status();
    expect(status).toMatchObject({ committed: 2, durable: 1 });
    const { position } = cluster.at(2);
    cluster.write(cluster.at(2), add("b"));
    // Another leads meanwhile, and has gone on so far that it sends a snapshot.
    const message = {
      kind: "heartbeat",
      from: cluster.at(2).id,
      to: leader.id,
      term: term(status.term + 1),
      commit: index(0),
      leaderCommit: index(0),
      round: 0,
    } as const;
    cluster.step(leader, { kind: "receive", message });
    cluster.step(leader, {
      kind: "snapshotReceived",
      snapshot: { ...position, index: index(9), term: term(1), chain: 99 },
    });
    cluster.settle();
    expect(leader.answer(id)).toBeUndefined();
    for (const { seq } of leader.writing.splice(0)) cluster.step(leader, { kind: "persisted", seq });
    const effects = leader.reducer.takeEffects(cluster.nowMs);
    expect(effects.restore).toMatchObject({ index: 9 });
    expect(effects.responses).toMatchObject([{ kind: "write", id, result: { code: "OUTCOME_UNKNOWN" } }]);
  });

  it("ends as unknown at its deadline, and is not answered again when it is applied later", () => {
    const { cluster, leader } = led(3, { node: { writeMs: 40 }, raft: { electionTicks: 30 } });
    cluster.cut.add(leader.id);
    const id = cluster.write(leader, add("a"));
    cluster.settle();
    cluster.tick(3, [leader]);
    expect(leader.answer(id)).toBeUndefined();
    cluster.tick(1, [leader]);
    expect(leader.answer(id)).toMatchObject({ kind: "failed", code: "OUTCOME_UNKNOWN" });
    cluster.cut.clear();
    cluster.tick(5);
    expect(leader.table.counter("a")?.value).toBe(1n);
    expect(leader.answer(id)).toMatchObject({ kind: "failed" });
  });

  it("gets its response when the leader has applied it, and not already at the commit", () => {
    const { cluster, leader } = led(3);
    leader.holdMachine = true;
    const id = cluster.write(leader, add("a"));
    cluster.settle();
    expect(leader.reducer.status()).toMatchObject({ committed: 2, applied: 1 });
    expect(leader.answer(id)).toBeUndefined();
    cluster.work(leader);
    cluster.settle();
    expect(leader.answer(id)).toMatchObject({ kind: "applied", index: 2, term: 1 });
  });

  it("fails at shutdown with SHUTTING_DOWN if it was not proposed, and with OUTCOME_UNKNOWN if it was", () => {
    const { cluster, leader } = led(3);
    leader.holdDisk = true;
    const proposed = cluster.write(leader, add("a"));
    cluster.cut.add(leader.id);
    cluster.settle();
    const waiting = cluster.write(leader, add("a"));
    cluster.settle();
    const responses = leader.reducer.abandon();
    expect(responses).toMatchObject([
      { id: waiting, result: { code: "SHUTTING_DOWN" } },
      { id: proposed, result: { code: "OUTCOME_UNKNOWN" } },
    ]);
    expect(leader.reducer.abandon()).toEqual([]);
    expect(leader.reducer.pendingBytes).toBe(0);
  });
});

describe("the time since the previous entry, which a leader records in each log entry,", () => {
  it("is 0 for the first entry of a term, and then whole milliseconds, with fractions carried over to the next entry", () => {
    const { cluster, leader } = led(1);
    const elapsed: (number | undefined)[] = [];
    for (const passed of [123.9, 0.7, 0.7, 0.7, 10.1]) {
      cluster.nowMs += passed;
      cluster.write(leader, add("a"));
      cluster.settle();
      elapsed.push(elapsedOf(leader.appended.at(-1)));
    }
    expect(elapsed).toEqual([0, 0, 1, 1, 10]);
  });

  it("is 0 again for the first write after each change of leader", () => {
    const { cluster, leader } = led(3);
    cluster.write(leader, add("a"));
    cluster.settle();
    cluster.step(leader, { kind: "transfer" });
    cluster.settle();
    cluster.tick(5);
    const second = cluster.members.find(({ reducer }) => reducer.status().role === "leader") as Member;
    expect(second.id).not.toBe(leader.id);
    cluster.write(second, add("a"));
    cluster.settle();
    expect(elapsedOf(second.appended.at(-1))).toBe(0);
    cluster.step(second, { kind: "transfer" });
    cluster.settle();
    cluster.tick(50);
    cluster.elect(leader);
    cluster.write(leader, add("a"));
    cluster.settle();
    expect(leader.reducer.status().role).toBe("leader");
    expect(leader.appended.map(elapsedOf)).toEqual([0, 0, 0]);
  });
});

describe("a graceful stop", () => {
  it("transfers leadership, redirects new writes, and finishes once no request is pending", () => {
    const { cluster, leader } = led(3);
    const before = cluster.write(leader, add("a"));
    cluster.settle();
    expect(leader.answer(before)).toMatchObject({ kind: "applied" });
    cluster.step(leader, { kind: "stop" });
    const during = cluster.write(leader, add("a"));
    expect(leader.reducer.isDrained).toBe(false);
    cluster.settle();
    cluster.tick(3);
    expect(leader.reducer.status().role).toBe("follower");
    expect(leader.answer(during)).toMatchObject({ kind: "redirect" });
    expect(leader.reducer).toMatchObject({ isDrained: true, stopping: true });
  });

  it("of a single node refuses new writes with SHUTTING_DOWN, and finishes at once", () => {
    const { cluster, leader } = led(1);
    cluster.step(leader, { kind: "stop" });
    const id = cluster.write(leader, add("a"));
    cluster.settle();
    expect(leader.answer(id)).toMatchObject({ kind: "failed", code: "SHUTTING_DOWN" });
    expect(leader.reducer.isDrained).toBe(true);
  });
});

describe("snapshots", () => {
  function grow(cluster: ReducerCluster, leader: Member, writes: number): void {
    for (let at = 0; at < writes; at++) {
      cluster.write(leader, add("a"));
      cluster.settle();
    }
    // What they give is known: the state machine has them by the next tick.
    cluster.tick(1);
  }

  it("begin after the configured number of entries, one at a time, and then compact the log", () => {
    const { cluster, leader } = led(1, { node: { snapshotEntries: 5 } });
    grow(cluster, leader, 3);
    expect(leader.snapshotsAsked).toBe(0);
    grow(cluster, leader, 20);
    expect(leader.snapshotsAsked).toBe(1);
    cluster.step(leader, { kind: "snapshotTaken", snapshot: leader.position, bytes: 0 });
    cluster.settle();
    expect(leader.reducer.status().first).toBe(leader.position.index + 1);
    grow(cluster, leader, 5);
    expect(leader.snapshotsAsked).toBe(2);
  });

  it("begin after the configured number of log bytes", () => {
    const { cluster, leader } = led(1, { node: { snapshotBytes: 400 } });
    grow(cluster, leader, 3);
    expect(leader.snapshotsAsked).toBe(0);
    grow(cluster, leader, 4);
    expect(leader.snapshotsAsked).toBe(1);
  });

  it.each([
    ["the size of the latest snapshot", 900, 10_000],
    ["the cap snapshotBytesMax if the latest snapshot is larger", 3_000, 900],
  ])(
    "wait beyond the configured number of log bytes, until the log reaches %s",
    (_, bytes, snapshotBytesMax) => {
      const { cluster, leader } = led(3, { node: { snapshotBytes: 400, snapshotBytesMax } });
      grow(cluster, leader, 4);
      expect(leader.snapshotsAsked).toBe(1);
      cluster.step(leader, { kind: "snapshotTaken", snapshot: leader.position, bytes });
      grow(cluster, leader, Math.ceil(900 / entryBytes(leader.appended[0] as Entry)) - 1);
      expect(leader.snapshotsAsked).toBe(1);
      grow(cluster, leader, 1);
      expect(leader.snapshotsAsked).toBe(2);
    },
  );

  it.each([
    [1, 2],
    [256, 10],
    [10_000, 20],
  ])(
    "become rarer as the state grows: after a snapshot of %i MiB, the next begins after %i entries",
    (mib, entries) => {
      // No snapshot exceeds `snapshotBytes`, so only the number of entries decides.
      const { cluster, leader } = led(3, { node: { snapshotEntries: 2, snapshotBytes: 2 ** 40 } });
      grow(cluster, leader, 2);
      cluster.step(leader, { kind: "snapshotTaken", snapshot: leader.position, bytes: mib * 2 ** 20 });
      grow(cluster, leader, entries - 1);
      expect(leader.snapshotsAsked).toBe(1);
      grow(cluster, leader, 1);
      expect(leader.snapshotsAsked).toBe(2);
    },
  );

  /** A leader whose latest snapshot is as large as 120 entries. */
  function withLargeSnapshot(): { cluster: ReducerCluster; leader: Member; bytes: number } {
    const { cluster, leader } = led(1, {
      node: { snapshotEntries: 2, snapshotBytes: 400, snapshotBytesMax: 800 },
    });
    grow(cluster, leader, 2);
    const bytes = 120 * entryBytes(leader.appended.at(-1) as Entry);
    cluster.step(leader, { kind: "snapshotTaken", snapshot: leader.position, bytes });
    return { cluster, leader, bytes };
  }

  it("wait until the log has a quarter of the size of a large snapshot", () => {
    const { cluster, leader } = withLargeSnapshot();
    grow(cluster, leader, 27);
    expect(leader.snapshotsAsked).toBe(1);
    grow(cluster, leader, 6);
    expect(leader.snapshotsAsked).toBe(2);
  });

  it("are scheduled by the log's growth since the last snapshot, even if a backup took that snapshot", () => {
    const { cluster, leader, bytes } = withLargeSnapshot();
    grow(cluster, leader, 20);
    cluster.step(leader, { kind: "snapshotTaken", snapshot: leader.position, bytes });
    grow(cluster, leader, 27);
    expect(leader.snapshotsAsked).toBe(1);
    grow(cluster, leader, 6);
    expect(leader.snapshotsAsked).toBe(2);
  });

  it.each([
    [2_048, 1_024],
    [10_240, 3_072],
  ])(
    "of %i MiB raise the limit of log that a leader keeps for a lagging follower to %i MiB",
    (snapshotMib, keptMib) => {
      const { cluster, leader } = led(3, { raft: { retainedBytesMax: 2 ** 30 } });
      cluster.at(3).holdDisk = true;
      grow(cluster, leader, 2);
      cluster.step(leader, {
        kind: "snapshotTaken",
        snapshot: leader.position,
        bytes: snapshotMib * 2 ** 20,
      });
      cluster.settle();
      expect(leader.reducer.retention?.bytesMax).toBe(keptMib * 2 ** 20);
    },
  );

  it("begin at once if a peer needs entries that the disk cannot return", () => {
    const { cluster, leader } = led(3, { raft: { cachedEntriesMax: 2 } });
    const { id } = cluster.at(3);
    cluster.cut.add(id);
    grow(cluster, leader, 7);
    cluster.step(leader, { kind: "unreachable", peer: id });
    cluster.cut.clear();
    cluster.tick(4);
    expect(leader.snapshotsAsked).toBe(0);
    cluster.step(leader, { kind: "entriesLoaded", to: id, from: index(2), entries: [] });
    cluster.settle();
    expect(leader.snapshotsAsked).toBe(1);
  });

  it("compact the log only after the state machine has reported their last entry as applied", () => {
    const { cluster, leader } = led(1, { node: { snapshotEntries: 2 } });
    grow(cluster, leader, 2);
    leader.holdMachine = true;
    cluster.write(leader, add("a"));
    cluster.tick(1);
    const done = leader.machine.splice(0).map((job) => job());
    cluster.step(leader, { kind: "snapshotTaken", snapshot: leader.position, bytes: 0 });
    cluster.settle();
    expect(leader.reducer.status().first).toBe(1);
    for (const event of done) cluster.step(leader, event);
    cluster.settle();
    expect(leader.reducer.status().first).toBe(leader.position.index + 1);
  });
});

describe("the next timer wake-up of a node", () => {
  const RARE = { raft: { heartbeatTicks: 8, electionTicks: 24 } };

  it("is within 5 ticks on a leader even with rare heartbeats, so that counters expire on time", () => {
    const { cluster, leader } = led(3, RARE);
    expect(leader.reducer.nextTick).toBeLessThanOrEqual(5);
    expect(cluster.at(2).reducer.nextTick).toBeGreaterThan(5);
  });

  it("is the very next tick while a request is pending", () => {
    const { cluster } = led(3, RARE);
    const follower = cluster.at(2);
    cluster.cut.add(follower.id);
    cluster.write(follower, add("a"));
    expect(follower.reducer.nextTick).toBe(1);
  });
});

it("a follower under steady writes applies entries in batches every few ticks, but at once when a read arrives", () => {
  const cluster = new ReducerCluster(3);
  const [leader, follower] = [cluster.at(1), cluster.at(2)];
  cluster.elect(leader);
  cluster.tick(20);
  const positions = new Set<number>();
  for (let tick = 0; tick < 20; tick++) {
    cluster.write(leader, add("a"));
    cluster.tick(1);
    positions.add(follower.position.index);
  }
  expect(positions.size).toBeGreaterThanOrEqual(4);
  expect(positions.size).toBeLessThanOrEqual(5);
  cluster.tick(1);
  const read = cluster.read(follower, { kind: "get", key: "a" }, "stale");
  cluster.settle();
  expect(follower.answer(read)).toMatchObject({ answer: { row: { value: 20n } } });
});
