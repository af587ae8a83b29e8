import type { PartReport } from "../../base/index.ts";
import type {
  EntriesToLoad,
  Entry,
  Event,
  LogWrite,
  Member,
  Message,
  NodeId,
  SnapshotMeta,
  Term,
  TraceEvent,
} from "../../raft/index.ts";
import type { Bundle, BundleTag } from "../../state-machine/index.ts";
import type { PackedApplied, Query, QueryAnswers, StateDigest, StoreSpace } from "../../store/index.ts";
import type {
  AccessVersion,
  BundleResult,
  Consistency,
  DiskLevel,
  DiskSpace,
  MembershipRequest,
  MembershipResult,
  ReadResult,
  TransferResult,
} from "../service/index.ts";

/** Identifies a request within this process. */
export type RequestId = number;

/** Identifies a bundle that a follower has forwarded (see forwarded-writes.ts). */
export interface Origin {
  /** The only term in which the bundle may enter the log. */
  readonly term: Term;
  /** A random number that identifies the follower's process. */
  readonly sender: number;
  readonly seq: number;
}

export interface Forward {
  readonly to: NodeId;
  readonly origin: Origin;
  readonly bundle: Bundle;
}

/** A write of the leader's script scheduler (src/node/scripts). */
export interface ScriptWrite {
  /** The only term in which the bundle may enter the log. */
  readonly term: Term;
  readonly bundle: Bundle;
  /** The forwarded scripts whose effects the bundle holds. */
  readonly tags?: readonly BundleTag[];
  /** Later writes to these counters wait until the next `unlock` event. */
  readonly locks?: ReadonlySet<string>;
}

/** The latest task of the flush thread or the front end, which the driver can only poll. */
export interface PolledTask {
  readonly id: number;
  readonly allowanceMs: number;
  readonly isDone: boolean;
}

export type NodeEvent =
  | { readonly kind: "tick" }
  /** The process has not run for a while, so the messages that follow may be old. */
  | { readonly kind: "resumed" }
  /** `origin` is set if a follower has forwarded the bundle. The response then goes back to that follower. */
  | { readonly kind: "write"; readonly id: RequestId; readonly bundle: Bundle; readonly origin?: Origin }
  | { readonly kind: "scriptWrite"; readonly id: RequestId; readonly write: ScriptWrite }
  | { readonly kind: "unlock" }
  /** The leader's response to a bundle that this node has forwarded. */
  | { readonly kind: "forwardResult"; readonly seq: number; readonly result: BundleResult }
  /** The connection over which this node forwards bundles to a peer has come up or gone down. */
  | { readonly kind: "requestConnection"; readonly peer: NodeId; readonly isUp: boolean }
  | {
      readonly kind: "read";
      readonly id: RequestId;
      readonly query: Query;
      readonly consistency: Consistency;
      /** The read waits until this log index has been applied. The default is 0. */
      readonly minIndex?: number;
      readonly accessVersion?: AccessVersion;
    }
  | { readonly kind: "receive"; readonly message: Message }
  | { readonly kind: "digest"; readonly from: NodeId; readonly digest: StateDigest }
  /** The current wall clock of a node, in Unix ms. Every node, including this one, reports it once a second. */
  | { readonly kind: "clock"; readonly from: NodeId; readonly clockMs: number }
  /** Adds `ms` to the log time of this node's next entry. Only a test node gets this event. */
  | { readonly kind: "skipTime"; readonly ms: number }
  /** A measurement of this node's disk; undefined if it failed. */
  | { readonly kind: "diskSpace"; readonly space: StoreSpace | undefined }
  | { readonly kind: "diskLevel"; readonly from: NodeId; readonly level: DiskLevel }
  /** A follower cannot keep up with the background work. */
  | { readonly kind: "slowDown" }
  | { readonly kind: "health"; readonly from: NodeId; readonly parts: readonly PartReport[] }
  /** The main thread could not run for `ms`. */
  | { readonly kind: "delayed"; readonly ms: number }
  /** The latest tasks of the threads that the driver polls, and whether a snapshot is being taken. */
  | {
      readonly kind: "threads";
      readonly flush: PolledTask;
      readonly frontEnd: PolledTask;
      readonly isCopying: boolean;
    }
  /** The log write with this sequence number, and all earlier ones, are durable. */
  | { readonly kind: "persisted"; readonly seq: number }
  /** The oldest pending `apply` or `restore` effect has finished. */
  | { readonly kind: "applied"; readonly applied: PackedApplied }
  /**
   * The state machine has returned the results of a batch of queries. `ticket` is the batch's number in
   * `Effects.queries`.
   */
  | { readonly kind: "queried"; readonly ticket: number; readonly answers: QueryAnswers }
  /** A snapshot has been written. `bytes` is the size of its file. */
  | { readonly kind: "snapshotTaken"; readonly snapshot: SnapshotMeta; readonly bytes: number }
  | { readonly kind: "snapshotReceived"; readonly snapshot: SnapshotMeta }
  | { readonly kind: "snapshotProgress"; readonly to: NodeId }
  | { readonly kind: "snapshotSent"; readonly to: NodeId; readonly ok: boolean }
  | Extract<Event, { readonly kind: "entriesLoaded" }>
  | { readonly kind: "unreachable"; readonly peer: NodeId }
  /** A link to a peer is up. `version` is the protocol version of the link. */
  | { readonly kind: "linked"; readonly peer: NodeId; readonly version: number }
  | { readonly kind: "membership"; readonly id: RequestId; readonly request: MembershipRequest }
  /** A member announces its current addresses, and whether it wants to be promoted to voter. */
  | {
      readonly kind: "announce";
      readonly from: NodeId;
      readonly member: Member;
      readonly wantsVote: boolean;
    }
  /**
   * Transfers leadership to `to`, or by default to the voter with the longest log. Without an `id` there is no
   * response, and a node that is not the leader ignores the event.
   */
  | {
      readonly kind: "transfer";
      readonly id?: RequestId;
      readonly to?: NodeId | undefined;
      /**
       * Transfer only if the node `from` is still the leader. If undefined, the transfer happens whichever node leads.
       */
      readonly from?: NodeId | undefined;
    }
  /** The node is about to stop, so it should transfer leadership and accept no more writes. */
  | { readonly kind: "stop" };

export type Response =
  | {
      readonly kind: "write";
      readonly id: RequestId;
      /** The number of commands in the bundle. */
      readonly commands: number;
      readonly result: BundleResult;
      /**
       * Set if this node's metrics must not count the response. A forwarded write is counted by the leader if it was applied,
       * and by the follower if it failed.
       */
      readonly isCountedElsewhere?: true;
    }
  | {
      readonly kind: "read";
      readonly id: RequestId;
      /** The number of client requests that were combined into this read. */
      readonly reads: number;
      readonly result: ReadResult;
    }
  | { readonly kind: "membership"; readonly id: RequestId; readonly result: MembershipResult }
  | { readonly kind: "transfer"; readonly id: RequestId; readonly result: TransferResult };

/** The actions that the driver has to perform now, in the order of these fields. */
export interface Effects {
  /** Start this log write, and report `persisted` when it is durable. */
  readonly write: LogWrite | undefined;
  /** Send these messages immediately, without waiting for `write` to be durable. */
  readonly send: readonly Message[];
  /** Send these bundles over the request connection, in order, and report each response as `forwardResult`. */
  readonly forward: readonly Forward[];
  /**
   * Replace the state machine's contents with this snapshot, whose file is on the local disk. Then report `applied`.
   */
  readonly restore: SnapshotMeta | undefined;
  /** Apply these entries; report `applied`. */
  readonly apply: { readonly entries: readonly Entry[]; readonly wantOutcomes: boolean } | undefined;
  /** Run these queries after all earlier applies, then report `queried`. */
  readonly queries: readonly { readonly ticket: number; readonly queries: readonly Query[] }[];
  readonly responses: readonly Response[];
  /** Send these digests to every peer, so that the replicas can be compared. */
  readonly digests: readonly StateDigest[];
  /** Send `slowDown` to this leader. */
  readonly slowDown?: NodeId | undefined;
  /** Take a snapshot, then report `snapshotTaken`. This flag is never set while another snapshot is in progress. */
  readonly takeSnapshot: boolean;
  /** Offer the latest snapshot to these peers; report `snapshotSent`. */
  readonly sendSnapshot: readonly { readonly to: NodeId; readonly snapshot: SnapshotMeta }[];
  /** Read these entries from the log on disk; report `entriesLoaded`. */
  readonly loadEntries: readonly EntriesToLoad[];
  readonly trace: readonly NodeTrace[];
}

/** A state transition, reported to the log, the metrics and the simulator's checkers. */
export type NodeTrace =
  | TraceEvent
  | { readonly kind: "entry"; readonly commands: number; readonly bytes: number }
  /** This leader is removing a member that has been silent for `silentMs`. */
  | { readonly kind: "autoremove"; readonly peer: NodeId; readonly silentMs: number }
  | ({ readonly kind: "diskLevel" } & DiskSpace)
  | { readonly kind: "alarm"; readonly text: string };
