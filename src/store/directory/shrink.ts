/**
 * Removes deleted data from the files of a stopped node. A snapshot has no free pages, so a shrink takes one, restores it,
 * compacts the log, and moves the rest of the log to a new segment. Each step is one that a running node takes too, so a
 * crash leaves nothing new behind, and no format changes.
 */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { formatBytes } from "../../base/index.ts";
import { index, isNoConfiguration } from "../../raft/index.ts";
import { fileSize, realDisk } from "../disk.ts";
import { describeFailure, EntryFailure } from "../entry-failure.ts";
import { NoRoom, toStoreError } from "../errors.ts";
import { LOG_FOLDER } from "../log/wal-format.ts";
import { OFFLINE_LIMIT } from "../log/wal-unloaded.ts";
import type { NodeStore, Recovered } from "../types.ts";
import { refuseHalfRecovered, removeLeftovers, SNAPSHOT_FOLDER, STATE_FILE } from "./directory.ts";
import { IDENTITY_FILE, loadAnyIdentity } from "./identity.ts";
import { LOCK_FILE, lockDirectory } from "./lock.ts";
import { openStore, type ShrinkableStore, withKnownCommit } from "./open.ts";
import { OFFLINE_CACHE_BYTES } from "./replay.ts";

/** The space that must remain free besides the copies. Taking a snapshot demands up to as much. */
const SPARE_BYTES = 16_777_216;

interface DirectorySizes {
  /** Without SQLite's WAL. */
  readonly stateBytes: number;
  readonly directoryBytes: number;
}

export interface ShrinkResult {
  readonly before: DirectorySizes;
  readonly after: DirectorySizes;
  /** The last log entry that state.db and the snapshot contain. */
  readonly index: number;
  readonly counters: number;
  /** True if the disk lacked the room to apply all committed entries. Their segments stay, and may contain deleted data. */
  readonly keepsOldLog: boolean;
}

/** The directory cannot be shrunk now. The message says why, and what to do. */
class ShrinkRefused extends Error {
  override readonly name: string = "ShrinkRefused";
}

/**
 * @throws {ShrinkRefused | IdentityError | CorruptionError | NewerFormatError | NoRoom | StorageFailure} (rejects) no
 * data was lost, and the call can be repeated.
 */
export async function shrinkDirectory(directory: string): Promise<ShrinkResult> {
  if (!existsSync(join(directory, IDENTITY_FILE)))
    throw new ShrinkRefused(`${directory} is not the data directory of a node: it has no ${IDENTITY_FILE}.`);
  using lock = lockDirectory(directory);
  try {
    refuseHalfRecovered(directory);
    const identity = await loadAnyIdentity(directory);
    if (identity === undefined || "joining" in identity || !identity.formed) throw notCaughtUp(directory);
    const before = await measureSizes(directory);
    removeLeftovers(directory);
    const limits = { logBytesMax: OFFLINE_LIMIT.bytesMax, cacheBytes: OFFLINE_CACHE_BYTES };
    const store = await openStore({ directory, identity, lock, ...limits });
    const shrunk = await shrink(store, directory).finally(() => store.close());
    return { before, after: await measureSizes(directory), ...shrunk };
  } catch (error) {
    if (error instanceof EntryFailure)
      throw new ShrinkRefused(`${describeFailure(error.details)}. Run \`raftally doctor --data\`.`);
    if (error instanceof ShrinkRefused || error instanceof NoRoom) throw error;
    throw toStoreError(`shrink ${directory}`, error);
  }
}

async function shrink(
  store: ShrinkableStore,
  directory: string,
): Promise<Omit<ShrinkResult, "before" | "after">> {
  const { applied, base, entries, hardState, snapshot } = store.recovered;
  if (!canTakeSnapshot(store.recovered)) throw notCaughtUp(directory);
  await requireRoom(store, directory);
  // After a power failure, state.db may be behind the latest snapshot.
  const meta =
    snapshot !== undefined && snapshot.index > applied ? snapshot : (await store.takeSnapshot()).meta;
  // The restore verifies the snapshot's file, so it comes before the log is given up.
  const { totals } = await store.restore(meta);
  const committed = withKnownCommit(hardState, meta.index, meta);
  const write = { seq: 0, hardState: committed, append: [] };
  if (meta.index > base.index) await store.write({ ...write, compact: meta });
  // The node may have acknowledged the later entries. One append drops and repeats them, so a crash leaves the old or the new
  // copies. The log refuses to drop a committed entry.
  const keepsOldLog = committed.commit > meta.index;
  const later = {
    truncateFrom: index(meta.index + 1),
    append: entries.filter((entry) => entry.index > meta.index),
  };
  await store.dropHistory(meta.index, keepsOldLog ? write : { ...write, ...later });
  return { index: meta.index, counters: totals.counters, keepsOldLog };
}

/** The state of a node that has joined has no configuration until the node has applied one. */
function canTakeSnapshot({ applied, base, unloaded = base, entries }: Recovered): boolean {
  const hasChange = entries.some(({ kind, index }) => kind === "configuration" && index <= applied);
  return applied > 0 && (hasChange || !isNoConfiguration(unloaded.configuration));
}

function notCaughtUp(directory: string): ShrinkRefused {
  return new ShrinkRefused(
    `the node in ${directory} has not caught up with a cluster yet, so there is nothing to shrink.`,
  );
}

/** The new snapshot is written beside the old snapshot, and then the new state.db beside the old state.db. */
async function requireRoom(store: NodeStore, directory: string): Promise<void> {
  const space = await store.measureSpace(false);
  if (space === undefined) return;
  const { databaseBytes, snapshotBytes, pendingCheckpointBytes, freeBytes } = space;
  const copiesBytes = databaseBytes + Math.max(0, databaseBytes - snapshotBytes);
  const neededBytes = copiesBytes + pendingCheckpointBytes + SPARE_BYTES;
  if (freeBytes >= neededBytes) return;
  throw new ShrinkRefused(
    `shrinking ${directory} needs ${formatBytes(neededBytes)} of free disk space, and the disk has ${formatBytes(freeBytes)}. ` +
      "Enlarge the volume or remove other files from it, or replace the node with a new one.",
  );
}

async function measureSizes(directory: string): Promise<DirectorySizes> {
  let directoryBytes = 0;
  for (const folder of ["", LOG_FOLDER, SNAPSHOT_FOLDER].map((name) => join(directory, name))) {
    // The lock of a killed node of 2.0 leaves a journal behind.
    const names = (await realDisk.list(folder))?.filter((name) => !name.startsWith(LOCK_FILE)) ?? [];
    for (const name of names) directoryBytes += (await fileSize(join(folder, name))) ?? 0;
  }
  return { stateBytes: (await fileSize(join(directory, STATE_FILE))) ?? 0, directoryBytes };
}
