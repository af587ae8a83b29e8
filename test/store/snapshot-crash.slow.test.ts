/** Kills the process and cuts the power before each disk operation of the snapshot store. */

import { hash } from "node:crypto";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { describe, expect, it } from "vitest";
import { Prng } from "../../src/base/index.ts";
import { type Disk, realDisk } from "../../src/store/disk.ts";
import { SnapshotStore } from "../../src/store/snapshots/snapshot-store.ts";
import type { SnapshotManifest } from "../../src/store/types.ts";
import { MemoryDisk } from "./memory-disk.ts";
import {
  bytes,
  directory,
  manifest,
  openSnapshots,
  openState,
  prepareSnapshotHome,
} from "./snapshot-home.ts";
import { CLUSTER, LogMaker } from "./state-log.ts";

prepareSnapshotHome();

/** Each power loss keeps a random part of the unsynced changes. */
const POWER_LOSSES = 16;

/** SQLite needs real files, so `memory` only repeats each change, and tracks what is durable. */
function mirroredDisk(memory: MemoryDisk): Disk {
  const both = async <T>(change: (disk: Disk) => Promise<T>): Promise<T[]> => [
    await change(memory),
    await change(realDisk),
  ];
  return {
    ...realDisk,
    async create(path) {
      const files = await both((disk) => disk.create(path));
      return {
        write: async (...args) => void (await Promise.all(files.map((file) => file.write(...args)))),
        truncate: async (length) => void (await Promise.all(files.map((file) => file.truncate(length)))),
        sync: async () => void (await Promise.all(files.map((file) => file.sync()))),
        close: async () => void (await Promise.all(files.map((file) => file.close()))),
      };
    },
    async rename(from, to) {
      // A thread writes and syncs the copy of the state, without a `Disk`.
      if (memory.peek(from) === undefined) memory.poke(from, readFileSync(from));
      await both((disk) => disk.rename(from, to));
    },
    remove: async (path) => void (await both((disk) => disk.remove(path))),
    syncDirectory: async (path) => void (await both((disk) => disk.syncDirectory(path))),
  };
}

/** Opens the files of `crashed`, checks each snapshot's content, and returns the latest snapshot's index. */
async function reopen(crashed: MemoryDisk): Promise<number | undefined> {
  const folder = mkdtempSync(join(directory, "crashed-"));
  for (const path of crashed.paths()) writeFileSync(join(folder, basename(path)), crashed.peek(path) ?? "");
  const snapshots = await SnapshotStore.open({ directory: folder, clusterId: CLUSTER });
  for (const { manifest } of snapshots.all()) {
    const content = readFileSync(snapshots.hold(manifest.meta) ?? "");
    expect(hash("sha256", content)).toBe(manifest.sha256);
  }
  await snapshots.close();
  return snapshots.latest()?.manifest.meta.index;
}

/** Most crashes leave the same files as another crash, and are opened only once. */
async function reopenAll(disks: readonly MemoryDisk[]): Promise<Set<number | undefined>> {
  const found = new Map<string, number | undefined>();
  for (const disk of disks) {
    const files = String(disk.paths().map((path) => [path, hash("sha256", disk.peek(path) ?? "")]));
    if (!found.has(files)) found.set(files, await reopen(disk));
  }
  return new Set(found.values());
}

/** A store with a snapshot at index 1. */
async function setUp() {
  const [memory, prng, log] = [new MemoryDisk(), new Prng(1), new LogMaker(32)];
  const [state, snapshots] = [await openState(), await openSnapshots("snapshots", mirroredDisk(memory))];
  const take = async (): Promise<SnapshotManifest> => {
    await state.apply([log.adds("a", 0, 2)], false);
    return snapshots.take(state);
  };
  const crash = (): MemoryDisk[] => [
    memory.copy(),
    ...Array.from({ length: POWER_LOSSES }, () => memory.crash({ kind: "power", prng })),
  ];
  /** Returns the latest snapshots that a restart finds after crashes during `work`, and after its end. */
  const crashThroughout = async (work: () => Promise<unknown>) => {
    const during: MemoryDisk[] = [];
    memory.before = () => during.push(...crash());
    await work();
    await snapshots.close();
    return { during: await reopenAll(during), after: await reopenAll(crash()) };
  };
  return { snapshots, take, crashThroughout, old: await take() };
}

describe("after a crash at any disk operation, the snapshot folder opens", () => {
  it("with the old or the new snapshot if one was being taken", async () => {
    const { take, crashThroughout } = await setUp();
    expect(await crashThroughout(take)).toEqual({ during: new Set([1, 2]), after: new Set([2]) });
  });

  it("with the old or the new snapshot if one was being received", async () => {
    const { snapshots, crashThroughout } = await setUp();
    const found = await crashThroughout(async () => {
      const incoming = await snapshots.receive(manifest);
      await incoming.write(bytes.subarray(0, 5_000));
      await incoming.write(bytes.subarray(5_000));
      await incoming.finish();
    });
    expect(found).toEqual({ during: new Set([1, 200]), after: new Set([200]) });
  });

  it("with the new snapshot if the old one was being removed after its release", async () => {
    const { snapshots, take, crashThroughout, old } = await setUp();
    snapshots.hold(old.meta);
    await take();
    const found = await crashThroughout(async () => snapshots.release(old.meta));
    expect(found).toEqual({ during: new Set([2]), after: new Set([2]) });
  });
});
