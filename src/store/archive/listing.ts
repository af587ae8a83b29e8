/** Lists the backups and the log in a schedule's directory. The schedule may be running meanwhile. */

import { closeSync, openSync, readdirSync, readFileSync, readSync } from "node:fs";
import { dirname, join } from "node:path";
import { BackupError } from "../errors.ts";
import { inspectBackup } from "../snapshots/backup-read.ts";
import type { BackupManifest } from "../types.ts";
import { type LogName, parseBackupName, parseLogName } from "./file-names.ts";
import { advanceEnd, decodeLog, type Frame, type LogEnd, type LogStart } from "./log-format.ts";
import { backupOrigin, relate } from "./origin.ts";

/** This is enough for the header of a cluster with a hundred past and present members. */
const HEADER_READ_BYTES = 4_096;

export interface StoredBackup {
  readonly path: string;
  /** The time in the file's name: when the schedule began the backup, by its own clock. */
  readonly createdAt: number;
  readonly manifest: BackupManifest;
}

export interface NamedLog extends LogName {
  readonly path: string;
}

export interface LogFile extends NamedLog {
  readonly start: LogStart;
  readonly end: LogEnd;
}

/** Log files that continue each other without a gap, oldest first. */
export interface Stretch {
  readonly start: LogStart;
  readonly end: LogEnd;
  readonly files: readonly LogFile[];
}

/** Oldest first. Omits a backup whose header is unreadable. */
export async function listStoredBackups(folder: string): Promise<StoredBackup[]> {
  const backups: StoredBackup[] = [];
  for (const name of readdirSync(folder).sort()) {
    const createdAt = parseBackupName(name);
    if (createdAt === undefined) continue;
    const path = join(folder, name);
    const manifest = await inspectBackup(path).catch(() => undefined);
    if (manifest !== undefined) backups.push({ path, createdAt, manifest });
  }
  return backups;
}

/** Oldest first. If a copy of the directory has a file under both its names, only the finished one is listed. */
export function listLogNames(folder: string): NamedLog[] {
  const files = new Map<number, NamedLog>();
  for (const name of readdirSync(folder).sort()) {
    const parsed = parseLogName(name);
    // The finished name sorts before the open one.
    if (parsed !== undefined && !files.has(parsed.createdAt))
      files.set(parsed.createdAt, { ...parsed, path: join(folder, name) });
  }
  return [...files.values()];
}

function readHead(path: string): Buffer {
  const descriptor = openSync(path, "r");
  try {
    const bytes = Buffer.allocUnsafe(HEADER_READ_BYTES);
    return bytes.subarray(0, readSync(descriptor, bytes));
  } finally {
    closeSync(descriptor);
  }
}

/** Reads a file that the schedule may have finished, or deleted, since it was listed. It is empty if it is gone. */
function readListed({ path, createdAt }: NamedLog, read: (path: string) => Buffer = readFileSync): Buffer {
  try {
    return read(path);
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== "ENOENT")
      throw new BackupError("unreadable", `${path} cannot be read (${(cause as Error).message}).`, cause);
    const renamed = listLogNames(dirname(path)).find((file) => file.createdAt === createdAt);
    return renamed === undefined || renamed.path === path ? Buffer.alloc(0) : readListed(renamed, read);
  }
}

/** Returns undefined if the file's header is damaged. @throws {BackupError} if it is unreadable, or has a newer format. */
export function inspectLog(file: NamedLog): LogFile | undefined {
  const head = file.end === undefined ? undefined : decodeLog(readListed(file, readHead), file.path);
  const content = head ?? decodeLog(readListed(file), file.path);
  return content && { ...file, start: content.start, end: file.end ?? content.end };
}

export function continuesStretch({ start, end }: Pick<Stretch, "start" | "end">, next: LogStart): boolean {
  return (
    end.index === next.index &&
    end.chain === next.chain &&
    start.skipped === next.skipped &&
    relate(start, next) === "same"
  );
}

/** Oldest first. A file with a damaged header is omitted, and so leaves a gap. Throws like {@link inspectLog}. */
export function listStretches(folder: string): Stretch[] {
  const stretches: { start: LogStart; end: LogEnd; files: LogFile[] }[] = [];
  for (const file of listLogNames(folder).flatMap((name) => inspectLog(name) ?? [])) {
    const last = stretches.at(-1);
    if (last !== undefined && continuesStretch(last, file.start)) {
      last.files.push(file);
      last.end = advanceEnd(last.end, file.end);
    } else stretches.push({ start: file.start, end: file.end, files: [file] });
  }
  return stretches;
}

/**
 * Returns a file's frames. If the file was open when it was listed, they may go beyond `file.end`.
 * @param through - the last index that the caller needs. If it is given, damage after that index is no error.
 * @throws {BackupError} if they do not reach `file.end`.
 */
export function readFrames(file: LogFile, through: number = Number.POSITIVE_INFINITY): readonly Frame[] {
  const { frames = [] } = decodeLog(readListed(file), file.path) ?? {};
  const { index, chain, time } = file.end;
  const hasPosition = [file.start, ...frames].some((at) => at.index === index && at.chain === chain);
  if (hasPosition && (time === 0 || frames.some((frame) => frame.time === time))) return frames;
  const intact = frames.at(-1)?.index ?? file.start.index;
  if (intact >= through) return frames;
  throw new BackupError("damaged", `${file.path} is damaged, cut or deleted after log index ${intact}.`);
}

/**
 * Returns the last cluster time at which the log had not gone beyond the backup, which thus has every write that was acknowledged
 * before it. Returns 0 if the directory has no such log. Throws like {@link inspectLog}.
 */
export function findBackupTime(folder: string, backup: BackupManifest): number {
  const { index } = backup.meta;
  for (const name of listLogNames(folder).toReversed()) {
    const start = inspectLog(name)?.start;
    if (start === undefined || start.index > index || relate(start, backupOrigin(backup)) !== "same")
      continue;
    const { frames = [] } = decodeLog(readListed(name), name.path) ?? {};
    const frame = frames.findLast((one) => one.index <= index && one.time > 0);
    if (frame !== undefined) return frame.time;
  }
  return 0;
}
