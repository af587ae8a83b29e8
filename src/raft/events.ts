/** The contract between the core and its driver: `Event` goes in, `Ready` comes out. */

import type {
  Configuration,
  ConfigurationChange,
  Entry,
  EntryId,
  HardState,
  Index,
  Message,
  NodeId,
  ProposalId,
  ReadId,
  SnapshotMeta,
  Term,
} from "./types.ts";

export type Event =
  /** One unit of time has passed. */
  | { readonly kind: "tick" }
  | { readonly kind: "receive"; readonly message: Message }
  /** `data` is the encoded entry, `crc` its CRC32C. */
  | { readonly kind: "propose"; readonly id: ProposalId; readonly data: Uint8Array; readonly crc: number }
  /**
   * Change the configuration (§6). A change of voters takes two log entries, and the outcome `committed` refers to the
   * first, the joint configuration. The leader appends the second entry automatically.
   */
  | {
      readonly kind: "proposeConfiguration";
      readonly id: ProposalId;
      readonly change: ConfigurationChange;
    }
  /** Request a read index. Each attempt needs a higher `id` than the last. */
  | { readonly kind: "read"; readonly id: ReadId }
  /** Hand leadership to `to`, or to the most up-to-date voter. */
  | { readonly kind: "transfer"; readonly to: NodeId | undefined }
  /** The log write numbered `seq` and all earlier writes are on disk. */
  | { readonly kind: "persisted"; readonly seq: number }
  /** The state machine has applied all entries up to `index`. */
  | { readonly kind: "applied"; readonly index: Index }
  /** A snapshot of this node's state machine is durable. */
  | { readonly kind: "snapshotTaken"; readonly snapshot: SnapshotMeta }
  /**
   * InstallSnapshot (§7): a leader's snapshot was received, verified, and stored durably. The event
   * has no term, because a snapshot contains only committed entries, whichever node leads now.
   */
  | { readonly kind: "snapshotReceived"; readonly snapshot: SnapshotMeta }
  /** The snapshot transfer to the peer `to` is making progress, so its timeout restarts. */
  | { readonly kind: "snapshotProgress"; readonly to: NodeId }
  /** The snapshot transfer to the peer `to` has ended. `ok` is true if the peer has the whole file. */
  | { readonly kind: "snapshotSent"; readonly to: NodeId; readonly ok: boolean }
  /**
   * The result of a request in `Ready.loadEntries`. `entries` starts at index `from`, and is empty if the entry at
   * `from` is no longer on disk.
   */
  | {
      readonly kind: "entriesLoaded";
      readonly to: NodeId;
      readonly from: Index;
      readonly entries: readonly Entry[];
    }
  | { readonly kind: "unreachable"; readonly peer: NodeId }
  /** A link to a peer was established. A node without a leader then campaigns sooner. */
  | { readonly kind: "reachable" };

/** A linearizable read whose read index has been confirmed. */
export interface ConfirmedRead {
  readonly id: ReadId;
  readonly index: Index;
  /**
   * The cluster time that the leader sent along with the read index, if any. Set only for reads that a follower
   * forwarded.
   */
  readonly time?: number;
}

/** The work for the driver, in the order of the fields. index.ts explains each step. */
export interface Ready {
  readonly write: LogWrite | undefined;
  /** Send at once, even before `write` is durable. */
  readonly send: readonly Message[];
  /** Replace the state machine by this snapshot before the next apply. */
  readonly restore: SnapshotMeta | undefined;
  /** The entries to apply, in order. They are committed, and durable on this node. */
  readonly apply: readonly Entry[];
  /** Serve each read once the state machine has applied the log up to the read's `index`. */
  readonly reads: readonly ConfirmedRead[];
  /** Reads that got no read index because there was no leader. Retry each with a new id. */
  readonly readsFailed: readonly ReadId[];
  readonly outcomes: readonly ProposalOutcome[];
  /** Send a snapshot to each of these peers. Report the end of each transfer with `snapshotSent`. */
  readonly sendSnapshot: readonly { readonly to: NodeId; readonly snapshot: SnapshotMeta }[];
  /** Read these entries from the log on disk. Report each result with `entriesLoaded`. */
  readonly loadEntries: readonly EntriesToLoad[];
  readonly trace: readonly TraceEvent[];
}

/** Compacted or unloaded entries that a peer lacks. The driver may load fewer than these, to limit its memory. */
export interface EntriesToLoad {
  readonly to: NodeId;
  readonly from: Index;
  readonly through: Index;
}

/** The compacted entries that a leader keeps on disk for followers that are behind. */
export interface LogRetention {
  /** The first entry that a follower still needs. */
  readonly from: Index;
  /** The maximum size in bytes of the compacted entries kept on disk. Beyond this size, the oldest are deleted. */
  readonly bytesMax: number;
}

/** One atomic write to the log on disk. */
export interface LogWrite {
  /** The sequence number of the write within this process, starting at 1. */
  readonly seq: number;
  readonly hardState?: HardState;
  /** Drop the entries from this index on, before writing `append`. */
  readonly truncateFrom?: Index;
  readonly append: readonly Entry[];
  /** Discard the whole log. The new log begins after this snapshot, which came from a leader. */
  readonly install?: SnapshotMeta;
  /** Discard the entries up to this position, which a durable snapshot covers. */
  readonly compact?: SnapshotMeta;
}

/** Each proposal has exactly one outcome. */
export type ProposalOutcome =
  | { readonly id: ProposalId; readonly kind: "committed"; readonly at: EntryId }
  /** The proposal will never take effect: it never entered a log, or another entry was committed at its index. */
  | {
      readonly id: ProposalId;
      readonly kind: "rejected";
      readonly reason: "notLeader" | "transferring" | "overloaded" | "superseded";
    }
  | { readonly id: ProposalId; readonly kind: "rejected"; readonly reason: ChangeRefusal }
  /**
   * A snapshot replaced the log at the proposal's index, so the proposal may or may not have been
   * committed.
   */
  | { readonly id: ProposalId; readonly kind: "unknown" };

/**
 * Why a change of the configuration is refused. The rules R1 and R7 are in DESIGN.md.
 *
 * - `notOpened`: this leader has not committed an entry of its term yet (R1). Retry in a moment.
 * - `changing`: another change is in progress (R1).
 * - `behind`: a learner to promote has not caught up (R7).
 * - `invalid`: the change is not possible. `changeProblem` returns the reason.
 */
export type ChangeRefusal = "notOpened" | "changing" | "behind" | "invalid";

/** All transitions, for metrics, cluster events and the simulator's checkers. */
export type TraceEvent =
  | { readonly kind: "role"; readonly role: RoleKind; readonly term: Term; readonly why: string }
  | { readonly kind: "leader"; readonly leader: NodeId | undefined; readonly term: Term }
  | { readonly kind: "commit"; readonly index: Index; readonly term: Term; readonly byLeader: boolean }
  /** The active configuration changed, because of an append, a snapshot or a truncation. */
  | { readonly kind: "configuration"; readonly index: Index; readonly configuration: Configuration }
  | { readonly kind: "truncate"; readonly from: Index }
  | { readonly kind: "install"; readonly index: Index }
  | { readonly kind: "compact"; readonly index: Index }
  | { readonly kind: "progress"; readonly peer: NodeId; readonly state: "probe" | "replicate" | "snapshot" }
  | { readonly kind: "transfer"; readonly to: NodeId; readonly ended: boolean };

export type RoleKind = "follower" | "preCandidate" | "candidate" | "leader" | "learner";

/** The state recovered from disk, and the settings. */
export interface RaftOptions {
  readonly self: NodeId;
  /** Seeds the election timeouts. Use a new random seed for each node and each start. */
  readonly seed: number;
  readonly hardState: HardState;
  /** The position just before the first entry on disk. */
  readonly base: SnapshotMeta;
  /** The position of the last applied entry that was left on disk, if `entries` begins after it. */
  readonly unloaded?: SnapshotMeta | undefined;
  /** The latest durable snapshot, if there is one. Its index is at least `base.index`. */
  readonly snapshot: SnapshotMeta | undefined;
  /** The durable log after `unloaded`, or else after `base`, contiguous. */
  readonly entries: readonly Entry[];
  /** The last index that the state machine has durably applied. */
  readonly applied: Index;
  readonly settings: RaftSettings;
}

export interface RaftSettings {
  /** The election timeout is chosen at random from [electionTicks, 2 × electionTicks). */
  readonly electionTicks: number;
  /** Ticks between heartbeats; at most a third of `electionTicks`. */
  readonly heartbeatTicks: number;
  /**
   * How many ticks a leader may wait to piggyback a new commit index on its next append; 0 sends the index immediately.
   * Linearizable reads on followers are not delayed, because the heartbeats that confirm a read also carry the commit
   * index.
   */
  readonly commitNewsTicks: number;
  /** The maximum bytes of entries in one append. A single larger entry is still sent. */
  readonly messageBytesMax: number;
  /** The maximum number of unacknowledged appends per peer. */
  readonly inflightMessagesMax: number;
  /** The maximum bytes of unacknowledged entries per peer. */
  readonly inflightBytesMax: number;
  /**
   * The maximum bytes of uncommitted proposals. A leader refuses proposals beyond this limit, but always accepts a
   * proposal if no other is uncommitted.
   */
  readonly uncommittedBytesMax: number;
  /**
   * Compaction keeps up to this many entries that the snapshot already covers, so that followers that lag slightly need
   * no snapshot.
   */
  readonly trailingEntriesMax: number;
  /** The maximum total size in bytes of the entries that `trailingEntriesMax` keeps. */
  readonly trailingBytesMax: number;
  /** At most this many applied entries stay in memory. Older ones exist only on disk (rule P15 in DESIGN.md). */
  readonly cachedEntriesMax: number;
  /** The maximum total size in bytes of the applied entries in memory. Unapplied entries reduce this limit. */
  readonly cachedBytesMax: number;
  /**
   * A leader keeps up to this many bytes of compacted entries on disk for lagging peers (rule P14 in DESIGN.md); 0
   * keeps none.
   */
  readonly retainedBytesMax: number;
  /**
   * A snapshot transfer is aborted after this many ticks without progress. A leader also stops keeping compacted
   * entries for a peer that has been silent this long.
   */
  readonly snapshotTicks: number;
}
