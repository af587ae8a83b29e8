/** Chooses the backup and the log entries that lead to a point in the past. */

import type { Entry } from "../../raft/index.ts";
import { decodePayload, MalformedBytes } from "../../state-machine/index.ts";
import { BackupError } from "../errors.ts";
import { type LogFile, readFrames, type StoredBackup, type Stretch } from "./listing.ts";
import { decodeEntries, type LogEnd } from "./log-format.ts";
import { backupOrigin, relate } from "./origin.ts";

/** The first cluster time (ms since 1970), or the first log index, that is not restored. */
export type Until = { readonly time: number } | { readonly index: number };

export interface Archive {
  readonly folder: string;
  readonly backups: readonly StoredBackup[];
  readonly stretches: readonly Stretch[];
}

export interface Point {
  readonly backup: StoredBackup;
  /** Undefined if no log continues the backup. */
  readonly stretch: Stretch | undefined;
  /** The last entry to apply. */
  readonly index: number;
  /** The point has every write that was acknowledged before this cluster time. Undefined if only its last entry has a time. */
  readonly time: number | undefined;
}

/** The backups from which the stretch can be replayed through `index`, oldest first. */
export function listBases({ backups }: Archive, { start }: Stretch, index: number): StoredBackup[] {
  return backups.filter(
    ({ manifest }) =>
      manifest.meta.index >= start.index &&
      manifest.meta.index <= index &&
      relate(backupOrigin(manifest), start) === "same",
  );
}

/**
 * @param until - by default, the latest state that the archive has.
 * @throws {BackupError} if the archive does not cover the point. An earlier point is never chosen instead.
 */
export function findPoint(archive: Archive, until: Until | undefined): Point {
  const point =
    until === undefined
      ? findLatest(archive)
      : "time" in until
        ? findBeforeTime(archive, until.time)
        : findBeforeIndex(archive, until.index);
  if (point === undefined) throw refuseUncovered(archive, until);
  return point;
}

function toPoint(archive: Archive, stretch: Stretch, index: number, time?: number): Point | undefined {
  const backup = listBases(archive, stretch, index).at(-1);
  return backup && { backup, stretch, index, time };
}

function findLatest(archive: Archive): Point | undefined {
  const backup = archive.backups.at(-1);
  const stretch = archive.stretches.at(-1);
  if (backup !== undefined && (stretch === undefined || isAfter(backup, stretch)))
    return { backup, stretch: undefined, index: backup.manifest.meta.index, time: undefined };
  return stretch && toPoint(archive, stretch, stretch.end.index, stretch.end.time || undefined);
}

/** The indexes of two clusters cannot be compared, so the times in the names of their files decide. */
function isAfter({ manifest, createdAt }: StoredBackup, { start, end, files }: Stretch): boolean {
  if (relate(backupOrigin(manifest), start) === "same") return manifest.meta.index > end.index;
  return files.every((file) => file.createdAt < createdAt);
}

/** A restored cluster uses the indexes after its restore again. The newest cluster that has the index is chosen. */
function findBeforeIndex(archive: Archive, index: number): Point | undefined {
  const last = index - 1;
  for (const stretch of archive.stretches.toReversed()) {
    const point = last <= stretch.end.index ? toPoint(archive, stretch, last) : undefined;
    if (point !== undefined) return point;
  }
  return undefined;
}

/** Searches from the end, because a clock that was ahead until a reset would stop a search from the start too early. */
function findBeforeTime(archive: Archive, time: number): Point | undefined {
  for (const stretch of archive.stretches.toReversed()) {
    // Nothing proves that no write came between the end of this stretch and `time`.
    if (stretch.end.time > 0 && stretch.end.time < time) return undefined;
    const index = findInFiles(stretch.files, time);
    if (index !== undefined)
      return stretch.end.time === 0 ? undefined : toPoint(archive, stretch, index, time);
  }
  return undefined;
}

/**
 * Returns the files or frames that may have an entry before `time`, last first, each with the time that was known at its start.
 * The others begin at `time` or later, and the clock did not go back within them.
 */
function selectCandidates<Part>(
  parts: readonly Part[],
  findEnd: (part: Part) => LogEnd,
  { start, time }: { readonly start: number; readonly time: number },
): { readonly part: Part; readonly start: number }[] {
  const candidates = [];
  let known = start;
  for (const part of parts) {
    const end = findEnd(part).time;
    if (known < time || end < known) candidates.push({ part, start: known });
    known = end || known;
  }
  return candidates.reverse();
}

/** Returns the last index that the log had reached before `time`. */
function findInFiles(files: readonly LogFile[], time: number): number | undefined {
  for (const { part: file, start } of selectCandidates(files, ({ end }) => end, { start: 0, time })) {
    const frames = readFrames(file).filter(({ index }) => index <= file.end.index);
    for (const { part: frame } of selectCandidates(frames, (end) => end, { start, time })) {
      if (frame.time > 0 && frame.time < time) return frame.index;
      const entry = decodeEntries(frame).findLast((one) => (readTime(one) ?? time) < time);
      if (entry !== undefined) return entry.index;
    }
  }
  return undefined;
}

/** The cluster time after the entry. Undefined if the entry has none. */
function readTime(entry: Entry): number | undefined {
  if (entry.kind !== "command") return undefined;
  try {
    const { time, resetTo } = decodePayload(entry.data);
    return resetTo ?? (time || undefined);
  } catch (cause) {
    if (!(cause instanceof MalformedBytes)) throw cause;
    const message = `log entry ${entry.index} needs a newer version of Raftally; use that version.`;
    throw new BackupError("newerFormat", message, cause);
  }
}

function formatTime(time: number): string {
  return new Date(time).toISOString();
}

function refuseUncovered(archive: Archive, until: Until | undefined): BackupError {
  const { folder, backups, stretches } = archive;
  if (backups.length === 0)
    return new BackupError("foreign", `${folder} has no usable backup of raftally backup --every.`);
  const problem =
    until === undefined
      ? `${folder} has no backup after the last gap in its log, so it cannot restore its latest writes.`
      : `${folder} does not cover ${"time" in until ? formatTime(until.time) : `index ${until.index}`}.`;
  const ranges = stretches.flatMap((stretch) => describeRange(archive, stretch) ?? []);
  const advice =
    ranges.length === 0
      ? "No log continues its backups, so specify one backup file instead."
      : `--until can be within:\n${ranges.join("\n")}`;
  return new BackupError("uncovered", `${problem} ${advice}`);
}

/** Both ends of the range are valid values of `--until`. */
function describeRange(archive: Archive, stretch: Stretch): string | undefined {
  const { start, end, files } = stretch;
  const first = listBases(archive, stretch, end.index)[0]?.manifest.meta.index;
  if (first === undefined) return undefined;
  const from = findFirstTime(files, first);
  const times =
    from === undefined || from >= end.time ? "" : `${formatTime(from + 1)} to ${formatTime(end.time)}, or `;
  return `  cluster ${start.clusterId}: ${times}index ${first + 1} to ${end.index + 1}`;
}

/** The first time at which the log is known to have reached `index`. */
function findFirstTime(files: readonly LogFile[], index: number): number | undefined {
  const file = files.find(({ end }) => end.index >= index && end.time > 0);
  if (file === undefined) return undefined;
  const frames = readFrames(file, file.start.index);
  return (frames.find((frame) => frame.index >= index && frame.time > 0) ?? file.end).time;
}
