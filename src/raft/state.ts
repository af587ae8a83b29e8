/** The state of a node (figure 2 of the paper), its roles, and the transitions that several rules share. */

import { assert, type Prng } from "../base/index.ts";
import type { Backlog } from "./backlog-buffer.ts";
import type { Backoff } from "./backoff.ts";
import { isVoter } from "./configuration.ts";
import type { DurabilityTracker, Outbox } from "./durability.ts";
import type { ConfirmedRead, EntriesToLoad, RaftSettings, RoleKind, TraceEvent } from "./events.ts";
import type { RaftLog } from "./log.ts";
import type { Progress } from "./progress.ts";
import type { Proposals } from "./proposals.ts";
import { ForwardedReads, type ReadRounds } from "./reads.ts";
import type { Index, Message, NodeId, ReadId, SnapshotMeta, Term } from "./types.ts";

export interface State {
  readonly self: NodeId;
  readonly settings: RaftSettings;
  readonly prng: Prng;
  readonly log: RaftLog;
  readonly durability: DurabilityTracker;
  readonly outbox: Outbox;
  readonly proposals: Proposals;
  /**
   * How many ticks this node, as leader, waits before it steps down because its disk is much slower than another
   * voter's.
   */
  readonly diskBackoff: Backoff;
  uptimeTicks: number;
  term: Term;
  vote: NodeId | undefined;
  role: Role;
  /** The candidate to which this node granted its pre-vote for `term`, and the ticks since the first such grant. */
  support: { readonly to: NodeId; readonly term: Term; ticks: number } | undefined;
  snapshot: SnapshotMeta | undefined;
  /** Bytes of this leader's proposals that are not committed. */
  uncommittedBytes: number;
  /**
   * An offset added to the id of each read that is forwarded to the leader. The offset is random for each process,
   * because read ids start again after a restart, and a late response to the previous process must not match a new read
   * (known bug T30 in test/raft/bugs.ts).
   */
  readonly forwardedBase: number;
  /** This field and the following ones collect the output of the next `Raft.ready` call. */
  readonly reads: ConfirmedRead[];
  readonly readsFailed: ReadId[];
  readonly sendSnapshot: { readonly to: NodeId; readonly snapshot: SnapshotMeta }[];
  readonly loadEntries: EntriesToLoad[];
  readonly trace: TraceEvent[];
}

type Role = Follower | PreCandidate | Candidate | Leader;

export interface Follower {
  readonly kind: "follower";
  leader: NodeId | undefined;
  /** Ticks since this node heard from `leader`, or since it entered the role. */
  ticks: number;
  timeout: number;
  /** Whether this node has voted since it became a follower, and is waiting for the result. */
  hasVoted: boolean;
  readonly forwarded: ForwardedReads;
}

interface PreCandidate {
  readonly kind: "preCandidate";
  readonly votes: Map<NodeId, boolean>;
  /**
   * Whether this node has yielded to another pre-candidate. If so, the pre-votes that it receives in this round are
   * ignored.
   */
  hasYielded: boolean;
  ticks: number;
  timeout: number;
}

interface Candidate {
  readonly kind: "candidate";
  readonly votes: Map<NodeId, boolean>;
  /**
   * The voters that granted the pre-vote. In a leadership transfer, which skips the pre-vote, this
   * is all voters.
   */
  readonly supporters: Set<NodeId>;
  /** The number of rounds of vote requests sent in this term. */
  rounds: number;
  ticks: number;
  timeout: number;
}

export interface Leader {
  readonly kind: "leader";
  readonly progress: Map<NodeId, Progress>;
  /**
   * The compacted or unloaded entries kept for each peer that lacks them. This includes a peer that is receiving a snapshot, and
   * will need the entries after that snapshot.
   */
  readonly backlogs: Map<NodeId, Backlog>;
  /** The latest entry that the disk could not return for a backlog; 0 if there is none. */
  unreadable: Index;
  readonly reads: ReadRounds;
  /** The index of the first entry of this leader's term. No read is answered until that entry is committed (§8). */
  readonly opened: Index;
  heartbeatTicks: number;
  quorumTicks: number;
  commitTicks: number;
  /**
   * The commit index at the latest quorum check. A learner whose log reaches this index counts as caught up (rule R7 in
   * DESIGN.md).
   */
  earlierCommit: Index;
  /**
   * For how many ticks another voter has had more entries on disk than this leader. The count restarts whenever one of
   * the leader's own writes completes.
   */
  outpacedTicks: number;
  transfer: Transfer | undefined;
}

interface Transfer {
  readonly to: NodeId;
  ticks: number;
}

/** Enters the follower role. Only a higher term clears the vote (known bug T05 in test/raft/bugs.ts). */
export function becomeFollower(
  state: State,
  into: { readonly term: Term; readonly leader: NodeId | undefined; readonly why: string },
): void {
  assert(into.term >= state.term, "election: terms never go back");
  leaveRole(state);
  if (into.term > state.term) {
    state.term = into.term;
    state.vote = undefined;
  }
  state.role = {
    kind: "follower",
    leader: into.leader,
    ticks: 0,
    timeout: randomTimeout(state),
    hasVoted: false,
    forwarded: new ForwardedReads(),
  };
  traceRole(state, into.why);
  state.trace.push({ kind: "leader", leader: into.leader, term: state.term });
}

/** Fails all reads that depend on the current role. The callers retry them. */
export function leaveRole(state: State): void {
  const { role } = state;
  if (role.kind === "follower") state.readsFailed.push(...role.forwarded.takeAll());
  if (role.kind !== "leader") return;
  for (const read of role.reads.takeAll()) {
    if (read.origin === state.self) state.readsFailed.push(read.id);
    else send(state, read.origin, { kind: "readIndexResponse", id: read.id, ok: false });
  }
  if (role.transfer !== undefined) state.trace.push({ kind: "transfer", to: role.transfer.to, ended: true });
  state.uncommittedBytes = 0;
}

export function roleKind(state: State): RoleKind {
  if (state.role.kind !== "follower") return state.role.kind;
  return isVoter(state.log.configuration, state.self) ? "follower" : "learner";
}

export function leaderOf(state: State): NodeId | undefined {
  if (state.role.kind === "leader") return state.self;
  return state.role.kind === "follower" ? state.role.leader : undefined;
}

/** Whether this node leads or has heard from a leader within an election timeout (thesis §4.2.3). */
export function hasLiveLeader(state: State): boolean {
  const { role, settings } = state;
  if (role.kind === "leader") return true;
  return role.kind === "follower" && role.leader !== undefined && role.ticks < settings.electionTicks;
}

/**
 * Whether this leader refuses proposals, because it is transferring leadership or because the active configuration
 * removes it (rule R6 in DESIGN.md). A removed leader would never learn the outcome of later proposals, since no node
 * replicates to it.
 */
export function isHandingOver({ role, log, self }: State): boolean {
  return role.kind === "leader" && (role.transfer !== undefined || !isVoter(log.configuration, self));
}

/**
 * Picks a new random election timeout each time, so that split votes resolve (§5.2; known bug T13 in
 * test/raft/bugs.ts).
 */
export function randomTimeout({ prng, settings }: State): number {
  return prng.between(settings.electionTicks, 2 * settings.electionTicks - 1);
}

type Body<M> = M extends Message ? Omit<M, "from" | "to" | "term"> : never;

export function send(state: State, to: NodeId, body: Body<Message>): void {
  sendInTerm(state, to, { term: state.term, body });
}

/**
 * Sends a message with an explicit term. Pre-votes and their grants need this, because they carry
 * the term of the proposed election.
 */
export function sendInTerm(state: State, to: NodeId, what: { term: Term; body: Body<Message> }): void {
  state.outbox.push({ ...what.body, from: state.self, to, term: what.term } as Message);
}

export function traceRole(state: State, why: string): void {
  state.trace.push({ kind: "role", role: roleKind(state), term: state.term, why });
}

/**
 * A disk counts as stalled after a write has been pending for this many election timeouts (3 s by default). The limit
 * is generous because many disks occasionally take a second to sync, and a write that arrives during one sync also
 * waits for the next.
 */
const STALL_TIMEOUTS = 10;

export function hasStalled({ durability, settings }: State): boolean {
  return durability.isGivenUp || durability.waitingTicks >= STALL_TIMEOUTS * settings.electionTicks;
}
