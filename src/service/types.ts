/**
 * What a node offers to the HTTP API: requests, status, and what it tells of itself. Plain data throughout, because the
 * API runs in another thread.
 */

import type { ErrorCode } from "../base/index.ts";
import type { Bundle, Command, ItemOutcome, Outcome } from "../counter/index.ts";
import type { Configuration, Member, NodeId, RoleKind } from "../raft/index.ts";
import type { Query, QueryAnswer, SnapshotManifest, StateDigest } from "../store/index.ts";
import type { ClusterWatch } from "./cluster-view.ts";
import type {
  ClusterEvent,
  Counts,
  DiskSpace,
  Durations,
  MessageCount,
  Percentiles,
  TailEntry,
  Tally,
  ThreadUse,
  Traffic,
} from "./telemetry.ts";

/** Every request resolves, with what came of it or with a refusal. */
export interface NodeService {
  readonly id: NodeId;
  readonly version: string;
  readonly cluster: ClusterWatch;
  /**
   * Resolves at the latest after the write timeout (5 s by default). A command that needs a later cluster version is refused
   * (`withUpgradeGate`).
   */
  write(command: Command): Promise<WriteResult>;
  /**
   * For callers that gather commands, and hold them themselves: refused with NO_LEADER at once while no leader is known. `resultOf`
   * finds the result of each command. The caller must check the cluster version.
   */
  writeNow(bundle: Bundle): Promise<BundleResult>;
  /**
   * Resolves at the latest after the read timeout (3 s by default).
   * @param minIndex waits until the state has applied this entry. With the `index` of a write's answer, a client reads
   *   its own write from any node.
   */
  read(query: Query, consistency: Consistency, minIndex?: number): Promise<ReadResult>;
  /** Resolves when the change is in force, or at the latest after the write timeout. */
  changeMembership(request: MembershipRequest): Promise<MembershipResult>;
  /** What the change would mean, without making it. */
  planMembership(request: MembershipRequest): Promise<PlanResult>;
  /**
   * Hands leadership to `to`, or to the voter whose log reaches furthest. Resolves when that one leads.
   * @param from without `to`: hand over only if this node leads; if another does, answer with that one. A retry after a
   *   lost answer then hands over only once.
   */
  transferLeadership(to: NodeId | undefined, from?: NodeId): Promise<TransferResult>;
  /** Takes a snapshot of this node's state. @throws {StorageFailure} (rejects) the disk failed. */
  backup(): Promise<BackupResult>;
  status(): NodeStatus | Promise<NodeStatus>;
  members(): readonly MemberStatus[] | Promise<readonly MemberStatus[]>;
  /** The node is ready if every check is ok. */
  checks(): readonly Check[] | Promise<readonly Check[]>;
  readonly telemetry: TelemetrySource;
}

/**
 * The methods of {@link NodeService} that a front-end thread passes to the main thread unchanged. To add a query, declare it above,
 * list it here, and implement it in `LocalService`.
 */
export const FORWARDED_METHODS = [
  "changeMembership",
  "planMembership",
  "transferLeadership",
  "status",
  "members",
  "checks",
] as const;

export type ForwardedMethods = Pick<NodeService, (typeof FORWARDED_METHODS)[number]>;

/** A refusal by the node, as opposed to one by the state machine. */
export interface NodeRefusal {
  readonly kind: "failed";
  readonly code: Extract<
    ErrorCode,
    | "NO_LEADER"
    | "OVERLOADED"
    | "SHUTTING_DOWN"
    | "READ_TIMEOUT"
    | "STATE_DIVERGED"
    | "UPGRADE_PENDING"
    | "INVALID_BODY"
    | "OUTCOME_UNKNOWN"
  >;
  readonly detail: string;
  readonly retryAfterMs: number;
}

/** Not done here: the leader takes such requests, at this URL. */
interface Redirect {
  readonly kind: "redirect";
  readonly leader: NodeId;
  readonly url: string;
}

export type WriteResult =
  | { readonly kind: "applied"; readonly outcome: Outcome; readonly index: number; readonly term: number }
  | Redirect
  | NodeRefusal;

/** What became of a bundle: an outcome for each of its items, or one end for all. */
export type BundleResult =
  | {
      readonly kind: "applied";
      readonly outcomes: readonly ItemOutcome[];
      readonly index: number;
      readonly term: number;
    }
  | Redirect
  | NodeRefusal;

export type Consistency = "linearizable" | "stale";

export type ReadResult =
  | {
      readonly kind: "answer";
      readonly answer: QueryAnswer;
      /** The state that answered had applied the log up to here. */
      readonly index: number;
      readonly term: number;
      /**
       * 0 for a linearizable read. For a stale one, ms since this node last heard from a leader or, as leader, from a
       * majority; undefined if it has not since it started.
       */
      readonly ageMs: number | undefined;
    }
  | NodeRefusal;

export type MembershipRequest =
  /** Becomes a learner: it receives the log and has no vote. */
  | { readonly kind: "add"; readonly member: Member }
  | { readonly kind: "promote"; readonly id: NodeId }
  | { readonly kind: "remove"; readonly id: NodeId }
  /** One change: the learner `by` is promoted and `id` leaves. */
  | { readonly kind: "replace"; readonly id: NodeId; readonly by: NodeId }
  /** A member has new addresses. */
  | { readonly kind: "move"; readonly member: Member };

/** Why the cluster is not changed, and what to do. */
export interface MembershipRefusal {
  readonly kind: "failed";
  readonly code: Extract<
    ErrorCode,
    | "MEMBER_NOT_FOUND"
    | "ID_USED"
    | "ALREADY_CHANGING"
    | "WOULD_LOSE_QUORUM"
    | "NOT_CAUGHT_UP"
    | "INVALID_CHANGE"
    | "TRANSFER_FAILED"
  >;
  readonly detail: string;
  readonly retryAfterMs: number | undefined;
}

export type MembershipResult =
  /** Committed and in force, with no joint configuration left. */
  | { readonly kind: "changed"; readonly configuration: Configuration; readonly index: number }
  | Redirect
  | MembershipRefusal
  | NodeRefusal;

export type PlanResult = { readonly kind: "planned"; readonly plan: MembershipPlan } | Redirect | NodeRefusal;

export interface MembershipPlan {
  readonly before: FaultTolerance;
  readonly after: FaultTolerance;
  /** Why the change would be refused now; undefined if it would not. */
  readonly refusal: MembershipRefusal | undefined;
}

export interface FaultTolerance {
  readonly voters: number;
  /** Voters that may fail while all others are well. */
  readonly mayFail: number;
  /** Voters that can be reached now, the leader included. */
  readonly reachable: number;
}

export type TransferResult =
  | { readonly kind: "transferred"; readonly leader: NodeId; readonly url: string }
  | Redirect
  | MembershipRefusal
  | NodeRefusal;

/** A node that has no state yet, or a wrong one, refuses. */
export type BackupResult = Backup | NodeRefusal;

/** A consistent copy of the state, to be read while the node goes on. Call `release` when done, in any case. */
export interface Backup {
  readonly kind: "backup";
  readonly manifest: SnapshotManifest;
  /** The file that the manifest describes. */
  readonly path: string;
  release(): void;
}

export interface NodeStatus {
  readonly id: NodeId;
  /** The random identity of this node's data directory; "" until the directory is open. */
  readonly incarnation: string;
  /** "" until the node knows its cluster. */
  readonly clusterId: string;
  /** host:port at which peers reach this node, as configured. */
  readonly peerAddress: string;
  /** The URL that clients are sent to, as configured. */
  readonly apiUrl: string;
  /**
   * `joining`: asks a running cluster to take it in. `forming`: waits for the other initial members. `running`: takes
   * part, also as a learner.
   */
  readonly state: "joining" | "forming" | "running";
  readonly version: string;
  readonly role: RoleKind;
  readonly term: number;
  readonly leader: { readonly id: NodeId; readonly url: string } | undefined;
  readonly commit: number;
  readonly applied: number;
  readonly last: number;
  /** First index still in the log. */
  readonly first: number;
  readonly snapshot: number;
  readonly revision: number;
  readonly counters: number;
  /** Ends of counters and of holds that are to come. */
  readonly ends: number;
  readonly digest: number;
  /** Idempotency keys remembered now, and for how long each is, in ms of log time. */
  readonly rememberedKeys: number;
  readonly idempotencyWindowMs: number;
  /** How often a setting of the cluster has changed: what was read at the same number is still right. */
  readonly settingsChanged: number;
  readonly configuration: Configuration;
  /** The committed cluster version, which decides the features that can be used; 0 until the node runs. */
  readonly clusterVersion: number;
  /**
   * Members that are down or older, and so keep the cluster from what this node's version adds. Known on the leader only;
   * undefined when nothing is missing.
   */
  readonly upgradeAwaits: readonly NodeId[] | undefined;
  readonly peers: readonly PeerStatus[];
  /** Set when the digests of replicas differ: what is known, in a sentence. */
  readonly alarm: string | undefined;
  /** How far this node's clock is ahead of the time by which counters end; undefined while that is unknown. */
  readonly clockAheadMs: number | undefined;
  /** This node has every write that was acknowledged that long ago; undefined before it has heard from a leader. */
  readonly ageMs: number | undefined;
  /** The value of `--election-timeout`; absent until the node runs. */
  readonly electionTimeoutMs?: number;
  readonly uptimeMs: number;
}

export interface PeerStatus {
  readonly id: NodeId;
  readonly api: string;
  readonly peer: string;
  readonly reachable: boolean;
  readonly roundTripMs: number | undefined;
  /** Known on the leader only. */
  readonly match: number | undefined;
  readonly state: "probe" | "replicate" | "snapshot" | undefined;
}

/** One member as this node sees it. What only the leader knows is undefined elsewhere. */
export interface MemberStatus extends Member {
  /** `joining` and `leaving`: a voter of only one half of a joint configuration. */
  readonly role: "voter" | "learner" | "joining" | "leaving";
  readonly leads: boolean;
  /** Whether this node has a link to it; true for itself. */
  readonly reachable: boolean;
  /** Entries that it is known to hold. */
  readonly match: number | undefined;
  /** Set until a learner has caught up: its progress, 0 to 100, and the estimated time left, ms. */
  readonly catchUp: { readonly percent: number; readonly msLeft: number | undefined } | undefined;
}

/** One condition of readiness. */
export interface Check {
  readonly name: string;
  readonly ok: boolean;
  readonly detail: string;
}

/** What a node tells of itself while it works. */
export interface TelemetrySource {
  /** Everything that is counted and measured. */
  measures(): Promise<NodeMeasures>;
  /** Calls `hear` at once with what the watcher has missed, and then with what happens. @returns ends it. */
  follow(options: FollowOptions, hear: (news: TelemetryUpdate) => void): () => void;
}

export interface FollowOptions {
  /** The id of the last event that the watcher has; undefined for all that are remembered. */
  readonly lastId: string | undefined;
  /** With pictures at this interval, ms. */
  readonly snapshotsMs: number | undefined;
}

export type TelemetryUpdate =
  | { readonly kind: "event"; readonly id: string; readonly event: ClusterEvent }
  /** Events after `lastId` are missing; continues after `id`. */
  | { readonly kind: "resync"; readonly id: string; readonly reason: string }
  | { readonly kind: "picture"; readonly picture: StatusSnapshot };

/** What `/metrics` shows of a node, taken at one moment. */
export interface NodeMeasures {
  readonly status: NodeStatus;
  readonly checks: readonly Check[];
  readonly counts: Counts;
  /** Entries of this leader that are not committed yet. */
  readonly proposalsPending: number;
  /** All zero while the node is starting. */
  readonly traffic: Traffic;
  /** Undefined until it has been measured. */
  readonly diskSpace: DiskSpace | undefined;
  /** Bytes of log, state and snapshots on this node's disk; 0 while it is starting. */
  readonly diskBytes: number;
  readonly durations: Durations;
  readonly thread: ThreadUse;
}

/** One node at one moment, for the dashboard. */
export interface StatusSnapshot {
  readonly status: NodeStatus;
  /** By the node's wall clock, Unix ms. */
  readonly atMs: number;
  readonly checks: readonly Check[];
  /** How long the node has not heard from a leader, and after how long it stands for election; ms. */
  readonly election: { readonly elapsedMs: number; readonly timeoutMs: number } | undefined;
  /** At most the last 40 entries, oldest first. */
  readonly tail: readonly TailEntry[];
  /** The last entry that is on this node's disk. */
  readonly stable: number;
  readonly commitLatency: Percentiles | undefined;
  readonly fsync: Percentiles | undefined;
  readonly apply: Percentiles | undefined;
  readonly eventLoopDelay: Percentiles | undefined;
  readonly messages: readonly MessageCount[];
  /** Digests of this node's state at the last indexes that are compared, at most 8, newest last. */
  readonly digests: readonly StateDigest[];
  readonly tally: Tally;
  readonly memoryBytes: number;
}
