/** The calls to the state worker, and the format in which entries are sent to it. */

import type { CounterRow, Totals } from "../../counter/index.ts";
import type { Configuration, Entry, SnapshotMeta } from "../../raft/index.ts";
import type {
  PackedApplied,
  Query,
  QueryAnswers,
  ScanQuery,
  SnapshotManifest,
  StateDigest,
  StateSpace,
} from "../types.ts";

export interface StateWorkerOptions {
  readonly path: string;
  readonly clusterId: string;
  /** The configuration at index 0, used if state.db has to be created. */
  readonly initial: Configuration;
  /** The size of SQLite's WAL that triggers a checkpoint after a flush. */
  readonly walBytesMax: number;
  /** The memory for cached and unflushed rows; 128 MiB by default. */
  readonly cacheBytes?: number | undefined;
}

type CommandEntry = Extract<Entry, { kind: "command" }>;

/** An entry without its payload. The payloads are concatenated in `PackedEntries.bytes`, in entry order. */
type PackedEntry = Exclude<Entry, CommandEntry> | (Omit<CommandEntry, "data"> & { readonly length: number });

/** Entries with all payloads in one buffer, which is transferred to the worker instead of copied. */
interface PackedEntries {
  readonly entries: readonly PackedEntry[];
  readonly bytes: Uint8Array<ArrayBuffer>;
}

/** All rows that a scan reads, and the entry that was applied last when they were read. */
export interface ScanRows extends Pick<QueryAnswers, "index" | "term"> {
  readonly rows: readonly CounterRow[];
}

export interface StateCalls {
  /** Opens state.db, and returns the position of the last applied entry. This must be the first call. */
  readonly open: () => SnapshotMeta;
  readonly apply: (entries: PackedEntries, wantOutcomes: boolean, skip: number | undefined) => PackedApplied;
  readonly query: (queries: readonly Query[]) => QueryAnswers;
  readonly totals: () => Totals;
  readonly digests: () => readonly StateDigest[];
  /** Resolves when all earlier applies are flushed to state.db. */
  readonly flush: () => Promise<void>;
  /**
   * Returns the rows of a scan that reads only a few. For any other scan, resolves when all earlier applies are flushed.
   * That may take longer than `flush`, because scans cause at most two flushes a second.
   */
  readonly prepareScan: (query: ScanQuery) => ScanRows | Promise<undefined>;
  /** Checkpoints SQLite's WAL if it has grown too large. */
  readonly checkpoint: () => Promise<void>;
  readonly space: () => StateSpace;
  readonly emptyWal: () => Promise<void>;
  readonly restore: (file: string, manifest: SnapshotManifest) => PackedApplied;
  readonly close: () => void;
}

/**
 * Copies the payloads of `entries` into one buffer. A payload is often a view on a larger buffer, and sending such a
 * view to another thread would copy all of that buffer.
 */
export function packEntries(entries: readonly Entry[]): PackedEntries {
  let total = 0;
  for (const entry of entries) if (entry.kind === "command") total += entry.data.length;
  const bytes = new Uint8Array(total);
  let at = 0;
  const packed = entries.map((entry): PackedEntry => {
    if (entry.kind !== "command") return entry;
    const { data, ...head } = entry;
    bytes.set(data, at);
    at += data.length;
    return { ...head, length: data.length };
  });
  return { entries: packed, bytes };
}

/** The inverse of {@link packEntries}. The returned payloads share memory with `bytes`. */
export function unpackEntries({ entries, bytes }: PackedEntries): Entry[] {
  let at = 0;
  return entries.map((entry): Entry => {
    if (entry.kind !== "command") return entry;
    const { length, ...head } = entry;
    const data = bytes.subarray(at, at + length);
    at += length;
    return { ...head, data };
  });
}
