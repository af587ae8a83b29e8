/** Options and results of the client. Counter values are bigint; everything else fits a number. */

import type { Int64 } from "./checks.ts";
import type { Place } from "./errors.ts";
import type { Increment, PeriodUnit } from "./increment.ts";
import type { Explicit } from "./readers.ts";
import type * as wire from "./wire.ts";

/** `T` with all fields optional except `Name`. */
type RequiredOnly<T, Name extends keyof T> = Pick<T, Name> & Partial<T>;

export interface ClientOptions {
  /**
   * Base URLs of the nodes, such as `http://127.0.0.1:4000`. At least one that answers; the client learns who leads and,
   * while it works, who else belongs to the cluster.
   */
  readonly urls: readonly string[];
  /** Defaults to the global one. */
  readonly fetch?: typeof fetch;
  /**
   * For https, in Node.js: the certificates of the authorities to trust, in PEM form, in place of those that Node.js knows. The
   * text, not the name of a file. Excludes `fetch`.
   */
  readonly ca?: string;
  /**
   * Sent to every node as a bearer token: says what the client may do where access is required, and gives it a share of its
   * own where nodes limit how much is asked (`--rate-limit`). A function is asked for the first request, and again when a node
   * does not know the token.
   */
  readonly token?: string | (() => string | Promise<string>);
  /** For a whole call, all its attempts and pauses included, in ms. 10,000 by default. */
  readonly timeoutMs?: number;
  /**
   * For the first attempt at each node, in ms; doubled with every further round, so that a paused node costs
   * little and a slow cluster still gets its time. 1,500 by default.
   */
  readonly attemptTimeoutMs?: number;
  /** The first pause after no node could serve, in ms; doubled each round. 50 by default. */
  readonly backoffMsMin?: number;
  /** No pause is longer, except one that a node asked for (`Retry-After`). In ms, 1,000 by default. */
  readonly backoffMsMax?: number;
  /**
   * How often the client asks who belongs to the cluster, while calls are made, in ms: nodes that were added are then
   * asked too, and those that left no more. 1,000 by default; 0 keeps it to `urls`, as behind a load balancer whose
   * nodes cannot be reached from here.
   */
  readonly discoverMs?: number;
  /**
   * How a retried write counts once. `keys`, the default: each write carries an idempotency key, which the cluster
   * remembers, and with which any process may ask for its outcome again. `sessions`: the client opens a session with
   * its first write and numbers its writes; the cluster remembers a few outcomes for each client, however much it
   * writes. For programs that write much. At most 256 writes of one client are then in flight; more wait. A write with
   * an `idempotencyKey` of its own stays outside the session.
   */
  readonly exactlyOnce?: "keys" | "sessions";
}

/** For one call. */
export interface CallOptions {
  /** Ends the call. An aborted write that may have reached the cluster rejects with `OutcomeUnknown`. */
  readonly signal?: AbortSignal;
  /** Replaces the client's `timeoutMs` for this call. */
  readonly timeoutMs?: number;
}

export interface WriteOptions extends CallOptions {
  /**
   * 1 to 255 printable ASCII characters, no space at either end. Made up for each call when left out; give one to make the same write
   * again after an `OutcomeUnknown`, or from another process.
   */
  readonly idempotencyKey?: string;
  /**
   * From an `OutcomeUnknown` of a client with sessions: makes the same write again, which counts once at most. To be
   * asked soon: it is remembered while fewer than 256 writes follow, and until the session expires.
   */
  readonly place?: Place;
}

/** At most one condition; without one the counter is set whatever it is. */
export interface SetOptions extends WriteOptions {
  /** When the counter ends, as in {@link Increment}; `keep`: as before. Without it the counter does not end. */
  readonly expires?: string | Date;
  /** Refused with REVISION_MISMATCH unless the counter's revision is this one; 0: it must not exist. */
  readonly ifRevision?: number;
  /** Refused with REVISION_MISMATCH if the counter exists. */
  readonly ifAbsent?: boolean;
  /** Refused with REVISION_MISMATCH unless the counter exists. */
  readonly ifExists?: boolean;
}

/** At most one condition. */
export interface ExpireOptions extends WriteOptions {
  /** Refused with REVISION_MISMATCH unless the counter's revision is this one. */
  readonly ifRevision?: number;
}

/** At most one condition. */
export interface DeleteOptions extends WriteOptions {
  /** Refused with REVISION_MISMATCH unless the counter's revision is this one. */
  readonly ifRevision?: number;
  /** Refused with REVISION_MISMATCH unless the counter exists. */
  readonly ifExists?: boolean;
}

export interface AllocateOptions extends WriteOptions {
  /** Refused with LIMIT_REACHED if a number above this would be handed out. */
  readonly max?: Int64;
}

export type Counter = wire.CounterRow;

/** The log entry that a response belongs to. */
export type LogPosition = Pick<wire.Counter, "index" | "term">;

/** A counter after a write. */
export type Changed = wire.BatchResult;

/** What an increment, a set or a delete gives; of a deleted counter the value is 0. */
export interface Incremented extends Changed, LogPosition {
  /** Whether this is the outcome of an earlier attempt with the same idempotency key. */
  readonly replayed: boolean;
}

/** Numbers that nobody else gets: `from` to `to`, both included. */
export interface Allocation extends Counter, Omit<wire.Allocated, "count"> {
  /** The size of the range: to - from + 1. */
  readonly count: bigint;
  readonly replayed: boolean;
}

/** How old an answer may be. */
export interface Age {
  /**
   * For a stale read: ms since the node last heard from a leader, `Infinity` if it has not since it started. Otherwise 0.
   */
  readonly ageMs: number;
}

export interface Reading extends Omit<wire.Counter, "ageMs">, Age {}

/**
 * `linearizable` sees every write that was acknowledged before the read began. `stale` answers at once from
 * whatever the asked node has applied.
 */
export type Consistency = "linearizable" | "stale";

export interface ReadOptions extends CallOptions {
  readonly consistency?: Consistency;
  /**
   * Answered only by a state that has applied this entry of the log: with the `index` of a write's answer, a client
   * reads its own write from any node, also with `consistency: "stale"`.
   */
  readonly minIndex?: number;
}

export interface GetOptions extends ReadOptions {
  /** Reads the counter of the current hour, day or month, as increments with `per` count it. */
  readonly per?: PeriodUnit;
  /** With `per`: as for increments. */
  readonly zone?: string;
}

export interface ListOptions extends ReadOptions {
  /** Only counters whose key begins with this. */
  readonly prefix?: string;
  /**
   * Only counters whose whole key matches this glob, as in Redis: `*` any text, `?` one character, `[abc]`, `[a-z]`,
   * `[^a]`; a backslash before any of these takes it as it stands.
   */
  readonly match?: string;
  /** By key (the default), by value from the least up, or from the greatest down. */
  readonly order?: "key" | "value" | "-value";
  /** 1 to 1,000; 100 by default. */
  readonly limit?: number;
  /** From the page before. */
  readonly cursor?: string;
}

export interface Page extends Omit<wire.Page, "next" | "hint" | "ageMs">, Age {
  /** Gives the next page; undefined on the last. */
  readonly cursor: string | undefined;
}

export interface SumOptions extends ReadOptions {
  /** Only counters whose key begins with this. */
  readonly prefix?: string;
  /** Groups by this many `:` segments after the prefix, 0 to 8. 0 by default: no groups. */
  readonly depth?: number;
}

/** The sum of a group of counters, which may exceed 64 bits. `expiresAt` is set only for a group that is a single counter. */
export type GroupSum = wire.GroupSum;

/** `sum` covers all counters, even if `more` says that some groups were left out. */
export interface Sum extends GroupSum, Omit<wire.Sum, "hint" | "ageMs">, Age {}

/** A consistent snapshot of those of the requested counters that exist. */
export interface Selection extends Omit<wire.Selection, "hint" | "ageMs">, Age {
  /** True if more counters matched than the limit of 1,000. */
  readonly more: boolean;
}

/** One operation of a batch; an increment when `op` is left out. */
export type Operation =
  | ({ readonly op?: "increment"; readonly key: string } & Increment)
  /** Refused with REVISION_MISMATCH unless the counter's revision is `ifRevision`; 0: must not exist, "any": must. */
  | {
      readonly op: "set";
      readonly key: string;
      readonly value: Int64;
      readonly expires?: string | Date;
      readonly ifRevision?: number | "any";
    }
  | { readonly op: "delete"; readonly key: string; readonly ifRevision?: number | "any" };

/** The end of a counter, as one operation of a batch. */
export interface ExpireOperation {
  readonly op: "expire";
  readonly key: string;
  readonly expires: string | Date;
  readonly ifRevision?: number | "any";
}

/** Ends the hold of a member, as one operation of a batch: what it added stays (`confirm`), or is taken back. */
export interface SettleOperation {
  readonly op: "confirm" | "release";
  readonly key: string;
  readonly once: string;
}

/** `results` has one item for each operation, in order. */
export interface BatchDone extends wire.BatchDone {
  readonly replayed: boolean;
}

/** A member as one node sees it. */
export type PeerView = Explicit<Pick<wire.Peer, "id" | "api" | "reachable" | "roundTripMs">>;

/** A summary of one node's status. A node whose `state` is `joining` or `forming` does not take part in the cluster yet. */
export interface NodeView
  extends Pick<wire.NodeStatus, "id" | "state" | "clusterId" | "version" | "term" | "commit" | "applied">,
    Explicit<Pick<wire.NodeStatus, "leader" | "revision" | "counters" | "alarm" | "uptimeMs">> {
  /** The URL of the node that responded. */
  readonly url: string;
  /** The random identity of the node's data directory. Undefined until the directory is open, and for older nodes. */
  readonly incarnation: string | undefined;
  /** The node's own addresses, as configured. Undefined for older nodes. */
  readonly peerAddress: string | undefined;
  readonly apiUrl: string | undefined;
  readonly role: string;
  readonly peers: readonly PeerView[];
}

/** The full status of a node of any version, for diagnosis. Fields that the client cannot read are left out. */
export interface StatusReport extends RequiredOnly<Omit<wire.NodeStatus, "peers">, "id" | "clusterId"> {
  readonly peers?: readonly RequiredOnly<wire.Peer, "id" | "reachable">[];
}

/** A node to add, with the values that `status` of the new node shows. */
export type NewMember = wire.Member;

/** Where a member is reached from now on; at least one of the two. */
export type NewAddresses = Partial<Pick<NewMember, "peer" | "api">>;

/** A member as one node sees it. While the voters change, a `joining` or `leaving` member votes in only one of the two sets. */
export interface MemberView extends Explicit<Omit<wire.MemberStatus, "catchUp">> {
  /** Set until a learner has caught up: its progress from 0 to 100, and the estimated time left in ms. */
  readonly catchUp: Explicit<wire.CatchUp> | undefined;
}

/** `seenBy` is the node whose view this is: the leader, while one is known. */
export interface Membership extends Explicit<Omit<wire.Members, "members">> {
  readonly members: readonly MemberView[];
}

/** A change of the membership. One is under way at a time. */
export type MembershipChange =
  /** Becomes a learner: it receives the log and has no vote. */
  | { readonly kind: "add"; readonly member: NewMember }
  /** A learner that has caught up gets a vote. */
  | { readonly kind: "promote"; readonly id: string }
  /** Leaves for good: neither its id nor its data directory can come back. */
  | { readonly kind: "remove"; readonly id: string }
  /** In one change the learner `by` gets a vote and `id` leaves. */
  | { readonly kind: "replace"; readonly id: string; readonly by: string }
  /** Changes the addresses; one that is left out stays. */
  | ({ readonly kind: "move"; readonly id: string } & NewAddresses);

/** The membership once a change is in force. */
export interface MembershipDone extends Pick<wire.Configuration, "voters" | "learners"> {
  /** The log index of the change. Undefined if the response was lost and the member list showed that the change was made. */
  readonly index: number | undefined;
}

/** How many failures the cluster tolerates. */
export type FaultTolerance = wire.FaultTolerance;

/** The effect that a membership change would have. */
export interface MembershipPlan extends Pick<wire.MembershipPlan, "before" | "after"> {
  /** Why the change would be refused now, and what to do about it. */
  readonly refusal: Pick<wire.Refusal, "code" | "detail"> | undefined;
}

/**
 * `read`: values, sums, lists and changes. `count`: increments up and down, holds and sessions. `write`: everything that changes
 * counters. `operate`: members, backups, tokens.
 */
export type Right = keyof wire.Permissions;

/** For each right how the keys begin that it is for. `""` is every key. */
export type Rights = Readonly<wire.Permissions>;

/** What may be done without a token: `everything`, until access is required. */
export type Anyone = Rights | "everything";

export interface CreateTokenOptions extends CallOptions {
  /** After a duration such as `90d`, or at a moment. Without it the token does not expire. */
  readonly expires?: string | Date;
}

/** A newly created token. Its secret text cannot be retrieved again. */
export type NewToken = wire.CreatedToken;

/** `lastUsed` covers only the responding node since it started. Other nodes may have seen a later use. */
export type TokenView = wire.Token;

export interface Tokens {
  readonly tokens: readonly TokenView[];
  readonly anyone: Anyone;
}

/** A backup on its way. It has arrived whole once `stream` has ended after `bytes` bytes. */
export interface BackupDownload {
  readonly stream: ReadableStream<Uint8Array>;
  readonly bytes: number;
  /** The last entry of the log that is in it. */
  readonly index: number;
  readonly term: number;
  /** Of the counters inside, to compare with that of a node. */
  readonly digest: number;
  /** Of the snapshot inside, 64 hex digits. */
  readonly sha256: string;
  /** The name that the node proposes. */
  readonly filename: string;
}

/** What happens to the connection beneath a stream. */
export type Connection =
  | { readonly kind: "connected"; readonly url: string }
  /** The stream reconnects by itself, at another node if necessary. */
  | { readonly kind: "lost"; readonly url: string; readonly reason: string };

/** What all streams can be given. */
export interface StreamOptions {
  /** Ends the stream: the loop over it ends, without an error. */
  readonly signal?: AbortSignal;
  /** Maximum silence of a connection, in ms. 40,000 by default; nodes send a heartbeat every 10 s. */
  readonly silenceMs?: number;
  /**
   * How long to look for a node before the stream ends with `Unavailable`, in ms. By default the client's `timeoutMs`
   * for the first connection, and no limit afterwards.
   */
  readonly giveUpMs?: number;
  /** Called when a connection is made, and when it is lost. */
  readonly onConnection?: (connection: Connection) => void;
}

/** What to watch: one counter, those of a prefix, or, with neither, all. */
export interface WatchOptions extends StreamOptions {
  readonly key?: string;
  readonly prefix?: string;
  /** Continues after this revision: `to` of the last change that was seen. By default the watch begins now. */
  readonly after?: number;
  /** Of the revision to begin at: `linearizable` by default; `stale`: whatever the asked node has. */
  readonly consistency?: Consistency;
}

/** An event of a watch. */
export type WatchEvent = WatchOpen | WatchChange | WatchResync;

/**
 * The first event of a watch without `after`. To have the state too, list it with `minIndex: index` now: what changes
 * from here on comes as a change.
 */
export interface WatchOpen extends Omit<wire.WatchOpened, "value" | "exists"> {
  readonly kind: "open";
  /** Of a watch of one key. */
  readonly counter: { readonly value: bigint; readonly exists: boolean } | undefined;
}

/**
 * A counter has changed. Changes of one key that follow each other closely come as one, with the latest value. On one
 * connection the ranges `from` to `to` follow each other without gap or overlap. Pass `to` as `after` to resume in a later watch.
 */
export interface WatchChange extends wire.WatchChange {
  readonly kind: "change";
}

/**
 * The cluster no longer remembers some changes that were missed: read the counters again. From here on no change is
 * missed.
 */
export interface WatchResync extends wire.WatchResync {
  readonly kind: "resync";
}

export interface ClusterEventOptions extends StreamOptions {
  /** Also sends pictures of the node at this interval, 50 to 5,000 ms, and at once when its role changes. */
  readonly pictures?: number;
}

/** What one node tells of itself. */
export type ClusterStreamEvent =
  | { readonly kind: "event"; readonly event: ClusterEvent }
  | { readonly kind: "picture"; readonly picture: NodePicture }
  /** Events were missed: the node was started anew, or another one answers, or they were too many. */
  | { readonly kind: "resync" };

/** Something that happened to a node or that it noticed. */
export type ClusterEvent = wire.ClusterEvent;

export type NodeRole = wire.NodeStatus["role"];

export type PictureMember = wire.Member;

/** While `outgoing` is not empty, the voters are changing, and decisions need a majority of both sets. */
export type PictureConfiguration = RequiredOnly<
  wire.Configuration,
  "voters" | "outgoing" | "learners" | "members"
>;

/** Another member, as seen by the node that took the status snapshot. Only the leader knows `match` and `state`. */
export type PicturePeer = RequiredOnly<wire.Peer, "id" | "api" | "reachable">;

/** The fields of the status that every released server sends. */
type AlwaysInStatus =
  | ("id" | "clusterId" | "apiUrl" | "state" | "version" | "role" | "term" | "uptimeMs")
  | ("commit" | "applied" | "last" | "first" | "snapshot" | "revision" | "counters");

export interface PictureStatus
  extends RequiredOnly<Omit<wire.NodeStatus, "configuration" | "peers">, AlwaysInStatus> {
  readonly configuration: PictureConfiguration;
  readonly peers: readonly PicturePeer[];
}

/** Percentiles of one kind of duration since the previous status snapshot, in ms. */
export type PictureSpread = NonNullable<wire.NodePicture["fsync"]>;

/** One of the last 40 entries of the log. */
export type PictureEntry = wire.NodePicture["tail"][number];

/** The messages of one kind, such as `append` or `heartbeat`, sent to one peer since the previous status snapshot. */
export type PictureMessages = wire.NodePicture["messages"][number];

/** Counted since the node's process started. */
export type PictureTally = wire.Tally;

/**
 * A status snapshot of one node. Fields whose value the node does not know are absent. `checks` are the readiness checks.
 * `digests` are the state digests at the most recently compared indexes, newest last; it is empty if `status.digest` is absent.
 */
export interface NodePicture extends Omit<wire.NodePicture, "status"> {
  readonly status: PictureStatus;
  readonly tally: PictureTally;
}
