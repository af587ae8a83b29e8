/** The calls to the state worker, and the format in which entries are sent to it. */

import { type Configuration, type Entry, index, type SnapshotMeta, term } from "../../raft/index.ts";
import type { CounterRow, Totals } from "../../state-machine/index.ts";
import type {
  PackedApplied,
  Query,
  QueryAnswers,
  ScanQuery,
  SnapshotManifest,
  StateDigest,
  StateLoad,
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
  /** The memory limit; that of the container or the machine by default. */
  readonly memoryBytes?: number | undefined;
  readonly load?: StateLoad;
}

type CommandEntry = Extract<Entry, { kind: "command" }>;

/** The numbers before each entry's payload: the index, the term, the chain hash, the CRC and the payload's length. */
const HEAD_BYTES = 5 * 8;

/** Entries in one buffer, which is cheaper to send to a thread than objects. Entries without a command are rare. */
type PackedEntries = readonly [commands: ArrayBuffer, ...others: Exclude<Entry, CommandEntry>[]];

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

export function packEntries(entries: readonly Entry[]): PackedEntries {
  let total = 0;
  for (const entry of entries) if (entry.kind === "command") total += HEAD_BYTES + entry.data.length;
  const buffer = new ArrayBuffer(total);
  const packed: [ArrayBuffer, ...Exclude<Entry, CommandEntry>[]] = [buffer];
  const bytes = new Uint8Array(buffer);
  const view = new DataView(buffer);
  let at = 0;
  for (const entry of entries) {
    if (entry.kind !== "command") {
      packed.push(entry);
      continue;
    }
    view.setFloat64(at, entry.index, true);
    view.setFloat64(at + 8, entry.term, true);
    view.setFloat64(at + 16, entry.chain, true);
    view.setFloat64(at + 24, entry.crc, true);
    view.setFloat64(at + 32, entry.data.length, true);
    bytes.set(entry.data, at + HEAD_BYTES);
    at += HEAD_BYTES + entry.data.length;
  }
  return packed;
}

/** The inverse of {@link packEntries}. The returned payloads share memory with `packed`. */
export function unpackEntries(packed: PackedEntries): Entry[] {
  const buffer = packed[0];
  const view = new DataView(buffer);
  const entries: Entry[] = [];
  for (let at = 0; at < buffer.byteLength;) {
    const data = new Uint8Array(buffer, at + HEAD_BYTES, view.getFloat64(at + 32, true));
    entries.push({
      kind: "command",
      data,
      crc: view.getFloat64(at + 24, true),
      index: index(view.getFloat64(at, true)),
      term: term(view.getFloat64(at + 8, true)),
      chain: view.getFloat64(at + 16, true),
    });
    at += HEAD_BYTES + data.length;
  }
  if (packed.length === 1) return entries;
  const [, ...others] = packed;
  return [...entries, ...others].sort((a, b) => a.index - b.index);
}
