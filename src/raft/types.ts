/**
 * Log entries, configurations and messages. `Term`, `Index` and `NodeId` are branded, so that mixing them up does not
 * compile.
 */

import { assert, type Hash52, hash52, NODE_ID } from "../base/index.ts";

declare const brand: unique symbol;

/** A safe integer; 0 before the first election. */
export type Term = number & { readonly [brand]: "Term" };
/** A position in the log, a safe integer. The first entry is at 1. */
export type Index = number & { readonly [brand]: "Index" };
/** The name of a node: 1 to 32 characters from `a-z 0-9 -`. A cluster never reuses an id. */
export type NodeId = string & { readonly [brand]: "NodeId" };
/** Identifies a proposal. The caller of `Raft.step` chooses the id, which must be unique within the process. */
export type ProposalId = number;
/** One attempt at a linearizable read. Unique within a process: a retry needs a new id. */
export type ReadId = number;

/** Identifies an entry: at most one ever has this index and term (§5.3). */
export interface EntryId {
  readonly index: Index;
  readonly term: Term;
}

interface EntryBase extends EntryId {
  /**
   * The hash of this entry, chained to the previous entry's hash ({@link chainHash}). Equal hashes
   * mean equal logs up to this entry.
   */
  readonly chain: Hash52;
}

/**
 * A log entry. A leader appends a `noop` as the first entry of its term (§8). A `configuration` takes effect as soon as
 * it is appended (§6).
 */
export type Entry =
  | (EntryBase & { readonly kind: "noop" })
  | (EntryBase & { readonly kind: "command"; readonly data: Uint8Array; readonly crc: number })
  | (EntryBase & { readonly kind: "configuration"; readonly configuration: Configuration });

/** The contents of an entry, without its position and chain hash. */
export type EntryBody =
  | { readonly kind: "noop" }
  | { readonly kind: "command"; readonly data: Uint8Array; readonly crc: number }
  | { readonly kind: "configuration"; readonly configuration: Configuration };

/** The persistent state from figure 2 of the paper, apart from the log. */
export interface HardState {
  readonly term: Term;
  readonly vote: NodeId | undefined;
  /**
   * A lower bound of the commit index. The stored value may lag, because it is written only along with other changes
   * (rule P8 in DESIGN.md).
   */
  readonly commit: Index;
}

/** A position in the log, with everything needed to continue from it when all earlier entries are gone. */
export interface SnapshotMeta extends EntryId {
  /** The chain hash of the entry at `index`; 0 at index 0. */
  readonly chain: Hash52;
  /** The configuration in force at `index`. */
  readonly configuration: Configuration;
  /** The index of the configuration's entry; 0 for the initial configuration. */
  readonly configurationIndex: Index;
}

export interface Member {
  readonly id: NodeId;
  /** The random id of the member's data directory: 32 hex digits. */
  readonly incarnation: string;
  readonly peer: string;
  readonly api: string;
}

/** A former member. Its id and its incarnation can never rejoin the cluster (rule R9 in DESIGN.md). */
export type RemovedMember = Pick<Member, "id" | "incarnation">;

/**
 * The members of the cluster. While `outgoing` is not empty, the configuration is joint (§6): every decision needs a
 * majority of `voters` and a majority of `outgoing`. Learners receive the log but do not vote.
 */
export interface Configuration {
  readonly voters: readonly NodeId[];
  readonly outgoing: readonly NodeId[];
  readonly learners: readonly NodeId[];
  /** The voters, outgoing voters and learners, sorted by id. */
  readonly members: readonly Member[];
  /** All former members, sorted by id. */
  readonly removed: readonly RemovedMember[];
  /**
   * The cluster version: a protocol version that every member supports, which determines what the log may contain (see
   * `src/base/versions.ts`). The version never decreases. An absent field means `FIRST_VERSION`, which did not have
   * this field yet.
   */
  readonly version?: number;
  /** Set if the cluster was created with Redis databases enabled. Raft only carries it. */
  readonly databases?: true;
}

/**
 * A change of the configuration (§6). One change can add, promote, remove and move several nodes. Only one change is in
 * progress at a time.
 */
export interface ConfigurationChange {
  /** New learners, with ids that this cluster has never used. */
  readonly add: readonly Member[];
  /** Learners to make voters. They must have caught up (rule R7 in DESIGN.md). */
  readonly promote: readonly NodeId[];
  /** Voters or learners to remove permanently. */
  readonly remove: readonly NodeId[];
  /** Members with new addresses. A member's id and incarnation must stay the same. */
  readonly move: readonly Member[];
  readonly version?: number;
  /** Sets `Configuration.databases`, together with `version`. */
  readonly databases?: true;
}

interface Envelope {
  readonly from: NodeId;
  readonly to: NodeId;
  /** The sender's term. A pre-vote request and a granted pre-vote carry the term of the proposed election instead. */
  readonly term: Term;
}

/** Asks whether the receiver would vote for the sender. The request changes no term or vote (thesis §9.6). */
type RequestPreVote = Envelope & { readonly kind: "requestPreVote"; readonly last: EntryId };
type PreVoteResponse = Envelope & { readonly kind: "preVoteResponse"; readonly granted: boolean };

/**
 * RequestVote (§5.2). `transfer` means that the leader asked for this election, so voters do not
 * ignore the request even though the leader is alive.
 */
type RequestVote = Envelope & {
  readonly kind: "requestVote";
  readonly last: EntryId;
  readonly transfer: boolean;
};
type VoteResponse = Envelope & { readonly kind: "voteResponse"; readonly granted: boolean };

/**
 * AppendEntries (§5.3). `previousChain` is the chain hash at `previous`, with which the follower verifies that its log
 * equals the leader's up to that entry.
 */
type Append = Envelope & {
  readonly kind: "append";
  readonly previous: EntryId;
  readonly previousChain: Hash52;
  readonly entries: readonly Entry[];
  readonly commit: Index;
};
type AppendResponse = Envelope & { readonly kind: "appendResponse" } & (
    | { readonly ok: true; readonly match: Index }
    | {
        readonly ok: false;
        /** `previous.index` of the refused message. */
        readonly rejected: Index;
        /** The latest entry of the follower that may match the leader's log. */
        readonly hint: EntryId;
      }
  );

/**
 * Keeps followers from campaigning. The response echoes `round`, which confirms the sender's leadership for the
 * linearizable reads of that round (thesis §6.4).
 */
type Heartbeat = Envelope & {
  readonly kind: "heartbeat";
  /**
   * The index up to which the receiver may commit. It never exceeds what the receiver is known to
   * have.
   */
  readonly commit: Index;
  /**
   * The leader's commit index. A follower uses it only to measure its own lag, and must not commit up to it (known bug
   * T16 in test/raft/bugs.ts).
   */
  readonly leaderCommit: Index;
  readonly round: number;
};
type HeartbeatResponse = Envelope & { readonly kind: "heartbeatResponse"; readonly round: number };

/** Leadership transfer (thesis §3.10): campaign now, without a pre-vote. */
type TimeoutNow = Envelope & { readonly kind: "timeoutNow" };

/**
 * A follower's request for a read index. The response echoes `id`, which must differ from the ids
 * used before the follower's last restart.
 */
type ReadIndexRequest = Envelope & { readonly kind: "readIndex"; readonly id: ReadId };
type ReadIndexResponse = Envelope & { readonly kind: "readIndexResponse"; readonly id: ReadId } & (
    | {
        readonly ok: true;
        readonly index: Index;
        /**
         * The cluster time on the leader when the response was sent. Raft does not use the value, and only passes it to
         * the caller.
         */
        readonly time?: number;
      }
    | { readonly ok: false }
  );

export type Message =
  | RequestPreVote
  | PreVoteResponse
  | RequestVote
  | VoteResponse
  | Append
  | AppendResponse
  | Heartbeat
  | HeartbeatResponse
  | TimeoutNow
  | ReadIndexRequest
  | ReadIndexResponse;

export type MessageKind = Message["kind"];
export type MessageOf<K extends MessageKind> = Extract<Message, { kind: K }>;

/** @throws {InvariantViolation} unless `value` is a safe whole number of at least 0. */
export function term(value: number): Term {
  assert(Number.isSafeInteger(value) && value >= 0, "term: a safe whole number of at least 0");
  return value as Term;
}

/** @throws {InvariantViolation} unless `value` is a safe whole number of at least 0. */
export function index(value: number): Index {
  assert(Number.isSafeInteger(value) && value >= 0, "index: a safe whole number of at least 0");
  return value as Index;
}

export function isNodeId(value: unknown): value is NodeId {
  return typeof value === "string" && NODE_ID.test(value);
}

/** @throws {InvariantViolation} unless {@link isNodeId}. */
export function nodeId(value: string): NodeId {
  assert(isNodeId(value), "node id: 1 to 32 of a-z, 0-9 and inner -");
  return value as NodeId;
}

export function next(at: Index): Index {
  return (at + 1) as Index;
}

export function before(at: Index): Index {
  assert(at > 0, "index: nothing comes before 0");
  return (at - 1) as Index;
}

export function minIndex(a: Index, b: Index): Index {
  return a < b ? a : b;
}

/** The size of an entry as it counts towards limits, in bytes. */
export function entryBytes(entry: EntryBody): number {
  return entry.kind === "command" ? 64 + entry.data.length : 64;
}

/** Returns the chain hash of an entry, given the chain hash of the previous entry. */
export function chainHash(previous: Hash52, id: EntryId, body: EntryBody): Hash52 {
  switch (body.kind) {
    case "noop":
      return hash52([previous, id.index, id.term, 0]);
    case "command":
      return hash52([previous, id.index, id.term, 1, body.crc, body.data.length]);
    case "configuration":
      return hash52([previous, id.index, id.term, 2, JSON.stringify(canonical(body.configuration))]);
  }
}

/** Converts a configuration to nested arrays in a fixed order, so that equal configurations have equal JSON. */
function canonical(configuration: Configuration): unknown {
  const { voters, outgoing, learners, members, removed, version } = configuration;
  const all = members.map((m) => [m.id, m.incarnation, m.peer, m.api]);
  const lists = [voters, outgoing, learners, all, removed.map((r) => [r.id, r.incarnation])];
  if (configuration.databases === true) return [...lists, version, true];
  return version === undefined ? lists : [...lists, version];
}
