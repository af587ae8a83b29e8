/**
 * What a node offers to the HTTP API: requests, status, and what it tells of itself. Plain data throughout, because the
 * API runs in another thread.
 */

import type { ErrorCode } from "../base/index.ts";
import type { Bundle, Command, ItemOutcome, Outcome } from "../counter/index.ts";
import type { Configuration, Member, NodeId } from "../raft/index.ts";
import type { Complete, ResponseBody } from "../schemas/index.ts";
import type { Query, QueryAnswer, SnapshotManifest } from "../store/index.ts";
import type { ClusterWatch } from "./cluster-view.ts";
import type { ClusterEvent, Counts, DiskSpace, Durations, Tally, ThreadUse, Traffic } from "./telemetry.ts";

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

export type FaultTolerance = ResponseBody<"MembershipPlan">["before"];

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

/** A node's status, before the API hides the digest from callers who may not see it and adds `accessRequired`. */
export interface NodeStatus
  extends Omit<
      Complete<ResponseBody<"NodeStatus">>,
      "digest" | "configuration" | "electionTimeoutMs" | "accessRequired"
    >,
    Pick<ResponseBody<"NodeStatus">, "electionTimeoutMs"> {
  readonly digest: number;
  readonly configuration: Configuration;
}

export type PeerStatus = NodeStatus["peers"][number];

/** One member as this node sees it. What only the leader knows is undefined elsewhere. */
export type MemberStatus = Complete<ResponseBody<"MemberStatus">>;

/** One condition of readiness. */
export type Check = ResponseBody<"NodePicture">["checks"][number];

/** What a node tells of itself while it works. */
export interface TelemetrySource {
  /** Everything that is counted and measured. */
  measures(): Promise<NodeMeasures>;
  /** Calls `hear` at once with what the watcher has missed, and then with what happens. @returns ends it. */
  follow(options: FollowOptions, listener: (update: TelemetryUpdate) => void): () => void;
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
export interface StatusSnapshot extends Omit<Complete<ResponseBody<"NodePicture">>, "status"> {
  readonly status: NodeStatus;
  readonly tally: Tally;
}
