/** The contract of the reducer: what it is told (`NodeEvent`), what it wants done (`Effects`), and its settings. */

import type { Bundle } from "../../counter/index.ts";
import type {
  EntriesToLoad,
  Entry,
  Event,
  LogWrite,
  Member,
  Message,
  NodeId,
  SnapshotMeta,
  TraceEvent,
} from "../../raft/index.ts";
import type {
  BundleResult,
  Consistency,
  MembershipRequest,
  MembershipResult,
  ReadResult,
  TransferResult,
} from "../../service/index.ts";
import type { Applied, Query, QueryAnswers, StateDigest } from "../../store/index.ts";

/** Names one request; unique within the process. */
export type RequestId = number;

export type NodeEvent =
  /** One tick of the election clock passed. */
  | { readonly kind: "tick" }
  | { readonly kind: "write"; readonly id: RequestId; readonly bundle: Bundle }
  | {
      readonly kind: "read";
      readonly id: RequestId;
      readonly query: Query;
      readonly consistency: Consistency;
      /** The state that answers must have applied this entry; 0 by default. */
      readonly minIndex?: number;
    }
  | { readonly kind: "receive"; readonly message: Message }
  | { readonly kind: "digest"; readonly from: NodeId; readonly digest: StateDigest }
  /** What the clock of a node shows now, ms since 1970; told every second, this node's own too. */
  | { readonly kind: "clock"; readonly from: NodeId; readonly clockMs: number }
  /** The write with this number and all before it are durable. */
  | { readonly kind: "persisted"; readonly seq: number }
  /** The oldest open `apply` or `restore` is done. */
  | { readonly kind: "applied"; readonly applied: Applied }
  /** The `queries` with this ticket are answered. */
  | { readonly kind: "queried"; readonly ticket: number; readonly answers: QueryAnswers }
  /** A backup is about to read the state: it must have everything that was acknowledged. */
  | { readonly kind: "stateLookedAt" }
  /** `bytes` is the size of its file. */
  | { readonly kind: "snapshotTaken"; readonly snapshot: SnapshotMeta; readonly bytes: number }
  | { readonly kind: "snapshotReceived"; readonly snapshot: SnapshotMeta }
  | { readonly kind: "snapshotProgress"; readonly to: NodeId }
  | { readonly kind: "snapshotSent"; readonly to: NodeId; readonly ok: boolean }
  | Extract<Event, { readonly kind: "entriesLoaded" }>
  | { readonly kind: "unreachable"; readonly peer: NodeId }
  /** `version` of the protocol on the link. */
  | { readonly kind: "linked"; readonly peer: NodeId; readonly version: number }
  | { readonly kind: "membership"; readonly id: RequestId; readonly request: MembershipRequest }
  /** A member's own addresses, and whether it wants a vote. */
  | {
      readonly kind: "announce";
      readonly from: NodeId;
      readonly member: Member;
      readonly wantsVote: boolean;
    }
  /**
   * Hand leadership to `to`, or to the voter whose log reaches furthest. Without an id nobody waits for a response, and
   * a node that does not lead does nothing.
   */
  | {
      readonly kind: "transfer";
      readonly id?: RequestId;
      readonly to?: NodeId | undefined;
      /** Only if this node leads; undefined for any leader. */
      readonly from?: NodeId | undefined;
    }
  /** Hand leadership over and take no more writes: the node is about to stop. */
  | { readonly kind: "stop" };

/** A request that has ended. */
export type Response =
  | {
      readonly kind: "write";
      readonly id: RequestId;
      /** The number of commands in the bundle. */
      readonly commands: number;
      readonly result: BundleResult;
    }
  | {
      readonly kind: "read";
      readonly id: RequestId;
      /** The number of requests that it stands for. */
      readonly reads: number;
      readonly result: ReadResult;
    }
  | { readonly kind: "membership"; readonly id: RequestId; readonly result: MembershipResult }
  | { readonly kind: "transfer"; readonly id: RequestId; readonly result: TransferResult };

/** What the driver does now, in the order of the fields. */
export interface Effects {
  /** Start this write; report `persisted` when it is durable. */
  readonly write: LogWrite | undefined;
  /** Send at once, even before `write` is durable. */
  readonly send: readonly Message[];
  /** Replace the state by the local snapshot at this position; report `applied`. */
  readonly restore: SnapshotMeta | undefined;
  /** Apply these entries; report `applied`. */
  readonly apply: { readonly entries: readonly Entry[]; readonly wantOutcomes: boolean } | undefined;
  /** Run these on the state after all earlier applies; report `queried`. */
  readonly queries: readonly { readonly ticket: number; readonly queries: readonly Query[] }[];
  readonly responses: readonly Response[];
  /** Send to every peer. */
  readonly digests: readonly StateDigest[];
  /** Take a snapshot; report `snapshotTaken`. No other is under way. */
  readonly takeSnapshot: boolean;
  /** Offer the latest snapshot to these peers; report `snapshotSent`. */
  readonly sendSnapshot: readonly { readonly to: NodeId; readonly snapshot: SnapshotMeta }[];
  /** Read these entries from the log on disk; report `entriesLoaded`. */
  readonly loadEntries: readonly EntriesToLoad[];
  readonly trace: readonly NodeTrace[];
}

/** Transitions, for logs, metrics and checkers. */
export type NodeTrace =
  | TraceEvent
  /** A group of commands became an entry. */
  | { readonly kind: "entry"; readonly commands: number; readonly bytes: number }
  /** This leader removes a member that was silent for `silentMs`. */
  | { readonly kind: "autoremove"; readonly peer: NodeId; readonly silentMs: number }
  | { readonly kind: "alarm"; readonly text: string };

export interface NodeSettings {
  /** A write waits this long for a leader before it is refused, ms. */
  readonly holdMs: number;
  /** A write in the log that is not committed after this long ends as unknown, ms. */
  readonly writeMs: number;
  /** A read that is not confirmed after this long is refused, ms. */
  readonly readMs: number;
  /** Bytes of commands that may wait in this node; further ones are refused. */
  readonly pendingBytesMax: number;
  /** Reads that may wait in this node; further ones are refused. */
  readonly pendingReadsMax: number;
  /** Bytes of entries that may wait for the state machine; beyond this, writes are refused. */
  readonly unappliedBytesMax: number;
  /** Bytes of entries handed to the state machine at a time. */
  readonly applyBytesMax: number;
  /** A leader whose state machine has not answered for this long hands over, ms. */
  readonly applyStallMs: number;
  /** While counters end and nobody writes, the leader writes the time this often, ms. */
  readonly timeEveryMs: number;
  /** Bytes of commands in one entry; one command always fits. */
  readonly entryBytesMax: number;
  /** A leader removes a member that was silent for this long, ms; undefined for never. */
  readonly autoremoveMs: number | undefined;
  /** A leader does not remove voters by itself below this number. */
  readonly wantedVoters: number;
  /** A snapshot is due when the log has grown by this much since the latest one, or by that one's size if larger … */
  readonly snapshotBytes: number;
  /** … but at most by this much … */
  readonly snapshotBytesMax: number;
  /** … or by this many entries. */
  readonly snapshotEntries: number;
}

export const NODE_SETTINGS: NodeSettings = {
  holdMs: 3_000,
  writeMs: 5_000,
  readMs: 3_000,
  pendingBytesMax: 67_108_864,
  pendingReadsMax: 20_000,
  unappliedBytesMax: 67_108_864,
  applyBytesMax: 4_194_304,
  applyStallMs: 2_000,
  timeEveryMs: 100,
  entryBytesMax: 1_048_576,
  autoremoveMs: undefined,
  wantedVoters: 3,
  snapshotBytes: 16_777_216,
  snapshotBytesMax: 67_108_864,
  snapshotEntries: 50_000,
};
