/** The thread that copies state.db to a snapshot, or checks a snapshot. */

import { rmSync, statfsSync } from "node:fs";
import { constants, getPriority, setPriority } from "node:os";
import { dirname } from "node:path";
import { workerData } from "node:worker_threads";
import { diskBytes, syncNow } from "../disk.ts";
import { type Room, stateFailure } from "../errors.ts";
import { openToRead } from "../state/sqlite-schema.ts";
import type { SnapshotManifest } from "../types.ts";
import { serveCalls } from "../worker.ts";
import { findMismatch, inspect, readWhole } from "./snapshot-content.ts";

/** The calls that the snapshot thread serves. The thread works on a single file, whose path is in `workerData`. */
export interface SnapshotCalls {
  /**
   * Copies state.db to the new, fsynced file `target` and returns the copy's manifest. If the disk is too full, returns
   * the needed and the free space instead.
   */
  readonly copy: (target: string, spareBytes: number | undefined) => SnapshotManifest | Room;
  /** Describes how the snapshot file differs from `manifest`. Returns undefined if the two match. */
  readonly mismatch: (manifest: SnapshotManifest) => string | undefined;
  readonly close: () => void;
}

/**
 * The disk space that must stay free while state.db is copied, so that the log and state.db can still grow. A small state
 * is copied quickly, so it needs only its own size on top of the minimum.
 */
const SPARE_BYTES = { min: 2 * 2 ** 20, max: 16 * 2 ** 20 } as const;

/** Copies the state in one read transaction, without its free pages, and returns the copy's manifest. */
function copy(source: string, target: string, givenSpareBytes: number | undefined): SnapshotManifest | Room {
  rmSync(target, { force: true });
  const state = openToRead(source);
  try {
    // Check the free space first. A copy that filled the disk would make log writes fail and stop
    // the node.
    const count = (pragma: string): number => Number(state.pragma(pragma, { simple: true }));
    const neededBytes = (count("page_count") - count("freelist_count")) * count("page_size");
    const spareBytes = givenSpareBytes ?? Math.min(SPARE_BYTES.min + neededBytes, SPARE_BYTES.max);
    const { freeBytes } = diskBytes(statfsSync(dirname(target)));
    if (freeBytes < neededBytes + spareBytes) return { neededBytes: neededBytes + spareBytes, freeBytes };
    state.prepare("VACUUM INTO ?").run(target);
  } finally {
    state.close();
  }
  lowerPriority();
  // VACUUM INTO covers this sync, unless SQLite's `synchronous` is OFF.
  syncNow(target);
  // Read the manifest's fields from the copy, because the live state has moved on in the meantime.
  const { clusterId, position, totals } = inspect(target, source);
  const { bytes, sha256 } = readWhole(target);
  return { format: 1, clusterId, meta: position, bytes, sha256, digest: totals.digest };
}

/**
 * Lowers this thread's CPU priority, so that taking a snapshot does not delay client requests. This matters because all
 * nodes of a cluster take their snapshots at about the same time. Call this only after releasing all locks on state.db.
 */
function lowerPriority(): void {
  // Only Linux has per-thread priorities.
  if (process.platform !== "linux") return;
  const { PRIORITY_BELOW_NORMAL, PRIORITY_LOW } = constants.priority;
  try {
    // Pid 0 means the calling thread (setpriority(2), "C library/kernel differences"). Add to the current nice value
    // instead of setting a fixed one, because the process may already have a low priority.
    setPriority(0, Math.min(getPriority(0) + PRIORITY_BELOW_NORMAL, PRIORITY_LOW));
  } catch {
    // Ignore the error: a service manager may forbid setpriority (systemd's @resources filter).
  }
}

const file = workerData as string;

serveCalls<SnapshotCalls>(
  () => ({
    copy: (target, spareBytes) => copy(file, target, spareBytes),
    mismatch: (manifest) => findMismatch(file, manifest),
    close: () => undefined,
  }),
  (name, error) => stateFailure(file, `${name === "copy" ? "copy" : "read"} ${file}`, error),
);
