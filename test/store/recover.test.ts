import { describe, expect, it } from "vitest";
import { index, nodeId, type SnapshotMeta, term } from "../../src/raft/index.ts";
import {
  hardStateAfterInstall,
  planRepair,
  type StoreContent,
  withKnownCommit,
} from "../../src/store/directory/open.ts";
import { CorruptionError } from "../../src/store/errors.ts";
import type { LocalSnapshot } from "../../src/store/types.ts";
import { EMPTY, entriesAfter, INITIAL_BASE } from "./log-model.ts";

const HARD_STATE = { term: term(1), vote: nodeId("n1"), commit: index(0) };
const ENTRIES = entriesAfter({ ...EMPTY, hardState: HARD_STATE }, 20);

/** The position of an entry of the one true history. */
function at(position: number): SnapshotMeta {
  const entry = ENTRIES[position - 1];
  if (entry === undefined) return { ...INITIAL_BASE, index: index(position), term: term(1), chain: 4711 };
  return { ...INITIAL_BASE, index: entry.index, term: entry.term, chain: entry.chain };
}

function snapshot(
  position: number,
  origin: LocalSnapshot["origin"] = "taken",
  chain = at(position).chain,
): LocalSnapshot {
  const meta = { ...at(position), chain };
  return {
    origin,
    manifest: { format: 1, clusterId: "test", meta, bytes: 1, sha256: "0".repeat(64), digest: 0 },
  };
}

/** A snapshot that a leader of the next term sent, in whose history other entries are. */
function ofLaterHistory(position: number, origin: LocalSnapshot["origin"] = "received"): LocalSnapshot {
  const { manifest } = snapshot(position, origin, 4711);
  return { origin, manifest: { ...manifest, meta: { ...manifest.meta, term: term(2) } } };
}

/** A directory whose log holds the entries after `base` up to `last`. */
function found(base: number, last: number, state: number, snapshots: LocalSnapshot[] = []): StoreContent {
  return {
    hardState: HARD_STATE,
    base: base === 0 ? INITIAL_BASE : at(base),
    entries: ENTRIES.slice(base, last),
    state: state === 0 ? INITIAL_BASE : at(state),
    snapshots,
  };
}

const NOTHING = { install: undefined, restore: undefined, takeSnapshot: false };

describe("the startup repair plan for log, state and snapshots", () => {
  it("contains no repair if the log, state.db and the snapshots agree with each other", () => {
    expect(planRepair(found(0, 0, 0))).toEqual(NOTHING);
    expect(planRepair(found(0, 20, 12))).toEqual(NOTHING);
    expect(planRepair(found(10, 20, 20, [snapshot(10), snapshot(15)]))).toEqual(NOTHING);
    expect(planRepair(found(10, 10, 10, [snapshot(10)]))).toEqual(NOTHING);
  });

  it("restores the snapshot if the state is older than the log's first entry", () => {
    expect(planRepair(found(10, 20, 4, [snapshot(12)]))).toEqual({ ...NOTHING, restore: snapshot(12) });
    expect(planRepair(found(10, 10, 0, [snapshot(10, "received")]))).toEqual({
      ...NOTHING,
      restore: snapshot(10, "received"),
    });
  });

  it("finishes installing a completely received snapshot that is ahead of the log", () => {
    const received = snapshot(40, "received");
    expect(planRepair(found(0, 20, 12, [received]))).toEqual({
      install: received.manifest.meta,
      restore: received,
      takeSnapshot: false,
    });
  });

  it("installs a received snapshot of a later term over conflicting uncommitted entries", () => {
    const received = ofLaterHistory(15);
    const install = { install: received.manifest.meta, restore: received, takeSnapshot: false };
    expect(planRepair(found(0, 20, 10, [received]))).toEqual(install);
    expect(planRepair(found(0, 20, 10, [snapshot(10), received]))).toEqual(install);
    expect(planRepair(found(12, 20, 4, [snapshot(12), received]))).toEqual(install);
    expect(planRepair(found(0, 20, 10, [ofLaterHistory(13), received])).install?.index).toBe(15);
    expect(planRepair(found(0, 20, 10, [received, ofLaterHistory(25)])).install?.index).toBe(25);
  });

  it("takes a new snapshot if the log was compacted, no snapshot reaches the compaction point, and state.db is past it", () => {
    expect(planRepair(found(10, 20, 15))).toEqual({ ...NOTHING, takeSnapshot: true });
    expect(planRepair(found(10, 20, 15, [snapshot(5)]))).toEqual({ ...NOTHING, takeSnapshot: true });
  });

  it.each([
    [
      "a state.db that is behind the start of the compacted log, with no snapshot to fill the gap",
      found(10, 20, 4),
      "gap after old state",
    ],
    [
      "a state.db that is behind the start of the compacted log, with a snapshot too old to fill the gap",
      found(10, 20, 4, [snapshot(9)]),
      "gap after old state",
    ],
    ["a log that ends before what state.db has applied", found(0, 11, 12), "log ends at 11 before state"],
    [
      "a log that ends before the index of a locally taken snapshot",
      found(0, 11, 10, [snapshot(12)]),
      "log ends at 11 before snapshot",
    ],
    [
      "a state.db whose chain hash differs from the log's at the applied index",
      { ...found(0, 20, 0), state: { ...at(12), chain: 1 } },
      "state of another history",
    ],
    [
      "a state.db whose chain hash differs from the log's at the compaction point",
      { ...found(12, 20, 0), state: { ...at(12), chain: 1 } },
      "state of another history",
    ],
    [
      "a snapshot whose chain hash differs from the log's at its index",
      found(0, 20, 12, [snapshot(10, "taken", 1)]),
      "snapshot 10 of another history",
    ],
    [
      "a received snapshot that conflicts with an entry that state.db has applied",
      found(0, 20, 12, [ofLaterHistory(12)]),
      "snapshot 12 of another history",
    ],
    [
      "a received snapshot that conflicts with a committed log entry",
      { ...found(0, 20, 3, [ofLaterHistory(15)]), hardState: { ...HARD_STATE, commit: index(15) } },
      "snapshot 15 of another history",
    ],
    [
      "a received snapshot that conflicts with the log, while a newer snapshot matches the log",
      found(0, 20, 3, [ofLaterHistory(15), snapshot(18, "received")]),
      "snapshot 15 of another history",
    ],
    [
      "a locally taken snapshot that conflicts with the log",
      found(0, 20, 12, [ofLaterHistory(15, "taken")]),
      "snapshot 15 of another history",
    ],
    [
      "a received snapshot with the index and term of a log entry but a different chain hash",
      found(0, 20, 12, [snapshot(15, "received", 1)]),
      "snapshot 15 of another history",
    ],
  ])("reports corruption for %s", (_, parts, name) => {
    expect(() => planRepair(parts)).toThrow(CorruptionError);
    expect(() => planRepair(parts)).toThrow(expect.toBeMessage(name));
  });

  it("raises a stored commit index that is below the applied index or the snapshot's index, and never lowers it", () => {
    expect(withKnownCommit(HARD_STATE, index(7), at(3)).commit).toBe(7);
    expect(withKnownCommit(HARD_STATE, index(2), at(3)).commit).toBe(3);
    expect(withKnownCommit({ ...HARD_STATE, commit: index(9) }, index(2), at(3)).commit).toBe(9);
  });

  it("keeps the vote when installing a snapshot, unless the snapshot has a later term", () => {
    expect(hardStateAfterInstall(HARD_STATE, at(40))).toEqual({ ...HARD_STATE, commit: 40 });
    const later = { ...at(40), term: term(3) };
    expect(hardStateAfterInstall(HARD_STATE, later)).toEqual({ term: 3, vote: undefined, commit: 40 });
  });
});
