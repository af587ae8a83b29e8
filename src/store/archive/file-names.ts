/**
 * The names of the files in a backup schedule's directory. Each kind sorts by age.
 *
 *     raftally-2027-01-05T14-00-00Z.backup
 *     raftally-2027-01-05T14-02-00.123Z.log.open                                  the log file that is being written
 *     raftally-2027-01-05T14-02-00.123Z-48211-9f3a1c2d4e5b6-1799157780123.log     the same file, finished
 *
 * A finished file's name adds the index, chain hash and time of its end. Listing the archive therefore reads only
 * headers, and a file that was cut between two frames is noticed.
 */

import type { LogEnd } from "./log-format.ts";

const BACKUP_NAME = /^raftally-(\d{4}-\d\d-\d\dT\d\d-\d\d-\d\dZ)\.backup$/;
const LOG_NAME =
  /^raftally-(\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}Z)(?:\.log\.open|-(\d{1,16})-([0-9a-f]{1,13})-(\d{1,16})\.log)$/;

export interface LogName {
  /** When the schedule created the file, by its own clock. */
  readonly createdAt: number;
  /** Undefined while the file is open. */
  readonly end: LogEnd | undefined;
}

function formatTime(time: number): string {
  return new Date(time).toISOString().replaceAll(":", "-");
}

function parseTime(text: string | undefined): number | undefined {
  const time = Date.parse(text?.replace(/T(\d\d)-(\d\d)-/, "T$1:$2:") ?? "");
  return Number.isNaN(time) ? undefined : time;
}

export function formatBackupName(time: number): string {
  return `raftally-${formatTime(time).slice(0, 19)}Z.backup`;
}

/** Returns the time in a backup's name, or undefined for any other name. */
export function parseBackupName(name: string): number | undefined {
  return parseTime(BACKUP_NAME.exec(name)?.[1]);
}

export function formatLogName({ createdAt, end }: LogName): string {
  const stem = `raftally-${formatTime(createdAt)}`;
  return end === undefined
    ? `${stem}.log.open`
    : `${stem}-${end.index}-${end.chain.toString(16)}-${end.time}.log`;
}

export function parseLogName(name: string): LogName | undefined {
  const [, created, index, chain, time] = LOG_NAME.exec(name) ?? [];
  const createdAt = parseTime(created);
  if (createdAt === undefined) return undefined;
  if (chain === undefined) return { createdAt, end: undefined };
  return { createdAt, end: { index: Number(index), chain: Number.parseInt(chain, 16), time: Number(time) } };
}
