import { existsSync } from "node:fs";
import { describe, expect, it } from "vitest";
import type { SnapshotManifest } from "../../src/store/types.ts";
import { filesOf, nameAt, openSnapshots, openState, prepareSnapshotHome } from "./snapshot-home.ts";
import { LogMaker } from "./state-log.ts";

prepareSnapshotHome();

describe("taking a snapshot", () => {
  it("keeps the older snapshot until the newer snapshot is durable, and for as long as it is pinned", async () => {
    const state = await openState();
    const snapshots = await openSnapshots();
    const log = new LogMaker(32);
    const takeNext = async (): Promise<SnapshotManifest> => {
      await state.apply([log.adds("a", 0, 2)], false);
      return snapshots.take(state);
    };
    const first = await takeNext();
    expect(await snapshots.take(state)).toEqual(first);
    expect(filesOf()).toEqual([`${nameAt(1)}.db`, `${nameAt(1)}.json`]);
    const path = snapshots.hold(first.meta) ?? "";
    expect(snapshots.hold(first.meta)).toBe(path);
    const second = await takeNext();
    expect(snapshots.latest()).toEqual({ manifest: second, origin: "taken" });
    expect(snapshots.all()).toHaveLength(1);
    expect(snapshots.find(first.meta)?.manifest).toEqual(first);
    expect(existsSync(path)).toBe(true);
    snapshots.release(first.meta);
    expect(existsSync(path)).toBe(true);
    snapshots.release(first.meta);
    expect(snapshots.hold(second.meta)).toBeDefined();
    snapshots.release(second.meta);
    await takeNext();
    expect(filesOf()).toEqual([`${nameAt(3)}.db`, `${nameAt(3)}.json`]);
    expect(snapshots.hold(first.meta)).toBeUndefined();
    expect(await snapshots.bytes()).toBeGreaterThan(4_096);
  });
});
