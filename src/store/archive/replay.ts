/** Applies archived log entries to an unpacked backup, and checks the result against the digests that the nodes reported. */

import { totalmem } from "node:os";
import { AMPLE_MEMORY_BYTES, NEWEST_VERSION } from "../../base/index.ts";
import { chainHash, type Entry, NO_CONFIGURATION, versionOf } from "../../raft/index.ts";
import { withStateDatabase } from "../directory/new-cluster.ts";
import { OFFLINE_CACHE_BYTES } from "../directory/replay.ts";
import { describeFailure, EntryFailure } from "../entry-failure.ts";
import { BackupError } from "../errors.ts";
import { extractBackup, inspectBackup } from "../snapshots/backup-read.ts";
import { readMeta } from "../state/sqlite-schema.ts";
import { StateStore } from "../state/state-store.ts";
import type { BackupManifest } from "../types.ts";
import { listStoredBackups, listStretches, readFrames } from "./listing.ts";
import { decodeEntries, type Frame } from "./log-format.ts";
import { backupOrigin, relate } from "./origin.ts";
import { listBases, type Point } from "./point.ts";

/** @param done - the number of log entries that are replayed so far, out of `total`. */
export type ReplayProgress = (done: number, total: number) => void;

/** Yields the frames from the point's backup to the point, each with only the entries between them. */
function* readEntries({
  backup,
  stretch,
  index: last,
  time,
}: Point): Generator<[Frame, Entry[]], void, void> {
  const first = backup.manifest.meta.index + 1;
  for (const file of stretch?.files ?? []) {
    if (file.end.index < first || file.start.index >= last) continue;
    // A point at the log's end relies on the time of the last frame too, even if that frame has no entries.
    for (const frame of readFrames(file, time === undefined ? last : undefined)) {
      if (frame.index < first || frame.after.index >= last) continue;
      const entries = decodeEntries(frame).filter(({ index }) => index >= first && index <= last);
      if (entries.length > 0) yield [frame, entries];
    }
  }
}

function refuseEntry({ backup }: Point, entry: Entry): void {
  const { path, manifest } = backup;
  if (entry.index === manifest.meta.index + 1 && entry.chain !== chainHash(manifest.meta.chain, entry, entry))
    throw new BackupError(
      "damaged",
      `the archived log does not continue ${path}; specify that file instead.`,
    );
  if (entry.kind !== "configuration" || versionOf(entry.configuration) <= NEWEST_VERSION) return;
  throw new BackupError(
    "newerFormat",
    `the cluster was upgraded at log index ${entry.index}; use its version of Raftally, or --until ${entry.index}.`,
  );
}

async function applyEntries(state: StateStore, point: Point, onProgress?: ReplayProgress): Promise<void> {
  const base = point.backup.manifest.meta.index;
  const apply = async (frame: Frame, entries: readonly Entry[]): Promise<void> => {
    const { index, totals } = await state.apply(entries, false);
    if (index === frame.index && frame.digest !== 0 && totals.digest !== frame.digest)
      throw new BackupError(
        "damaged",
        `the replayed state differs from the cluster's at log index ${index}.`,
      );
    onProgress?.(index - base, point.index - base);
  };
  // The next frame is decoded and queued while the state machine's thread applies the previous one.
  let previous: Promise<void> = Promise.resolve();
  for (const [frame, entries] of readEntries(point)) {
    for (const entry of entries) refuseEntry(point, entry);
    const next = apply(frame, entries);
    next.catch(() => undefined);
    await previous;
    previous = next;
  }
  await previous;
}

/**
 * @param target - the state.db of the point's backup.
 * @returns the backup's manifest, with the position and the totals of the point.
 * @throws {BackupError} (rejects) if the log is damaged, has a newer format, or leads to another state than it did on the nodes.
 */
export async function replayLog(
  point: Point,
  target: string,
  onProgress?: ReplayProgress,
): Promise<BackupManifest> {
  const { manifest } = point.backup;
  if (point.index === manifest.meta.index) return manifest;
  const memoryBytes = Math.min(process.constrainedMemory() || Number.POSITIVE_INFINITY, totalmem());
  const state = await StateStore.open({
    path: target,
    clusterId: manifest.clusterId,
    initial: NO_CONFIGURATION,
    memoryBytes,
    cacheBytes: memoryBytes < AMPLE_MEMORY_BYTES ? OFFLINE_CACHE_BYTES : undefined,
  });
  try {
    await applyEntries(state, point, onProgress);
    await state.flush();
  } catch (error) {
    await state.close().catch(() => undefined);
    if (!(error instanceof EntryFailure)) throw error;
    const { details } = error;
    throw new BackupError(
      details.isUnreadable ? "newerFormat" : "damaged",
      `log ${describeFailure(details)}; use a newer version of Raftally, or --until ${details.first}.`,
      error,
    );
  }
  await state.close();
  const { position, totals } = withStateDatabase(target, readMeta);
  const { digest, counters, revision } = totals;
  return { ...manifest, meta: position, digest, counters, revision };
}

/**
 * Verifies that the previous backup in a schedule's directory and the log after it lead to the backup `file`.
 * @param target - a scratch file to create, which the caller removes.
 * @param signal - ends the replay, which then rejects with its reason.
 * @returns `uncovered` if there is no earlier backup, or the log between the two has a gap.
 * @throws {BackupError} (rejects) if the replay fails, or ends in another state.
 */
export async function replayToBackup(
  folder: string,
  file: string,
  target: string,
  signal?: AbortSignal,
): Promise<"equal" | "uncovered"> {
  const wanted = await inspectBackup(file);
  const { index, chain } = wanted.meta;
  const backups = (await listStoredBackups(folder)).filter(({ path }) => path !== file);
  const stretches = listStretches(folder);
  const stretch = stretches.findLast(
    ({ start, end }) =>
      start.index <= index && index <= end.index && relate(start, backupOrigin(wanted)) === "same",
  );
  const backup = stretch && listBases({ folder, backups, stretches }, stretch, index).at(-1);
  if (backup === undefined) return "uncovered";
  await extractBackup(backup.path, target);
  const { digest, meta } = await replayLog({ backup, stretch, index, time: undefined }, target, () =>
    signal?.throwIfAborted(),
  );
  if (digest === wanted.digest && meta.chain === chain) return "equal";
  throw new BackupError(
    "damaged",
    `${backup.path} and the log after it do not lead to the state of ${file}.`,
  );
}
