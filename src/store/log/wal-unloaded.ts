/**
 * Limits the memory that a long log takes when read. The reader keeps only the latest entries. The earlier ones are
 * unloaded (rule P15 in raft/DESIGN.md), and are read again by segment when they are needed.
 */

import { type Entry, entryBytes, type Index, index, type SnapshotMeta } from "../../raft/index.ts";
import { CorruptionError } from "../errors.ts";
import { LOG_FOLDER } from "./wal-format.ts";

export interface LoadLimit {
  /** The latest entries stay in memory up to this total size. Uncommitted entries stay whatever their size. */
  readonly bytesMax: number;
  /** Only this many of the latest segments are read; all by default. */
  readonly segmentsMax?: number;
}

/** The limit of the commands that work on the directory of a stopped node. */
export const OFFLINE_LIMIT: LoadLimit = { bytesMax: 0 };

/** Reads entries from the log's files, like `Wal.read`. */
export type LoadEntries = (from: Index, through: Index) => Promise<readonly Entry[]>;

export interface LoadedEntries {
  /** The last unloaded entry, which is committed. Undefined if `entries` begins after the log's base. */
  readonly unloaded?: SnapshotMeta | undefined;
  readonly entries: readonly Entry[];
}

export interface LoadableLog extends LoadedEntries {
  readonly base: SnapshotMeta;
  readonly load: LoadEntries;
}

/** The number of log entries applied at a time. It limits memory use, because applying may copy the payloads. */
export const CHUNK_ENTRIES = 1_000;
/** A small entry takes several times its size in memory, so the number of loaded entries is limited too. */
const LOADED_ENTRIES_MAX = 50_000;

/** Returns the index of the last committed entry beyond the limit, or 0 if all entries fit. */
export function findExcess(entries: readonly Entry[], commit: Index, { bytesMax }: LoadLimit): number {
  let bytes = 0;
  const excess = entries.findLast((entry, at) => {
    bytes += entryBytes(entry);
    return bytes > bytesMax || entries.length - at > LOADED_ENTRIES_MAX;
  });
  return Math.min(excess?.index ?? 0, commit);
}

/** Drops the entries up to index `through`. */
export function unloadThrough(base: SnapshotMeta, log: LoadedEntries, through: number): LoadedEntries {
  const dropped = log.entries.filter((entry) => entry.index <= through);
  if (dropped.length === 0) return log;
  return {
    unloaded: positionAfter(log.unloaded ?? base, dropped),
    entries: log.entries.slice(dropped.length),
  };
}

/** Returns the position of the last of `entries`, which follow `start`. */
export function positionAfter(start: SnapshotMeta, entries: readonly Entry[]): SnapshotMeta {
  const { index, term, chain } = entries.at(-1) ?? start;
  const change = entries.findLast((entry) => entry.kind === "configuration");
  const { configuration, configurationIndex } =
    change === undefined ? start : { ...change, configurationIndex: change.index };
  return { index, term, chain, configuration, configurationIndex };
}

/** Takes the configuration from `other` if that is later, because its entry may be in a segment that was not read. */
export function withLaterConfiguration(position: SnapshotMeta, other: SnapshotMeta): SnapshotMeta {
  const { configuration, configurationIndex } = other;
  return configurationIndex > position.configurationIndex
    ? { ...position, configuration, configurationIndex }
    : position;
}

/**
 * Yields the entries after index `after` in chunks, up to `through` or the end of the log. Only one segment is in memory
 * at a time.
 * @throws {CorruptionError} if a segment has changed since the log was read.
 */
export async function* loadChunks(
  { base, unloaded = base, entries, load }: LoadableLog,
  after: number,
  through: number = Number.POSITIVE_INFINITY,
): AsyncGenerator<readonly Entry[]> {
  const last = Math.min(through, unloaded.index + entries.length);
  for (let at = after; at < last;) {
    const loaded =
      at < unloaded.index
        ? await load(index(at + 1), index(Math.min(last, unloaded.index)))
        : entries.slice(at - unloaded.index, last - unloaded.index);
    if (loaded.length === 0)
      throw new CorruptionError({ file: `${LOG_FOLDER}/`, found: `entry ${at + 1} can no longer be read` });
    at += loaded.length;
    for (let start = 0; start < loaded.length; start += CHUNK_ENTRIES)
      yield loaded.slice(start, start + CHUNK_ENTRIES);
  }
}

/** Returns undefined if the index is outside the log. Throws like {@link loadChunks}. */
export async function loadEntry(log: LoadableLog, at: number): Promise<Entry | undefined> {
  if (at > log.base.index) for await (const [entry] of loadChunks(log, at - 1, at)) return entry;
  return undefined;
}
