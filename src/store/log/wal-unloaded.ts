/**
 * Limits the memory that a long log takes when read. The reader checks every entry, but keeps the data of the
 * latest ones only. An entry without its data is unloaded (rule P15 in raft/DESIGN.md).
 */

import { InvariantViolation } from "../../base/index.ts";
import { type Entry, entryBytes, type Index, type SnapshotMeta } from "../../raft/index.ts";
import { CorruptionError } from "../errors.ts";
import { LOG_FOLDER } from "./wal-format.ts";

export interface LoadLimit {
  /** The latest entries keep their data, up to this total size. */
  readonly bytesMax: number;
}

/** The limit of the commands that work on the directory of a stopped node. */
export const OFFLINE_LIMIT: LoadLimit = { bytesMax: 0 };

/** Reads entries from the log's files, like `Wal.read`. */
export type LoadEntries = (from: Index, through: Index) => Promise<readonly Entry[]>;

/** The number of log entries applied at a time. It limits memory use, because applying may copy the payloads. */
export const CHUNK_ENTRIES = 1_000;
/** A small entry takes several times its size in memory, so the number of loaded entries is limited too. */
const LOADED_ENTRIES_MAX = 50_000;

const NO_DATA = new Uint8Array(0);

export function isUnloaded(entry: Entry): boolean {
  return entry.kind === "command" && entry.data === NO_DATA;
}

/**
 * Drops the data of the commands beyond the limit, in place. The first entry keeps its data: if its predecessor was in a
 * deleted segment, its chain hash has not been checked yet.
 */
export function unloadOldest(entries: Entry[], { bytesMax }: LoadLimit): void {
  let bytes = 0;
  for (let at = entries.length - 1; at > 0; at--) {
    const entry = entries[at] as Entry;
    if (isUnloaded(entry)) return;
    bytes += entryBytes(entry);
    const isExcess = bytes > bytesMax || entries.length - at > LOADED_ENTRIES_MAX;
    if (isExcess && entry.kind === "command") entries[at] = { ...entry, data: NO_DATA };
  }
}

/** Splits the entries after `base` into the position of the last unloaded one, and the entries that follow it. */
export function splitUnloaded(
  base: SnapshotMeta,
  entries: readonly Entry[],
): { readonly unloaded?: SnapshotMeta; readonly entries: readonly Entry[] } {
  const last = entries.findLast(isUnloaded);
  if (last === undefined) return { entries };
  const { index, term, chain } = last;
  const change = entries.findLast((entry) => entry.kind === "configuration" && entry.index < index);
  const { configuration, configurationIndex } =
    change?.kind === "configuration" ? { ...change, configurationIndex: change.index } : base;
  return {
    unloaded: { index, term, chain, configuration, configurationIndex },
    entries: entries.slice(index - base.index),
  };
}

/**
 * Yields consecutive entries with their data, in chunks. Only one segment is in memory at a time.
 * @throws {CorruptionError} if a segment has changed since the log was read.
 */
export async function* loadChunks(
  entries: readonly Entry[],
  load: LoadEntries,
): AsyncGenerator<readonly Entry[]> {
  for (let at = 0; at < entries.length; ) {
    const from = (entries[at] as Entry).index;
    const loaded = await load(from, (entries.at(-1) as Entry).index);
    at += loaded.length;
    if (loaded.length === 0 || loaded.at(-1)?.chain !== entries[at - 1]?.chain)
      throw new CorruptionError({ file: `${LOG_FOLDER}/`, found: `entry ${from} can no longer be read` });
    for (let start = 0; start < loaded.length; start += CHUNK_ENTRIES)
      yield loaded.slice(start, start + CHUNK_ENTRIES);
  }
}

/** Returns the data of an entry that may be unloaded. Throws like {@link loadChunks}. */
export async function loadData(entry: Entry, load: LoadEntries): Promise<Uint8Array> {
  for await (const [loaded] of loadChunks([entry], load)) if (loaded?.kind === "command") return loaded.data;
  throw new InvariantViolation("log: only an entry with commands has data");
}
