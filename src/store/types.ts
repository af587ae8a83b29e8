/** The interface between the node and its store. `openStore` returns a `NodeStore`. */

import type { CounterRow, ItemOutcome, Totals } from "../counter/index.ts";
import type {
  Entry,
  HardState,
  Index,
  LogRetention,
  LogWrite,
  NodeId,
  RemovedMember,
  SnapshotMeta,
  Term,
} from "../raft/index.ts";

/** A cluster member, as recorded in this node's identity.json. */
export interface KnownMember {
  readonly id: NodeId;
  readonly peer: string;
  readonly api: string;
  /** Recorded at the first contact with the member and never changed. Undefined until then. */
  readonly incarnation: string | undefined;
}

/**
 * The contents of `identity.json`, which names the node that owns a data directory. Unknown fields
 * survive a rewrite.
 */
export interface Identity {
  /**
   * Rises with the cluster version (format 1 for version 2, and so on), so that a release that is
   * too old refuses the directory.
   */
  readonly format: 1 | 2 | 3;
  readonly clusterId: string;
  readonly id: NodeId;
  /** 32 random hex digits, generated when the directory was initialised. */
  readonly incarnation: string;
  /**
   * Whether the log has been created. That happens once all initial members have made contact, or
   * once this node has joined a cluster.
   */
  readonly formed: boolean;
  /** Set if the node joined an existing cluster. Its log then started without a configuration. */
  readonly joined?: true;
  /**
   * The initial members, or the members at the time this node joined, sorted by id and including
   * this node. Once the cluster has formed, the configuration in the log takes precedence.
   */
  readonly members: readonly KnownMember[];
}

/** `identity.json` of a node that has asked to join a cluster and is not one of its members yet. */
export interface JoiningIdentity {
  readonly format: 1;
  readonly joining: true;
  readonly id: NodeId;
  /** 32 random hex digits, generated when the directory was initialised. */
  readonly incarnation: string;
}

/**
 * The contents of the log, the snapshots and state.db at startup, after they were cross-checked.
 */
export interface Recovered {
  readonly hardState: HardState;
  readonly base: SnapshotMeta;
  readonly snapshot: SnapshotMeta | undefined;
  readonly entries: readonly Entry[];
  readonly applied: Index;
  /** Bytes truncated from a torn tail of the log; usually 0. */
  readonly tornBytes: number;
}

/** A query to the state machine, answered from the state at one index. */
export type Query =
  | {
      readonly kind: "get";
      readonly key: string;
      /**
       * Selects the counter of the current period (`perOf`). The node resolves this to a key, so
       * the state machine never sees it.
       */
      readonly per?: string;
    }
  /** Reads several counters at once. */
  | { readonly kind: "getMany"; readonly keys: readonly string[] }
  /**
   * Lists the counters whose key starts with `prefix` and sorts after `after`, in UTF-8 byte order.
   */
  | {
      readonly kind: "list";
      readonly prefix: string;
      readonly after: string | undefined;
      readonly limit: number;
    }
  | ScanQuery
  /**
   * The latest change of every counter that was changed after revision `after`, deletions included, in order of
   * revision: at most `limit`.
   */
  | { readonly kind: "changes"; readonly after: number; readonly limit: number }
  /** Reads all cluster settings. `NodeStatus.settingsChanged` shows whether they have changed. */
  | { readonly kind: "settings" };

/**
 * A query that may have to read every counter. It runs in a separate thread, so that it blocks
 * neither applies nor other reads. It sees one consistent state, which includes at least every
 * apply requested before it.
 */
export type ScanQuery =
  | {
      readonly kind: "scan";
      readonly prefix: string;
      /**
       * A glob that must match the whole key (see glob.ts): `*`, `?` and `[a-z]`. Undefined matches
       * every key.
       */
      readonly match: string | undefined;
      readonly order: ScanOrder;
      /** Pagination cursor: only counters that sort after it in `order` are returned. */
      readonly after: { readonly key: string; readonly value: bigint } | undefined;
      readonly limit: number;
      /**
       * Applies `limit` to the number of counters examined under `prefix` instead of the number of
       * matches, like COUNT in a Redis SCAN. Requires key order.
       */
      readonly limitsExamined?: true;
    }
  /**
   * Sums and counts the counters under `prefix`, grouped by the next `depth` colon-separated key
   * segments. Depth 0 returns only the total.
   */
  | { readonly kind: "sum"; readonly prefix: string; readonly depth: number; readonly limit: number }
  /**
   * Selects the counters whose key is in `keys` or matches one of `globs`, in key order and without
   * duplicates.
   */
  | {
      readonly kind: "select";
      readonly keys: readonly string[];
      readonly globs: readonly string[];
      readonly limit: number;
    };

/** Sort by key (UTF-8 bytes), by ascending value or by descending value. Ties are sorted by key. */
type ScanOrder = "key" | "value" | "-value";

export type QueryAnswer =
  | {
      readonly kind: "get";
      readonly row: CounterRow | undefined;
      /** The resolved key, if the query selected the counter by period. */
      readonly key?: string;
    }
  /** The value and revision of each key. The value is undefined if the counter does not exist. */
  | {
      readonly kind: "getMany";
      readonly values: readonly (bigint | undefined)[];
      readonly revisions: readonly number[];
      /**
       * The expiry time of each counter, in ms since 1970. Absent if none of the counters expires.
       */
      readonly ends?: readonly (number | undefined)[];
    }
  /** `more` is true if there are further counters after the last row. */
  | { readonly kind: "list"; readonly rows: readonly CounterRow[]; readonly more: boolean }
  /**
   * `last` is the key after which to continue. It is set if the query has `limitsExamined` and
   * `more` is true.
   */
  | {
      readonly kind: "scan";
      readonly rows: readonly CounterRow[];
      readonly more: boolean;
      readonly last?: string;
    }
  | {
      readonly kind: "sum";
      readonly total: GroupSum;
      /**
       * Sorted by prefix; empty at depth 0. A counter whose key has no further segment forms its
       * own group.
       */
      readonly groups: readonly GroupSum[];
      /** Whether there were more groups than `limit`. */
      readonly more: boolean;
    }
  | { readonly kind: "select"; readonly rows: readonly CounterRow[]; readonly more: boolean }
  | {
      readonly kind: "changes";
      readonly changes: readonly CounterChange[];
      /**
       * `changes` is complete up to this revision. It is lower than `revision` if `limit` was
       * reached.
       */
      readonly upTo: number;
      /** The revision of the state at the time of the query. */
      readonly revision: number;
      /**
       * The history goes back to this revision. If `after` is lower, some changes may be lost, so
       * none are returned.
       */
      readonly since: number;
    }
  /** The settings are sorted by name. */
  | { readonly kind: "settings"; readonly settings: ReadonlyMap<string, string> }
  /**
   * The query timed out. If `busy` is set, it never ran because too many others were queued, and
   * can be retried shortly.
   */
  | { readonly kind: "tooMuch"; readonly detail: string; readonly busy?: true };

/** The total of a group of counters. The sum is exact and may exceed the 64-bit range. */
export interface GroupSum {
  /** The expiry time in ms since 1970. Set only if the group is a single counter, not a prefix. */
  readonly ends?: number;
  /** Ends with `:` unless it is the key of one counter. */
  readonly prefix: string;
  readonly sum: bigint;
  readonly counters: number;
}

/** The state of a counter after its latest change. */
export interface CounterChange {
  readonly key: string;
  /** 0 if the counter was deleted. */
  readonly value: bigint;
  readonly revision: number;
  readonly deleted: boolean;
  /** Set if the counter was deleted because it expired. */
  readonly expired?: true;
}

export interface QueryAnswers {
  /** One result per query, in the same order. */
  readonly answers: readonly QueryAnswer[];
  /** The entry that was applied last when the queries ran. */
  readonly index: Index;
  readonly term: Term;
}

export interface StateDigest {
  readonly index: Index;
  readonly digest: number;
}

export interface Applied {
  readonly index: Index;
  /**
   * The outcomes of the items of each `command` entry, in order. Empty unless `wantOutcomes` was
   * set.
   */
  readonly outcomes: readonly (readonly ItemOutcome[])[];
  /** The state digests at every multiple of 1,024 among the applied indexes. */
  readonly digests: readonly StateDigest[];
  readonly totals: Totals;
}

/** Describes a snapshot file and its contents. */
export interface SnapshotManifest {
  readonly format: 1;
  readonly clusterId: string;
  readonly meta: SnapshotMeta;
  readonly bytes: number;
  /** 64 hex digits. */
  readonly sha256: string;
  /** The digest of the state in the snapshot. */
  readonly digest: number;
}

/** A complete, durable snapshot of this data directory. */
export interface LocalSnapshot {
  readonly manifest: SnapshotManifest;
  /**
   * Whether this node took it from its own state or received it. A snapshot ahead of the log is harmless if it was
   * received (its installation was not recorded yet), and proves that the log was shortened if it was taken.
   */
  readonly origin: "taken" | "received";
}

/** A snapshot that is being received. The transfer can be interrupted and resumed. */
export interface IncomingSnapshot {
  /** The number of bytes received so far, which is the offset at which to resume. */
  readonly offset: number;
  write(chunk: Uint8Array): Promise<void>;
  /**
   * Verifies the file and makes the snapshot durable. Returns false if the file does not match its
   * manifest; the file is then removed, and the next attempt starts over.
   */
  finish(): Promise<boolean>;
  /** Closes the file without finishing the transfer. The bytes received so far are kept. */
  abandon(): Promise<void>;
}

/** Statistics on the writes to the log since it was opened. */
export interface LogWritten {
  /** Synced writes to the disk. Several calls of `write` may share one. */
  readonly appends: number;
  /** Entries written, including entries that were overwritten later. */
  readonly entries: number;
  readonly bytes: number;
}

/**
 * A node's log, state machine and snapshots. Methods that write reject only if the disk has failed.
 * All later calls then reject too, and the process must exit (P12).
 */
export interface NodeStore {
  readonly recovered: Recovered;
  /**
   * Appends one batch to the log, in call order. Resolves when this batch and all earlier ones are
   * durable.
   */
  write(write: LogWrite): Promise<void>;
  /** Sets which compacted entries stay on disk from now on; undefined for none. A restart deletes them. */
  retainLog(retention: LogRetention | undefined): void;
  /**
   * Reads committed, durable entries from `from` on: at most up to `through`, and at most one segment. Resolves with
   * an empty list if they are no longer on disk.
   */
  loadEntries(from: Index, through: Index): Promise<readonly Entry[]>;
  /** Applies entries that follow the last applied one, in one transaction. */
  apply(entries: readonly Entry[], wantOutcomes: boolean): Promise<Applied>;
  /** Runs the queries after all previously requested applies. */
  query(queries: readonly Query[]): Promise<QueryAnswers>;
  totals(): Promise<Totals>;
  /**
   * The stored state digests, oldest first. One is kept for every 1,024th index, up to the last 64.
   */
  digests(): Promise<readonly StateDigest[]>;
  /**
   * Copies the state to a durable snapshot at its current index, while applies continue. Must not
   * be called before the state has a configuration (`Raft.mayTakeSnapshot`), because no node could
   * resume from such a snapshot.
   * @throws {NoRoom} (rejects) if the disk is too full. This is the only error that the store
   *   survives.
   */
  takeSnapshot(): Promise<SnapshotManifest>;
  /** Replaces the state by the local snapshot at this position, which `IncomingSnapshot.finish` made durable. */
  restore(meta: SnapshotMeta): Promise<Applied>;
  /** The latest durable snapshot, for sending to followers. */
  latestSnapshot(): SnapshotManifest | undefined;
  /**
   * Returns the path of a snapshot's file, and protects the file from deletion until
   * `releaseSnapshot`.
   */
  holdSnapshot(meta: SnapshotMeta): string | undefined;
  releaseSnapshot(meta: SnapshotMeta): void;
  /**
   * Checks a snapshot's file against its manifest, in a separate thread. Returns true if it matches
   * or the snapshot no longer exists. A damaged snapshot is removed immediately, even if it is
   * held, so that the next `takeSnapshot` creates a new one even if nothing was applied since.
   */
  verifySnapshot(meta: SnapshotMeta): Promise<boolean>;
  receiveSnapshot(manifest: SnapshotManifest): Promise<IncomingSnapshot>;
  /** Bytes of log segments, state and snapshots on disk. */
  diskBytes(): Promise<number>;
  logWritten(): LogWritten;
  close(): Promise<void>;
}

/** The header of a backup: the manifest of its snapshot, plus the size of the state. */
export interface BackupManifest extends SnapshotManifest {
  /** The version of Raftally that wrote the file. */
  readonly createdBy: string;
  readonly counters: number;
  /** The revision of the last change to any counter. */
  readonly revision: number;
}

/** The bytes of a complete backup file. The stream can be read only once. */
export interface BackupStream extends AsyncIterable<Uint8Array> {
  readonly manifest: BackupManifest;
  /** The length of the whole file. */
  readonly bytes: number;
}

/** A data directory that was restored from a backup. */
export interface Restored {
  readonly identity: Identity;
  /** The header of the backup, with the ids and addresses of the old cluster. */
  readonly backup: BackupManifest;
  /**
   * The position at which the new cluster's log starts. This node is the only voter in its
   * configuration.
   */
  readonly base: SnapshotMeta;
  /**
   * The digest of the restored state. It equals the backup's digest unless settings were omitted.
   */
  readonly digest: number;
  /**
   * The number of restored counters that have expired since the backup, by this machine's clock.
   */
  readonly ended: number;
  /** The names of all settings in the backup, including the omitted ones. */
  readonly settings: readonly string[];
}

/** The result of recovering a data directory: what was kept, and what may be missing. */
export interface Recovery {
  readonly identity: Identity;
  readonly previous: { readonly clusterId: string; readonly incarnation: string };
  /** The last entry that was kept; the log of the new cluster begins after it. */
  readonly base: SnapshotMeta;
  /**
   * The highest index that the node knew to be committed. Entries after `base` that the other nodes
   * acknowledged without this node are lost.
   */
  readonly knownCommitted: Index;
  /**
   * The number of entries kept after {@link knownCommitted}. Their clients may have received an
   * error or no response.
   */
  readonly unconfirmed: number;
  /** Whether this node had a vote in the old cluster; a learner may be further behind. */
  readonly wasVoter: boolean;
  readonly counters: number;
  readonly revision: number;
  readonly digest: number;
  /** Nodes of the old cluster, which can never join the new one. */
  readonly removed: readonly RemovedMember[];
  /** Whether this only finished a recovery that was interrupted before. */
  readonly resumed: boolean;
}
