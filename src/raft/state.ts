/** The state of a node (figure 2 of the paper), its roles, and the transitions that several rules share. */

import { assert, type Prng } from "../base/index.ts";
import type { Backlog } from "./backlog.ts";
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
  /** How many ticks this node, as leader, waits for a disk that a voter's disk outpaces. */
  readonly diskBackoff: Backoff;
  /** Ticks since this process started. */
  uptimeTicks: number;
  term: Term;
  vote: NodeId | undefined;
  role: Role;
  /** The first pre-vote that this node has granted for a term, and how many ticks ago. */
  support: { readonly to: NodeId; readonly term: Term; ticks: number } | undefined;
  /** The latest durable snapshot of this node. */
  snapshot: SnapshotMeta | undefined;
  /** Bytes of this leader's proposals that are not committed. */
  uncommittedBytes: number;
  /**
   * Added to the id of each forwarded read. Drawn at each start, because ids begin again then: a late answer to the
   * process before must not match a read of this one (T30).
   */
  readonly forwardedBase: number;
  /** The contents of the next Ready. */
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
  /** Whether it has voted in this role and waits for the result. */
  hasVoted: boolean;
  readonly forwarded: ForwardedReads;
}

interface PreCandidate {
  readonly kind: "preCandidate";
  readonly votes: Map<NodeId, boolean>;
  /** Whether it yields to another pre-candidate. Grants in this round then no longer count. */
  hasYielded: boolean;
  ticks: number;
  timeout: number;
}

interface Candidate {
  readonly kind: "candidate";
  readonly votes: Map<NodeId, boolean>;
  /** Voters that granted the pre-vote. All of them if the leader hands over, which skips the pre-vote. */
  readonly supporters: Set<NodeId>;
  /** How often it has requested votes in this term. */
  rounds: number;
  ticks: number;
  timeout: number;
}

export interface Leader {
  readonly kind: "leader";
  readonly progress: Map<NodeId, Progress>;
  /** For the peers that lack compacted entries, or will after the snapshot that they are receiving. */
  readonly backlogs: Map<NodeId, Backlog>;
  readonly reads: ReadRounds;
  /** The first entry of the term. No read is answered before it is committed (§8). */
  readonly opened: Index;
  heartbeatTicks: number;
  quorumTicks: number;
  commitTicks: number;
  /** The commit index at the latest quorum check. A learner that holds it has caught up (R7). */
  earlierCommit: Index;
  /** Ticks for which a voter's disk has been ahead while this leader's own disk did not answer. */
  outpacedTicks: number;
  transfer: Transfer | undefined;
}

interface Transfer {
  readonly to: NodeId;
  ticks: number;
}

/** Enters the follower role. Only a higher term clears the vote (T05). */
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

/** Fails all reads that depend on the current role. Their owners retry them. */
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
 * Whether this leader refuses proposals: during a transfer, or because the configuration in force removes it (R6). It
 * would never learn the outcome of later proposals, since nobody replicates to a removed node.
 */
export function isHandingOver({ role, log, self }: State): boolean {
  return role.kind === "leader" && (role.transfer !== undefined || !isVoter(log.configuration, self));
}

/** Draws an election timeout, a new one each time, so that split votes resolve (§5.2, T13). */
export function randomTimeout({ prng, settings }: State): number {
  return prng.between(settings.electionTicks, 2 * settings.electionTicks - 1);
}

type Body<M> = M extends Message ? Omit<M, "from" | "to" | "term"> : never;

export function send(state: State, to: NodeId, body: Body<Message>): void {
  sendInTerm(state, to, { term: state.term, body });
}

/** For pre-votes and their grants, which carry the term that would be campaigned for. */
export function sendInTerm(state: State, to: NodeId, what: { term: Term; body: Body<Message> }): void {
  state.outbox.push({ ...what.body, from: state.self, to, term: what.term } as Message);
}

export function traceRole(state: State, why: string): void {
  state.trace.push({ kind: "role", role: roleKind(state), term: state.term, why });
}

/**
 * A disk has stalled after this many election timeouts without an answer: 3 s by default. Many disks need a second for
 * a sync now and then, and a write that just missed it waits for the next one as well.
 */
const STALL_TIMEOUTS = 10;

export function hasStalled({ durability, settings }: State): boolean {
  return durability.isGivenUp || durability.waitingTicks >= STALL_TIMEOUTS * settings.electionTicks;
}
