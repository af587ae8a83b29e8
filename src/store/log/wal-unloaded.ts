/**
 * Limits the memory that a long log takes at a start. The reader checks every entry, but keeps the data of the
 * latest ones only. An entry without its data is unloaded (rule P15 in raft/DESIGN.md).
 */

import { type Entry, entryBytes, type SnapshotMeta } from "../../raft/index.ts";

export interface LoadLimit {
  /** The latest entries keep their data, up to this total size. */
  readonly bytesMax: number;
  /** The entries after this index keep their data, whatever their size. */
  readonly applied?: number;
}

const NO_DATA = new Uint8Array(0);

export function isUnloaded(entry: Entry): boolean {
  return entry.kind === "command" && entry.data === NO_DATA;
}

/**
 * Drops the data of the commands beyond the limit, in place. The first entry keeps its data: if its predecessor was in a
 * deleted segment, its chain hash has not been checked yet.
 */
export function unloadOldest(
  entries: Entry[],
  { bytesMax, applied = Number.POSITIVE_INFINITY }: LoadLimit,
): void {
  let bytes = 0;
  for (let at = entries.length - 1; at > 0; at--) {
    const entry = entries[at] as Entry;
    if (isUnloaded(entry)) return;
    bytes += entryBytes(entry);
    if (bytes > bytesMax && entry.index <= applied && entry.kind === "command")
      entries[at] = { ...entry, data: NO_DATA };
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
