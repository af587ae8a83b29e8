/** Shared by the tests of snapshots: a directory for each test, and the files of a node with one snapshot. */

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, beforeEach } from "vitest";
import type { Entry } from "../../src/raft/index.ts";
import { type Disk, realDisk } from "../../src/store/disk.ts";
import { SnapshotStore } from "../../src/store/snapshots/snapshot-store.ts";
import { StateStore } from "../../src/store/state/state-store.ts";
import type { SnapshotManifest } from "../../src/store/types.ts";
import { CLUSTER, INITIAL, LogMaker, makeDirectory, removeDirectory } from "./state-log.ts";

export let directory = "";
const toClose: { close(): Promise<unknown> }[] = [];

export async function openState(name = "state.db"): Promise<StateStore> {
  const state = await StateStore.open({ path: join(directory, name), clusterId: CLUSTER, initial: INITIAL });
  toClose.push(state);
  return state;
}

export async function openSnapshots(
  name = "snapshots",
  disk: Disk = realDisk,
  rest: { readonly spareBytes?: number } = {},
): Promise<SnapshotStore> {
  const place = { directory: join(directory, name), clusterId: CLUSTER };
  const snapshots = await SnapshotStore.open({ ...place, disk, ...rest });
  toClose.push(snapshots);
  return snapshots;
}

export function filesOf(name = "snapshots"): string[] {
  return readdirSync(join(directory, name)).sort();
}

export function nameAt(at: number): string {
  return `${String(at).padStart(20, "0")}-1`;
}

/** The directory of a node with a snapshot at index 200. Tests copy its files and never change them. */
export let source = "";
export let manifest: SnapshotManifest;
export let bytes: Buffer;
export let entries: Entry[];

/** Every test file that uses this module must call this function, because hooks belong to a file. */
export function prepareSnapshotHome(): void {
  beforeAll(async () => {
    source = makeDirectory();
    const state = await StateStore.open({
      path: join(source, "state.db"),
      clusterId: CLUSTER,
      initial: INITIAL,
    });
    const snapshots = await SnapshotStore.open({ directory: join(source, "snapshots"), clusterId: CLUSTER });
    entries = new LogMaker(40).many(200);
    await state.apply(entries, false);
    manifest = await snapshots.take(state);
    bytes = readFileSync(snapshots.hold(manifest.meta) ?? "");
    await state.close();
    await snapshots.close();
  });

  afterAll(() => removeDirectory(source));

  beforeEach(() => {
    directory = makeDirectory();
  });

  afterEach(async () => {
    for (const one of toClose.splice(0).reverse()) await one.close();
    removeDirectory(directory);
  });
}
