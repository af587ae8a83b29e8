import { describe, expect, it } from "vitest";
import { DiskGuard } from "../../src/node/decide/disk-guard.ts";
import { nodeId, type Raft, term } from "../../src/raft/index.ts";
import { Combiner, type Command, encodeBundle, type Operation } from "../../src/state-machine/index.ts";
import type { StoreSpace } from "../../src/store/index.ts";
import { add, type Member, ReducerCluster, type Setup } from "./cluster.ts";

const MIB = 1_048_576;
/** The default reserve is 84 MiB. */
const SPACE: StoreSpace = {
  freeBytes: 1_000 * MIB,
  totalBytes: 2_000 * MIB,
  databaseBytes: 10 * MIB,
  freePageBytes: 0,
  reusableBytes: 0,
  pendingCheckpointBytes: 0,
  snapshotBytes: 0,
  storedIndex: 0,
};
const FREE = { ok: 1_000 * MIB, low: 50 * MIB, full: 300_000 } as const;
const DELETE: Command = { operation: { kind: "delete", key: "a" } };

/** Gives a member a measurement, and reports its level to the others. */
function measure(cluster: ReducerCluster, member: Member, space: Partial<StoreSpace>): void {
  cluster.step(member, {
    kind: "diskSpace",
    space: { ...SPACE, storedIndex: member.position.index, ...space },
  });
  const level = member.reducer.diskSpace?.level ?? "ok";
  for (const peer of cluster.members)
    if (peer !== member) cluster.step(peer, { kind: "diskLevel", from: member.id, level });
}

/** n1 is elected before the disks get these levels. */
function start(levels: readonly (keyof typeof FREE)[], setup: Setup = {}): ReducerCluster {
  const cluster = new ReducerCluster(levels.length, setup);
  cluster.elect(cluster.at(1));
  for (const [at, level] of levels.entries())
    measure(cluster, cluster.at(at + 1), { freeBytes: FREE[level] });
  return cluster;
}

/** Returns "applied", an error code, or undefined if the write has no result. */
function write(
  cluster: ReducerCluster,
  command: Command,
  member: Member = cluster.at(1),
): string | undefined {
  const id = cluster.write(member, command);
  cluster.tick(2);
  const result = member.answer(id);
  return result?.kind === "failed" ? result.code : result?.kind;
}

function leaders(cluster: ReducerCluster): readonly string[] {
  return cluster.members.filter(({ reducer }) => reducer.isLeader).map(({ id }) => id);
}

describe("the free-space level of a disk (ok, low or full)", () => {
  it.each<[string, Partial<StoreSpace>, string]>([
    ["ok when free space equals the disk reserve", { freeBytes: 84 * MIB }, "ok"],
    ["low when free space is one byte below the disk reserve", { freeBytes: 84 * MIB - 1 }, "low"],
    [
      "low when a larger database raises the disk reserve above the free space",
      { freeBytes: 100 * MIB, databaseBytes: 20 * MIB },
      "low",
    ],
    [
      "ok when reusable SQLite pages make up the rest of the disk reserve",
      { freeBytes: 50 * MIB, reusableBytes: 34 * MIB },
      "ok",
    ],
    [
      "low with reusable SQLite pages but no room for a snapshot",
      { freeBytes: 41 * MIB, reusableBytes: 500 * MIB },
      "low",
    ],
    [
      "low when a pending checkpoint will use part of the disk reserve",
      { freeBytes: 90 * MIB, pendingCheckpointBytes: 7 * MIB },
      "low",
    ],
    [
      "ok with 36 MiB free on a 64 MiB volume, whose disk reserve is smaller",
      { freeBytes: 36 * MIB, totalBytes: 64 * MIB, databaseBytes: 2 * MIB },
      "ok",
    ],
    ["full with less than 1 MiB free", { freeBytes: MIB - 1, reusableBytes: 500 * MIB }, "full"],
  ])("is classified as %s", (_title, space, level) => {
    const cluster = start(["ok"]);
    measure(cluster, cluster.at(1), space);
    expect(cluster.at(1).reducer.diskSpace?.level).toBe(level);
  });

  it("uses the configured reserve instead of the default to decide on DISK_FULL", () => {
    expect(write(start(["low"], { node: { diskReserveBytes: 40 * MIB } }), add("a"))).toBe("applied");
    expect(write(start(["ok"], { node: { diskReserveBytes: 1_001 * MIB } }), add("a"))).toBe("DISK_FULL");
  });

  it("counts entries written since the last poll as used space, until state.db has them", () => {
    const cluster = start(["ok"]);
    const space = { freeBytes: 84 * MIB + 5_000, storedIndex: cluster.at(1).position.index };
    measure(cluster, cluster.at(1), space);
    const results = Array.from({ length: 20 }, () => write(cluster, add("a")));
    expect([results[0], results.at(-1)]).toEqual(["applied", "DISK_FULL"]);
    measure(cluster, cluster.at(1), space);
    expect(write(cluster, add("a"))).toBe("DISK_FULL");
    measure(cluster, cluster.at(1), { freeBytes: space.freeBytes });
    expect(write(cluster, add("a"))).toBe("applied");
  });

  it("is traced once when it becomes low and once when it is ok again, not at every tick", () => {
    const cluster = start(["low"]);
    cluster.tick(3);
    measure(cluster, cluster.at(1), {});
    cluster.tick(3);
    const traced = cluster.at(1).trace.flatMap((one) => (one.kind === "diskLevel" ? one.level : []));
    expect(traced).toEqual(["low", "ok"]);
  });
});

describe("a leader whose free disk space is below the reserve", () => {
  const set = { kind: "set", key: "a", value: 1n } as const;
  const release = { kind: "resolveHold", key: "a", id: "h", confirms: false } as const;

  it.each<[string, Operation, string]>([
    ["refuse an add with DISK_FULL", add("a").operation, "DISK_FULL"],
    ["refuse a set with DISK_FULL", set, "DISK_FULL"],
    [
      "refuse a batch of a delete and a set",
      { kind: "batch", changes: [{ kind: "delete", key: "b" }, set] },
      "DISK_FULL",
    ],
    [
      "refuse a transaction of a read and a set",
      { kind: "list", operations: [{ kind: "read", key: "b" }, set] },
      "DISK_FULL",
    ],
    ["apply a delete", DELETE.operation, "applied"],
    ["apply a new TTL", { kind: "expire", key: "a", expiry: { afterMs: 1 } }, "applied"],
    ["apply the release of a reservation", release, "applied"],
    ["apply the release of a reservation on a daily counter", { ...release, per: "day utc" }, "applied"],
    ["apply the removal of a setting", { kind: "setting", name: "token", value: undefined }, "applied"],
    ["open a client session", { kind: "openSession" }, "applied"],
  ])("blocks only writes that add data, so it must %s", (_, operation, result) => {
    const cluster = start(["low", "low", "low"]);
    expect(write(cluster, { operation })).toBe(result);
    expect(cluster.at(1).appended).toHaveLength(result === "applied" ? 1 : 0);
  });

  it.each([
    ["refuses an add with a delete", [add("b"), DELETE], "failed"],
    ["applies deletes alone", [DELETE, DELETE], "applied"],
  ])("given writes that a follower forwards together, %s", (_, commands, kind) => {
    const cluster = start(["low", "low", "low"]);
    const combiner = new Combiner();
    combiner.addAll(commands);
    const origin = { term: term(1), sender: 7, seq: 1 };
    cluster.step(cluster.at(1), { kind: "write", id: 99, bundle: encodeBundle(combiner.take()), origin });
    cluster.tick(2);
    expect(cluster.at(1).forwardResults.get(99)?.kind).toBe(kind);
  });

  it.each([
    ["while the disk still has some space", "low", 0],
    ["only until the disk is completely full", "full", 1],
  ] as const)("removes expired counters %s", (_, level, left) => {
    const cluster = start(["ok"]);
    write(cluster, { operation: { ...set, expiry: { afterMs: 100 } } });
    measure(cluster, cluster.at(1), { freeBytes: FREE[level] });
    cluster.tick(30);
    expect(cluster.at(1).table.totals().counters).toBe(left);
  });

  it("starts a snapshot to free space if a write is refused with DISK_FULL because it would cross the reserve", () => {
    const cluster = start(["ok"]);
    const leader = cluster.at(1);
    const space = { freeBytes: 84 * MIB + 1, snapshotBytes: 20 * MIB };
    measure(cluster, leader, space);
    cluster.tick(2);
    const state = () => [leader.reducer.diskSpace?.level, leader.reducer.needsSpace, leader.snapshotsAsked];
    expect(state()).toEqual(["ok", false, 0]);
    expect(write(cluster, add("a"))).toBe("DISK_FULL");
    expect(state()).toEqual(["ok", true, 1]);
    measure(cluster, leader, space);
    expect(leader.reducer.needsSpace).toBe(false);
  });

  it("takes a new snapshot to free space if deletes have left the last snapshot much larger than the database", () => {
    const cluster = start(["ok"]);
    const asked = (space: Partial<StoreSpace>): number => {
      measure(cluster, cluster.at(1), space);
      write(cluster, DELETE);
      return cluster.at(1).snapshotsAsked;
    };
    expect(asked({ snapshotBytes: 20 * MIB })).toBe(0);
    expect(asked({ snapshotBytes: 10 * MIB, freeBytes: FREE.low })).toBe(0);
    expect(asked({ snapshotBytes: 20 * MIB, freeBytes: FREE.low })).toBe(1);
  });

  it("starts a snapshot to compact its log once a series of deletes has grown the log, with only 4 MiB free", () => {
    const cluster = start(["ok"]);
    const changes = Array.from(
      { length: 500 },
      (_, at) => ({ kind: "delete", key: `${at}`.padEnd(200) }) as const,
    );
    for (let left = 6; left > 0; left--) {
      measure(cluster, cluster.at(1), { freeBytes: 4 * MIB, databaseBytes: 0 });
      expect(write(cluster, { operation: { kind: "batch", changes } })).toBe("applied");
    }
    expect(cluster.at(1).snapshotsAsked).toBe(1);
  });
});

describe("a cluster whose nodes have different levels of free disk space", () => {
  it.each([
    [["ok", "low", "ok"], "n1", "applied", "applied"],
    [["ok", "full", "ok"], "n1", "applied", "applied"],
    [["ok", "low", "low"], "n1", "DISK_FULL", "applied"],
    [["ok", "full", "low"], "n1", "DISK_FULL", "applied"],
    [["ok", "full", "full"], "n1", "DISK_FULL", "DISK_FULL"],
    [["low", "low", "ok"], "n1", "DISK_FULL", "applied"],
    [["low", "ok", "ok"], "n2", "applied", "applied"],
    [["low", "low", "ok", "ok", "ok"], "n3", "applied", "applied"],
    [["full", "low", "low"], "n2", "DISK_FULL", "applied"],
    [["full", "full", "full"], "n1", "DISK_FULL", "DISK_FULL"],
  ] as const)(
    "with the disk levels %j (n1 first, and the initial leader) ends up led by %s; an add's result is %s, and a delete's is %s",
    (levels, leader, added, deleted) => {
      const cluster = start(levels);
      cluster.tick(20);
      expect(leaders(cluster)).toEqual([leader]);
      const member = cluster.at(Number(leader.slice(1)));
      expect(member.reducer.leadingTerm).toBe(leader === "n1" ? 1 : 2);
      expect([write(cluster, add("a"), member), write(cluster, DELETE, member)]).toEqual([added, deleted]);
    },
  );

  it("refuses an add with DISK_FULL if a majority with free space would need a voter that is down", () => {
    const cluster = start(["ok", "low", "ok"]);
    cluster.cut.add(cluster.at(3).id);
    cluster.step(cluster.at(1), { kind: "unreachable", peer: cluster.at(3).id });
    expect(write(cluster, add("a"))).toBe("DISK_FULL");
  });
});

describe("a follower whose disk is full", () => {
  it("appends no client writes to its log, and catches up once space is freed", () => {
    const cluster = start(["ok", "full", "ok"]);
    write(cluster, add("a"));
    expect(cluster.at(2).appended).toEqual([]);
    measure(cluster, cluster.at(2), {});
    cluster.tick(30);
    expect(cluster.at(2).table.counter("a")?.value).toBe(1n);
  });

  it("still stores an entry that the leader sent before it learned of the full disk", () => {
    const cluster = start(["ok", "ok", "ok"]);
    // The reports of the followers have not reached the leader yet.
    for (const at of [2, 3])
      cluster.step(cluster.at(at), { kind: "diskSpace", space: { ...SPACE, freeBytes: 0.9 * MIB } });
    expect(write(cluster, DELETE)).toBe("applied");
  });

  it("stores the first entry of a term, which linearizable reads wait for", () => {
    const cluster = start(["full", "full", "full"]);
    cluster.transfer(cluster.at(1), cluster.at(2).id);
    cluster.tick(5);
    const id = cluster.read(cluster.at(3), { kind: "get", key: "a" });
    cluster.tick(5);
    expect([leaders(cluster), cluster.at(3).answer(id)?.kind]).toEqual([["n2"], "answer"]);
  });

  it("does not apply a committed entry while only 4 KiB are free, and applies it once there is room", () => {
    const cluster = start(["ok", "ok", "ok"]);
    cluster.write(cluster.at(1), add("a"));
    cluster.act(cluster.at(1));
    cluster.act(cluster.at(2));
    measure(cluster, cluster.at(2), { freeBytes: 4_096 });
    cluster.tick(5);
    expect(cluster.at(2).table.counter("a")).toBeUndefined();
    measure(cluster, cluster.at(2), {});
    cluster.tick(5);
    expect(cluster.at(2).table.counter("a")?.value).toBe(1n);
  });

  it("accepts a snapshot only if twice its size is free", () => {
    const { reducer } = start(["ok", "low", "ok"]).at(2);
    expect([24, 25].map((mib) => reducer.hasRoomForSnapshot(mib * MIB))).toEqual([true, false]);
  });
});

describe("a long log on a disk with a reserve", () => {
  it.each([
    [300, 300],
    [10, 64],
    [-10, 64],
  ])(
    "is compacted early: with %i MiB free beyond the reserve, a snapshot is due after %i MiB of log",
    (above, after) => {
      const guard = new DiskGuard({
        raft: {} as Raft,
        self: nodeId("n1"),
        reserveBytes: 5_000 * MIB,
        unstored: [],
      });
      guard.measured({ ...SPACE, freeBytes: (5_000 + above) * MIB });
      expect(guard.snapshotAfterBytes).toBe(after * MIB);
    },
  );

  it("triggers no snapshot when it passes the configured entry count, if it is still small and the last snapshot has 512 MiB", () => {
    const cluster = start(["ok"], { node: { snapshotEntries: 5 } });
    measure(cluster, cluster.at(1), { snapshotBytes: 512 * MIB });
    for (let count = 0; count < 10; count++) write(cluster, add("a"));
    expect(cluster.at(1).snapshotsAsked).toBe(0);
  });
});
