/** Generated from src/schemas by `npm run docs`. Do not edit. */

import { boolean, int64, list, number, object, oneOf, optional, type Readers, string } from "./readers.ts";

export interface CounterRow {
  /** The counter's key */
  readonly key: string;
  /** The counter's value */
  readonly value: bigint;
  /** The number of the latest change, and the ETag */
  readonly revision: number;
  /** When the counter ends; absent if it does not */
  readonly expiresAt?: string;
}
export const CounterRow: Readers<CounterRow> = {
  key: string,
  value: int64,
  revision: number,
  expiresAt: optional(string),
};

export interface Counter {
  /** The counter's key */
  readonly key: string;
  /** The counter's value */
  readonly value: bigint;
  /** The number of the latest change, and the ETag */
  readonly revision: number;
  /** When the counter ends; absent if it does not */
  readonly expiresAt?: string;
  /** The log entry that the answer belongs to; pass it as `minIndex` of a read */
  readonly index: number;
  /** The term of that entry */
  readonly term: number;
  /** For stale reads: ms since this node last heard from a leader; absent if it never has */
  readonly ageMs?: number;
}
export const Counter: Readers<Counter> = {
  key: string,
  value: int64,
  revision: number,
  expiresAt: optional(string),
  index: number,
  term: number,
  ageMs: optional(number),
};

export type HeldAmount = {
  /** The amount that is held */
  readonly by: bigint;
  /** When the hold expires */
  readonly expiresAt: string;
};
export const HeldAmount: Readers<HeldAmount> = {
  by: int64,
  expiresAt: string,
};

export interface BatchResult {
  /** The counter's key */
  readonly key: string;
  /** The counter's value */
  readonly value: bigint;
  /** The number of the latest change, and the ETag */
  readonly revision: number;
  /** When the counter ends; absent if it does not */
  readonly expiresAt?: string;
  /** False if nothing changed, for example because the `once` member had counted before */
  readonly changed: boolean;
  /** With `"onLimit":"saturate"`: how much was added */
  readonly applied?: bigint;
  readonly hold?: HeldAmount;
}
export const BatchResult: Readers<BatchResult> = {
  key: string,
  value: int64,
  revision: number,
  expiresAt: optional(string),
  changed: boolean,
  applied: optional(int64),
  hold: optional(object(HeldAmount)),
};

export interface BatchDone {
  readonly results: readonly BatchResult[];
  /** The log entry that the answer belongs to; pass it as `minIndex` of a read */
  readonly index: number;
  /** The term of that entry */
  readonly term: number;
}
export const BatchDone: Readers<BatchDone> = {
  results: list(object(BatchResult)),
  index: number,
  term: number,
};

export interface Session {
  /** The id, for `Raftally-Session` */
  readonly session: number;
  /** The log entry that the answer belongs to; pass it as `minIndex` of a read */
  readonly index: number;
  /** The term of that entry */
  readonly term: number;
}
export const Session: Readers<Session> = {
  session: number,
  index: number,
  term: number,
};

export interface CarriedOut {
  /** In the form of the log, in base64 */
  readonly outcome: string;
  /** The log entry that the answer belongs to; pass it as `minIndex` of a read */
  readonly index: number;
  /** The term of that entry */
  readonly term: number;
}
export const CarriedOut: Readers<CarriedOut> = {
  outcome: string,
  index: number,
  term: number,
};

export interface Allocated {
  /** The counter's key */
  readonly key: string;
  /** The first number of the range */
  readonly from: bigint;
  /** The last number of the range */
  readonly to: bigint;
  /** The size of the range */
  readonly count: number;
  /** The counter's value: the last allocated number */
  readonly value: bigint;
  /** The number of the latest change, and the ETag */
  readonly revision: number;
  /** The log entry that the answer belongs to; pass it as `minIndex` of a read */
  readonly index: number;
  /** The term of that entry */
  readonly term: number;
}
export const Allocated: Readers<Allocated> = {
  key: string,
  from: int64,
  to: int64,
  count: number,
  value: int64,
  revision: number,
  index: number,
  term: number,
};

export interface Page {
  readonly counters: readonly CounterRow[];
  /** The `cursor` of the next page; absent on the last */
  readonly next?: string;
  /** The log entry that the answer belongs to; pass it as `minIndex` of a read */
  readonly index: number;
  /** The term of that entry */
  readonly term: number;
  /** For stale reads: ms since this node last heard from a leader; absent if it never has */
  readonly ageMs?: number;
  /** If nothing was found: what may be wrong with the query */
  readonly hint?: string;
}
export const Page: Readers<Page> = {
  counters: list(object(CounterRow)),
  next: optional(string),
  index: number,
  term: number,
  ageMs: optional(number),
  hint: optional(string),
};

export interface GroupSum {
  /** Ends with `:` unless it is the key of one counter */
  readonly prefix: string;
  /** Exact, of any size */
  readonly sum: bigint;
  /** The number of counters */
  readonly counters: number;
  /** When the counter ends; absent if it does not */
  readonly expiresAt?: string;
}
export const GroupSum: Readers<GroupSum> = {
  prefix: string,
  sum: int64,
  counters: number,
  expiresAt: optional(string),
};

export interface Sum {
  readonly prefix: string;
  /** The sum of all values below the prefix; exact, of any size */
  readonly sum: bigint;
  /** The number of counters */
  readonly counters: number;
  readonly groups: readonly GroupSum[];
  /** Whether there are more than the answer has */
  readonly more: boolean;
  /** The log entry that the answer belongs to; pass it as `minIndex` of a read */
  readonly index: number;
  /** The term of that entry */
  readonly term: number;
  /** For stale reads: ms since this node last heard from a leader; absent if it never has */
  readonly ageMs?: number;
  /** If nothing was found: what may be wrong with the query */
  readonly hint?: string;
}
export const Sum: Readers<Sum> = {
  prefix: string,
  sum: int64,
  counters: number,
  groups: list(object(GroupSum)),
  more: boolean,
  index: number,
  term: number,
  ageMs: optional(number),
  hint: optional(string),
};

export interface Selection {
  readonly counters: readonly CounterRow[];
  /** Whether there are more than the answer has */
  readonly more?: boolean;
  /** The log entry that the answer belongs to; pass it as `minIndex` of a read */
  readonly index: number;
  /** The term of that entry */
  readonly term: number;
  /** For stale reads: ms since this node last heard from a leader; absent if it never has */
  readonly ageMs?: number;
  /** If nothing was found: what may be wrong with the query */
  readonly hint?: string;
}
export const Selection: Readers<Selection> = {
  counters: list(object(CounterRow)),
  more: optional(boolean),
  index: number,
  term: number,
  ageMs: optional(number),
  hint: optional(string),
};

export interface ListedHold {
  /** The hold's ID */
  readonly once: string;
  /** The amount that the hold has added */
  readonly by: bigint;
  /** When the hold expires */
  readonly expiresAt: string;
  /** True if the hold has expired and is about to be undone; otherwise absent */
  readonly expired?: boolean;
}
export const ListedHold: Readers<ListedHold> = {
  once: string,
  by: int64,
  expiresAt: string,
  expired: optional(boolean),
};

export interface Holds {
  /** The counter's key */
  readonly key: string;
  /** The counter's value, which includes the holds; 0 if the counter does not exist */
  readonly value: bigint;
  /** The counter's revision; 0 if the counter does not exist */
  readonly revision: number;
  /** When the counter ends; absent if it does not */
  readonly expiresAt?: string;
  /** The sum of `by` over the holds of all pages; exact, of any size */
  readonly held: bigint;
  /** The number of holds on all pages */
  readonly count: number;
  readonly holds: readonly ListedHold[];
  /** The `cursor` of the next page; absent on the last */
  readonly next?: string;
  /** The log entry that the answer belongs to; pass it as `minIndex` of a read */
  readonly index: number;
  /** The term of that entry */
  readonly term: number;
  /** For stale reads: ms since this node last heard from a leader; absent if it never has */
  readonly ageMs?: number;
}
export const Holds: Readers<Holds> = {
  key: string,
  value: int64,
  revision: number,
  expiresAt: optional(string),
  held: int64,
  count: number,
  holds: list(object(ListedHold)),
  next: optional(string),
  index: number,
  term: number,
  ageMs: optional(number),
};

export interface PeriodValue {
  /** The period's name. Its counter has the key KEY:NAME */
  readonly period: string;
  /** The start of the period */
  readonly start: string;
  /** 0 if the period has no counter */
  readonly value: bigint;
}
export const PeriodValue: Readers<PeriodValue> = {
  period: string,
  start: string,
  value: int64,
};

export interface History {
  /** The counter's key */
  readonly key: string;
  /** The start of the first period */
  readonly from: string;
  /** The end of the last period */
  readonly to: string;
  /** The sum of all periods; exact, of any size */
  readonly total: bigint;
  readonly periods: readonly PeriodValue[];
  /** The log entry that the answer belongs to; pass it as `minIndex` of a read */
  readonly index: number;
  /** The term of that entry */
  readonly term: number;
  /** For stale reads: ms since this node last heard from a leader; absent if it never has */
  readonly ageMs?: number;
}
export const History: Readers<History> = {
  key: string,
  from: string,
  to: string,
  total: int64,
  periods: list(object(PeriodValue)),
  index: number,
  term: number,
  ageMs: optional(number),
};

export interface KeyTotal {
  /** The key, without a period's name */
  readonly key: string;
  /** The sum of the key's periods; exact, of any size */
  readonly total: bigint;
}
export const KeyTotal: Readers<KeyTotal> = {
  key: string,
  total: int64,
};

export interface Top {
  readonly prefix: string;
  /** The start of the first period */
  readonly from: string;
  /** The end of the last period */
  readonly to: string;
  /** The sum over all keys, including those beyond `limit`; exact, of any size */
  readonly total: bigint;
  /** The number of keys that have a counter in the range */
  readonly count: number;
  readonly keys: readonly KeyTotal[];
  /** The log entry that the answer belongs to; pass it as `minIndex` of a read */
  readonly index: number;
  /** The term of that entry */
  readonly term: number;
  /** For stale reads: ms since this node last heard from a leader; absent if it never has */
  readonly ageMs?: number;
}
export const Top: Readers<Top> = {
  prefix: string,
  from: string,
  to: string,
  total: int64,
  count: number,
  keys: list(object(KeyTotal)),
  index: number,
  term: number,
  ageMs: optional(number),
};

export interface Leader {
  readonly id: string;
  readonly url: string;
}
export const Leader: Readers<Leader> = {
  id: string,
  url: string,
};

export interface Member {
  readonly id: string;
  /** The random identity of its data directory: 32 hex digits */
  readonly incarnation: string;
  /** host:port for other nodes */
  readonly peer: string;
  /** The URL for clients */
  readonly api: string;
}
export const Member: Readers<Member> = {
  id: string,
  incarnation: string,
  peer: string,
  api: string,
};

export interface RemovedMember {
  readonly id: string;
  /** The random identity of its data directory: 32 hex digits */
  readonly incarnation: string;
}
export const RemovedMember: Readers<RemovedMember> = {
  id: string,
  incarnation: string,
};

export interface Configuration {
  readonly voters: readonly string[];
  /** The previous voters, while the set of voters is changing */
  readonly outgoing: readonly string[];
  readonly learners: readonly string[];
  readonly members: readonly Member[];
  readonly removed: readonly RemovedMember[];
  /** What every member understands, raised once all are upgraded; 2 if absent */
  readonly version?: number;
  /** True if the cluster was created with Redis databases enabled */
  readonly databases?: boolean;
}
export const Configuration: Readers<Configuration> = {
  voters: list(string),
  outgoing: list(string),
  learners: list(string),
  members: list(object(Member)),
  removed: list(object(RemovedMember)),
  version: optional(number),
  databases: optional(boolean),
};

export interface CatchUp {
  readonly percent: number;
  readonly msLeft?: number;
}
export const CatchUp: Readers<CatchUp> = {
  percent: number,
  msLeft: optional(number),
};

export interface MemberStatus {
  readonly id: string;
  /** The random identity of its data directory: 32 hex digits */
  readonly incarnation: string;
  /** host:port for other nodes */
  readonly peer: string;
  /** The URL for clients */
  readonly api: string;
  readonly role: "voter" | "learner" | "joining" | "leaving";
  readonly leads: boolean;
  /** Whether the answering node is connected to it */
  readonly reachable: boolean;
  /** The last entry that it is known to have; only on the leader */
  readonly match?: number;
  readonly catchUp?: CatchUp;
}
export const MemberStatus: Readers<MemberStatus> = {
  id: string,
  incarnation: string,
  peer: string,
  api: string,
  role: oneOf("voter", "learner", "joining", "leaving"),
  leads: boolean,
  reachable: boolean,
  match: optional(number),
  catchUp: optional(object(CatchUp)),
};

export interface Members {
  readonly members: readonly MemberStatus[];
  readonly seenBy: string;
  readonly leader?: Leader;
}
export const Members: Readers<Members> = {
  members: list(object(MemberStatus)),
  seenBy: string,
  leader: optional(object(Leader)),
};

export interface MembershipChange {
  /** The log entry of the change */
  readonly index: number;
  readonly configuration: Configuration;
}
export const MembershipChange: Readers<MembershipChange> = {
  index: number,
  configuration: object(Configuration),
};

export interface FaultTolerance {
  /** Voters */
  readonly voters: number;
  /** How many voters may fail when all are healthy */
  readonly mayFail: number;
  /** Voters that are reachable now */
  readonly reachable: number;
}
export const FaultTolerance: Readers<FaultTolerance> = {
  voters: number,
  mayFail: number,
  reachable: number,
};

export interface Refusal {
  readonly code: string;
  readonly detail: string;
  /** Wait this long before a retry */
  readonly retryAfterMs?: number;
}
export const Refusal: Readers<Refusal> = {
  code: string,
  detail: string,
  retryAfterMs: optional(number),
};

export interface MembershipPlan {
  readonly dryRun: true;
  readonly before: FaultTolerance;
  readonly after: FaultTolerance;
  readonly refusal?: Refusal;
}
export const MembershipPlan: Readers<MembershipPlan> = {
  dryRun: oneOf(true),
  before: object(FaultTolerance),
  after: object(FaultTolerance),
  refusal: optional(object(Refusal)),
};

export interface Transferred {
  readonly leader: Leader;
}
export const Transferred: Readers<Transferred> = {
  leader: object(Leader),
};

export interface Peer {
  readonly id: string;
  readonly api: string;
  readonly peer: string;
  readonly reachable: boolean;
  readonly roundTripMs?: number;
  /** Only on the leader */
  readonly match?: number;
  readonly state?: "probe" | "replicate" | "snapshot";
}
export const Peer: Readers<Peer> = {
  id: string,
  api: string,
  peer: string,
  reachable: boolean,
  roundTripMs: optional(number),
  match: optional(number),
  state: optional(oneOf("probe", "replicate", "snapshot")),
};

export interface RedisRefusal {
  readonly kind: "unsupported_command" | "failed_script" | "non_integer_value" | "refused_select";
  /** In lower case; `other` for a command that Redis does not have either */
  readonly command: string;
  /** Since the node started */
  readonly count: number;
  /** The time since the latest refusal */
  readonly ageMs: number;
  /** The name and address of the latest client. Only for callers who may read every counter */
  readonly client?: string;
}
export const RedisRefusal: Readers<RedisRefusal> = {
  kind: oneOf("unsupported_command", "failed_script", "non_integer_value", "refused_select"),
  command: string,
  count: number,
  ageMs: number,
  client: optional(string),
};

export interface NodeStatus {
  readonly id: string;
  readonly incarnation: string;
  /** Empty until the node knows its cluster */
  readonly clusterId: string;
  readonly peerAddress: string;
  readonly apiUrl: string;
  readonly state: "joining" | "forming" | "running";
  readonly version: string;
  readonly role: "follower" | "preCandidate" | "candidate" | "leader" | "learner";
  /** The current term */
  readonly term: number;
  readonly leader?: Leader;
  /** The commit index */
  readonly commit: number;
  /** The last entry applied to the counters */
  readonly applied: number;
  /** The last log entry */
  readonly last: number;
  /** The first entry still in the log */
  readonly first: number;
  /** The last entry in the latest snapshot */
  readonly snapshot: number;
  /** The number of the latest change */
  readonly revision: number;
  /** The number of counters */
  readonly counters: number;
  /** Ends of counters and of holds that are to come */
  readonly ends: number;
  /** The digest of the whole state; equal on all nodes with the same `applied`. Only for callers who may read every counter */
  readonly digest?: number;
  /** The number of remembered idempotency keys */
  readonly rememberedKeys: number;
  /** How long a key is remembered, in ms of log time */
  readonly idempotencyWindowMs: number;
  /** How often a setting of the cluster has changed */
  readonly settingsChanged: number;
  readonly configuration: Configuration;
  /** The committed cluster version, which decides the features that can be used */
  readonly clusterVersion: number;
  /** Members that are down or run an older version, and so keep the cluster from what this version adds; only on the leader */
  readonly upgradeAwaits?: readonly string[];
  readonly peers: readonly Peer[];
  /** Present when the digests of the nodes differ */
  readonly alarm?: string;
  /** The value of `--election-timeout`, ms */
  readonly electionTimeoutMs?: number;
  /** Redis commands that this node has refused as incompatible; absent if there were none */
  readonly redisRefusals?: readonly RedisRefusal[];
  /** The value of `--writes`: how the node handles a write when it is not the leader */
  readonly writes?: "redirect" | "forward";
  /** How far this node's clock is ahead of the time by which counters end, ms */
  readonly clockAheadMs?: number;
  /** This node has every write that was acknowledged that long ago; absent before it has heard from a leader, ms */
  readonly ageMs?: number;
  /** Since the process started, ms */
  readonly uptimeMs: number;
  /** Whether something needs a token; otherwise everybody may do everything. Absent in pictures of the event stream */
  readonly accessRequired?: boolean;
}
export const NodeStatus: Readers<NodeStatus> = {
  id: string,
  incarnation: string,
  clusterId: string,
  peerAddress: string,
  apiUrl: string,
  state: oneOf("joining", "forming", "running"),
  version: string,
  role: oneOf("follower", "preCandidate", "candidate", "leader", "learner"),
  term: number,
  leader: optional(object(Leader)),
  commit: number,
  applied: number,
  last: number,
  first: number,
  snapshot: number,
  revision: number,
  counters: number,
  ends: number,
  digest: optional(number),
  rememberedKeys: number,
  idempotencyWindowMs: number,
  settingsChanged: number,
  configuration: object(Configuration),
  clusterVersion: number,
  upgradeAwaits: optional(list(string)),
  peers: list(object(Peer)),
  alarm: optional(string),
  electionTimeoutMs: optional(number),
  redisRefusals: optional(list(object(RedisRefusal))),
  writes: optional(oneOf("redirect", "forward")),
  clockAheadMs: optional(number),
  ageMs: optional(number),
  uptimeMs: number,
  accessRequired: optional(boolean),
};

export interface Permissions {
  readonly read?: readonly string[];
  readonly increment?: readonly string[];
  readonly count?: readonly string[];
  readonly write?: readonly string[];
  readonly operate?: readonly string[];
}
export const Permissions: Readers<Permissions> = {
  read: optional(list(string)),
  increment: optional(list(string)),
  count: optional(list(string)),
  write: optional(list(string)),
  operate: optional(list(string)),
};

export interface TokenRateLimit {
  readonly requests: number;
  readonly seconds: number;
}
export const TokenRateLimit: Readers<TokenRateLimit> = {
  requests: number,
  seconds: number,
};

export interface Token {
  readonly name: string;
  readonly may: Permissions;
  readonly tenant?: string;
  readonly rateLimit?: TokenRateLimit;
  readonly created: string;
  readonly expiresAt?: string;
  readonly lastUsed?: string;
}
export const Token: Readers<Token> = {
  name: string,
  may: object(Permissions),
  tenant: optional(string),
  rateLimit: optional(object(TokenRateLimit)),
  created: string,
  expiresAt: optional(string),
  lastUsed: optional(string),
};

export interface CreatedToken {
  readonly name: string;
  readonly token: string;
  readonly may: Permissions;
  readonly tenant?: string;
  readonly rateLimit?: TokenRateLimit;
  readonly expiresAt?: string;
}
export const CreatedToken: Readers<CreatedToken> = {
  name: string,
  token: string,
  may: object(Permissions),
  tenant: optional(string),
  rateLimit: optional(object(TokenRateLimit)),
  expiresAt: optional(string),
};

export interface Problem {
  /** A link to the explanation of the code */
  readonly type: string;
  /** What the code means */
  readonly title: string;
  /** The HTTP status */
  readonly status: number;
  /** What was wrong with this request */
  readonly detail: string;
  /** The request id, which is also in the node's log */
  readonly instance: string;
  /** For programs */
  readonly code: string;
  /** `not-applied`: nothing has changed and nothing will. `unknown`: the write may or may not count */
  readonly outcome: "not-applied" | "unknown";
  /** Wait this long before a retry; also in `Retry-After` */
  readonly retryAfterMs?: number;
  /** The operation of a batch that was refused, from 0 */
  readonly position?: number;
  /** The node that takes writes */
  readonly leader?: Leader;
  /** With NOT_ALLOWED: how the keys begin that you may ask for */
  readonly prefixes?: readonly string[];
  /** With LIMIT_REACHED: the counter's value */
  readonly value?: bigint;
  /** With LIMIT_REACHED: how much could still be added */
  readonly remaining?: bigint;
  /** When the counter ends; absent if it does not */
  readonly expiresAt?: string;
}
export const Problem: Readers<Problem> = {
  type: string,
  title: string,
  status: number,
  detail: string,
  instance: string,
  code: string,
  outcome: oneOf("not-applied", "unknown"),
  retryAfterMs: optional(number),
  position: optional(number),
  leader: optional(object(Leader)),
  prefixes: optional(list(string)),
  value: optional(int64),
  remaining: optional(int64),
  expiresAt: optional(string),
};

export interface WatchOpened {
  /** The watch starts after this revision */
  readonly revision: number;
  /** List the counters with this `minIndex` to get the state that the watch continues from */
  readonly index: number;
  readonly term: number;
  /** With `key=`: the current value, 0 if the counter does not exist */
  readonly value?: bigint;
  /** With `key=`: whether the counter exists */
  readonly exists?: boolean;
}
export const WatchOpened: Readers<WatchOpened> = {
  revision: number,
  index: number,
  term: number,
  value: optional(int64),
  exists: optional(boolean),
};

export interface WatchChange {
  readonly key: string;
  /** The value after the latest change; 0 if the counter was deleted */
  readonly value: bigint;
  /** The number of that change */
  readonly revision: number;
  /** The first revision that the event covers: the previous event's `to` plus 1 */
  readonly from: number;
  /** The last revision that the event covers, and the `id` of the event */
  readonly to: number;
  readonly deleted: boolean;
  /** Present if it was deleted because it has ended */
  readonly expired?: true;
}
export const WatchChange: Readers<WatchChange> = {
  key: string,
  value: int64,
  revision: number,
  from: number,
  to: number,
  deleted: boolean,
  expired: optional(oneOf(true)),
};

export interface WatchResync {
  /** Read the counters again, then continue after this revision */
  readonly revision: number;
  readonly index: number;
  readonly term: number;
  readonly reason: string;
}
export const WatchResync: Readers<WatchResync> = {
  revision: number,
  index: number,
  term: number,
  reason: string,
};

export interface ClusterEvent {
  /** Counts from 1 since the process started */
  readonly seq: number;
  /** Unix time in ms, by the node's clock; only for display */
  readonly atMs: number;
  readonly node: string;
  /** election, role, leader, configuration, snapshot, link, disk, alarm, … */
  readonly kind: string;
  readonly term: number;
  /** The other node, if any */
  readonly peer?: string;
  /** One sentence */
  readonly text: string;
}
export const ClusterEvent: Readers<ClusterEvent> = {
  seq: number,
  atMs: number,
  node: string,
  kind: string,
  term: number,
  peer: optional(string),
  text: string,
};

export interface NodePicture {
  readonly status: NodeStatus;
  /** Unix time in ms, by the node's clock */
  readonly atMs: number;
  /** With `node=*`: the node that serves the stream. Absent in that node's own snapshots */
  readonly via?: string;
  readonly checks: readonly {
    readonly name: string;
    readonly ok: boolean;
    readonly detail: string;
  }[];
  /** How long the node has not heard from a leader, and its election timeout */
  readonly election?: {
    readonly elapsedMs: number;
    readonly timeoutMs: number;
  };
  /** The last entries of the log, oldest first */
  readonly tail: readonly {
    readonly index: number;
    readonly term: number;
    readonly kind: "command" | "noop" | "configuration";
  }[];
  /** The last entry on this node's disk */
  readonly stable: number;
  /** ms */
  readonly commitLatency?: {
    readonly count: number;
    readonly p50: number;
    readonly p99: number;
    readonly max: number;
  };
  /** ms */
  readonly fsync?: {
    readonly count: number;
    readonly p50: number;
    readonly p99: number;
    readonly max: number;
  };
  /** ms */
  readonly apply?: {
    readonly count: number;
    readonly p50: number;
    readonly p99: number;
    readonly max: number;
  };
  /** ms */
  readonly eventLoopDelay?: {
    readonly count: number;
    readonly p50: number;
    readonly p99: number;
    readonly max: number;
  };
  readonly messages: readonly {
    readonly to: string;
    readonly kind: string;
    readonly count: number;
  }[];
  readonly digests: readonly {
    readonly index: number;
    readonly digest: number;
  }[];
  readonly memoryBytes: number;
}

export interface Tally {
  /** Writes that this node acknowledged */
  readonly acknowledgedWrites: number;
  /** The revisions that those writes created: one per counter and command, without replays */
  readonly acknowledgedChanges: number;
  /** Retries that got the result of the first attempt instead of being applied again */
  readonly replays: number;
  readonly reads: number;
  /** Writes that were refused */
  readonly refused: number;
  /** Writes whose outcome is unknown */
  readonly unknown: number;
  /** The revision of this node's state when it started */
  readonly revisionAtStart: number;
}
