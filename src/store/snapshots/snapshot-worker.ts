/** The thread that copies state.db to a snapshot, or checks a snapshot. */

import { rmSync, statfsSync } from "node:fs";
import { constants, getPriority, setPriority } from "node:os";
import { dirname } from "node:path";
import { workerData } from "node:worker_threads";
import { syncNow } from "../disk.ts";
import { type Room, stateFailure } from "../errors.ts";
import { openToRead } from "../state/sqlite-schema.ts";
import type { SnapshotManifest } from "../types.ts";
import { answerCalls } from "../worker.ts";
import { findMismatch, inspect, readWhole } from "./snapshot-content.ts";

/** The thread works on one file, and `workerData` is its path. */
export interface SnapshotCalls {
  /** Copies state.db to the new, fsynced file `target`, and describes the copy; or says that too little room would be left. */
  readonly copy: (target: string, spareBytes: number) => SnapshotManifest | Room;
  /** How a snapshot differs from its manifest, as a clause; undefined if it does not. */
  readonly mismatch: (manifest: SnapshotManifest) => string | undefined;
  readonly close: () => void;
}

/** Copies the state within one read transaction, without its free pages, and describes the copy. */
function copy(source: string, target: string, spareBytes: number): SnapshotManifest | Room {
  rmSync(target, { force: true });
  const state = openToRead(source);
  try {
    // A copy that fills the disk would end the node: its log could not be written any more.
    const count = (pragma: string): number => Number(state.pragma(pragma, { simple: true }));
    const neededBytes = (count("page_count") - count("freelist_count")) * count("page_size");
    const { bavail, bsize } = statfsSync(dirname(target));
    const freeBytes = bavail * bsize;
    if (freeBytes < neededBytes + spareBytes) return { neededBytes: neededBytes + spareBytes, freeBytes };
    state.prepare("VACUUM INTO ?").run(target);
  } finally {
    state.close();
  }
  lowerPriority();
  syncNow(target);
  // Everything is read from the copy: entries have been applied to the state in the meantime.
  const { clusterId, position, totals } = inspect(target, source);
  const { bytes, sha256 } = readWhole(target);
  return { format: 1, clusterId, meta: position, bytes, sha256, digest: totals.digest };
}

/**
 * Lowers the priority of this thread, which holds nothing of the state any more. All nodes of a cluster take their
 * snapshots at about the same entry, and increments would wait for a core.
 */
function lowerPriority(): void {
  // On other systems only the whole process has a priority.
  if (process.platform !== "linux") return;
  const { PRIORITY_BELOW_NORMAL, PRIORITY_LOW } = constants.priority;
  try {
    // 0 is the thread that calls (setpriority(2), "C library/kernel differences"); the process may have a low one
    // already.
    setPriority(0, Math.min(getPriority(0) + PRIORITY_BELOW_NORMAL, PRIORITY_LOW));
  } catch {
    // A service manager may forbid it (systemd's @resources).
  }
}

const file = workerData as string;

answerCalls<SnapshotCalls>(
  () => ({
    copy: (target, spareBytes) => copy(file, target, spareBytes),
    mismatch: (manifest) => findMismatch(file, manifest),
    close: () => undefined,
  }),
  (name, error) => stateFailure(file, `${name === "copy" ? "copy" : "read"} ${file}`, error),
);
