/** Applied entries leave memory before a snapshot covers them, and reach lagging peers from the disk (P15). */

import { describe, expect, it } from "vitest";
import { entryBytes, index, nodeId } from "../../src/raft/index.ts";
import { RaftCluster } from "./kit.ts";

const CACHED = 4;

function led(settings = {}): RaftCluster {
  const cluster = new RaftCluster({
    voters: ["a", "b", "c"],
    settings: { cachedEntriesMax: CACHED, ...settings },
  });
  cluster.elect("a");
  return cluster;
}

function write(cluster: RaftCluster, count: number, without: string[] = []): void {
  for (let made = 0; made < count; made++) {
    cluster.propose("a", "x");
    cluster.settle(without);
  }
}

function inMemory(cluster: RaftCluster, id: string) {
  const raft = cluster.raft(id);
  return Array.from({ length: raft.last }, (_, at) => raft.entry(index(at + 1)) ?? []).flat();
}

function converge(cluster: RaftCluster, leader = "a"): void {
  for (let round = 0; round < 4; round++) cluster.heartbeat(leader);
  expect(cluster.node("c").disk.machine).toEqual(cluster.node(leader).disk.machine);
}

function snapshotsSent(cluster: RaftCluster): number {
  return cluster.node("a").trace.filter((one) => one.kind === "progress" && one.state === "snapshot").length;
}

/** Heartbeats and their responses, until the leader asks its disk for entries. */
function untilLoading(cluster: RaftCluster, leader = "a"): void {
  for (let round = 0; round < 30 && cluster.loads.length === 0; round++) {
    cluster.tick(leader);
    cluster.persist("c");
    cluster.deliverAll();
  }
}

describe("applied entries in memory", () => {
  it("are evicted on every node once they exceed the maximum count, while the log on disk keeps all entries", () => {
    const cluster = led();
    write(cluster, 30);
    for (const id of ["a", "b", "c"]) {
      expect(inMemory(cluster, id).length).toBeLessThanOrEqual(CACHED);
      expect(cluster.status(id)).toMatchObject({ first: 1, last: 31 });
      expect(cluster.node(id).disk.entries).toHaveLength(31);
    }
  });

  it("are evicted once their total size exceeds the byte limit", () => {
    const cluster = led({ cachedEntriesMax: 1_000, cachedBytesMax: 300 });
    write(cluster, 30);
    expect(inMemory(cluster, "a").reduce((sum, entry) => sum + entryBytes(entry), 0)).toBeLessThanOrEqual(
      300,
    );
  });

  it("are evicted at the next apply if they and the unapplied entries together exceed the byte limit", () => {
    const cluster = led({ cachedEntriesMax: 1_000, cachedBytesMax: 2_000 });
    write(cluster, 100);
    const held = (): number => inMemory(cluster, "a").reduce((sum, entry) => sum + entryBytes(entry), 0);
    const leader = cluster.raft("a");
    while (leader.unappliedBytes < 1_500) {
      cluster.propose("a", "x");
      for (const id of ["a", "b", "c"]) {
        cluster.persist(id);
        cluster.deliverAll();
      }
    }
    expect(held()).toBeGreaterThan(2_500);
    cluster.apply("a", 1);
    expect(held()).toBeLessThanOrEqual(2_000);
  });

  it("do not exceed the maximum count right after a restart with a longer log on disk", () => {
    const cluster = led();
    write(cluster, 30);
    cluster.crash("b");
    cluster.start("b");
    expect(inMemory(cluster, "b").length).toBeLessThanOrEqual(CACHED);
  });

  it("can be evicted while a snapshot is taken, and the snapshot still compacts the log on disk", () => {
    const cluster = led();
    write(cluster, 5);
    const { disk } = cluster.node("a");
    const { meta } = disk.takeSnapshot((at) => disk.metaAt(at));
    write(cluster, 20);
    cluster.step("a", { kind: "snapshotTaken", snapshot: meta });
    cluster.settle();
    expect([disk.base.index, cluster.status("a").first]).toEqual([6, 7]);
  });
});

describe("a peer that lacks entries evicted from the leader's memory", () => {
  it.each([0, 1_000_000])(
    "gets them from the leader's disk, if the leader retains up to %i bytes of compacted entries",
    (retainedBytesMax) => {
      const cluster = led({ retainedBytesMax });
      write(cluster, 5);
      cluster.snapshot("a");
      write(cluster, 5);
      write(cluster, 20, ["c"]);
      converge(cluster);
      expect(snapshotsSent(cluster)).toBe(0);
    },
  );

  it("still catches up after a leadership transfer, although the new leader does not know the peer's match index", () => {
    const cluster = led();
    write(cluster, 10);
    write(cluster, 20, ["c"]);
    cluster.step("a", { kind: "transfer", to: nodeId("b") });
    cluster.settle(["c"]);
    expect(cluster.leader).toBe("b");
    converge(cluster, "b");
  });

  it("makes a new leader read its disk from near the peer's last entry, not from the start of the log", () => {
    const cluster = led();
    write(cluster, 50);
    write(cluster, 20, ["c"]);
    cluster.step("a", { kind: "transfer", to: nodeId("b") });
    cluster.settle(["c"]);
    untilLoading(cluster, "b");
    expect(cluster.loads[0]?.from).toBeGreaterThan(51 - CACHED);
    expect(cluster.loads[0]?.from).toBeLessThanOrEqual(52);
  });

  it("is probed as soon as a restarted leader has read the first batch from disk, so that the leader does not read its whole log", () => {
    const cluster = led();
    write(cluster, 20);
    write(cluster, 20, ["c"]);
    cluster.crash("b");
    cluster.start("b");
    cluster.heartbeat("a", ["c"]);
    cluster.step("a", { kind: "transfer", to: nodeId("b") });
    cluster.settle(["c"]);
    untilLoading(cluster, "b");
    cluster.load(1);
    expect(cluster.loads).toEqual([]);
    expect(cluster.packets({ to: "c", kind: "append" }).at(-1)?.message).toMatchObject({
      previous: { index: 0 },
    });
  });

  it("needs no snapshot if those entries precede the leader's snapshot but compaction has kept them on disk", () => {
    const cluster = led({ trailingEntriesMax: 3 });
    write(cluster, 10);
    write(cluster, 1, ["c"]);
    cluster.snapshot("a");
    write(cluster, 20, ["c"]);
    converge(cluster);
    expect(snapshotsSent(cluster)).toBe(0);
  });

  it("gets one snapshot first if it also lacks compacted entries", () => {
    const cluster = led();
    write(cluster, 10, ["c"]);
    cluster.snapshot("a");
    write(cluster, 20, ["c"]);
    converge(cluster);
    expect(snapshotsSent(cluster)).toBe(1);
  });

  it("waits for a new snapshot if the leader cannot read those entries from its disk", () => {
    const cluster = led();
    write(cluster, 20, ["c"]);
    untilLoading(cluster);
    cluster.load(0);
    untilLoading(cluster);
    expect([cluster.loads, cluster.raft("a").needsSnapshot]).toEqual([[], true]);
    cluster.snapshot("a");
    expect(cluster.raft("a").needsSnapshot).toBe(false);
    converge(cluster);
    expect(snapshotsSent(cluster)).toBe(1);
  });
});
