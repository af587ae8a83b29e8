/** The calls to the worker of state.db, and how entries cross between the threads. */

import type { PackedOutcomes, Totals } from "../../counter/index.ts";
import type { Configuration, Entry, SnapshotMeta } from "../../raft/index.ts";
import type { Applied, Query, QueryAnswers, SnapshotManifest, StateDigest } from "../types.ts";

/** What the worker of state.db is told when it starts. */
export interface StateWorkerOptions {
  /** The path of state.db. */
  readonly path: string;
  readonly clusterId: string;
  /** The configuration at index 0, for a state that begins now. */
  readonly initial: Configuration;
  /** Bytes of SQLite's WAL beyond which a checkpoint is made between two applies. */
  readonly walBytesMax: number;
}

type CommandEntry = Extract<Entry, { kind: "command" }>;

/** An entry whose payload lies in the packed bytes, after those of the entries before it. */
type PackedEntry = Exclude<Entry, CommandEntry> | (Omit<CommandEntry, "data"> & { readonly length: number });

/** Entries with all payloads in one buffer, which is handed over instead of copied. */
interface PackedEntries {
  readonly entries: readonly PackedEntry[];
  readonly bytes: Uint8Array<ArrayBuffer>;
}

type PackedApplied = Omit<Applied, "outcomes"> & { readonly outcomes: PackedOutcomes };

/** What the worker of state.db does. */
export interface StateCalls {
  /** The first call. Returns how far the state has been applied. */
  readonly open: () => SnapshotMeta;
  readonly apply: (entries: PackedEntries, wantOutcomes: boolean, skip: number | undefined) => PackedApplied;
  readonly query: (queries: readonly Query[]) => QueryAnswers;
  readonly totals: () => Totals;
  readonly digests: () => readonly StateDigest[];
  /** Ends when all that was applied before is in the file. */
  readonly commit: () => Promise<void> | undefined;
  /** Makes a checkpoint if one is due. */
  readonly checkpoint: () => Promise<void>;
  readonly restore: (file: string, manifest: SnapshotManifest) => Applied;
  readonly close: () => void;
}

/** Copies the payloads of `entries` into one buffer. Views on larger buffers would cross with all of these. */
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

/** The entries that {@link packEntries} packed; their payloads are views on its bytes. */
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
