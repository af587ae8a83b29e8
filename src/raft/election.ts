/**
 * Elections, in the order in which they happen: a node that stops hearing from its leader requests
 * pre-votes (thesis §9.6), then enters the next term and requests votes (§5.2, §5.4.1).
 */

import { assert } from "../base/index.ts";
import { isQuorum, isVoter, tally } from "./configuration.ts";
import { becomeLeader } from "./leader.ts";
import { isUpToDate } from "./log.ts";
import {
  becomeFollower,
  hasLiveLeader,
  hasStalled,
  leaderOf,
  leaveRole,
  randomTimeout,
  type State,
  send,
  sendInTerm,
  traceRole,
} from "./state.ts";
import { type MessageOf, type NodeId, type Term, term } from "./types.ts";

/**
 * After granting a pre-vote, a node withholds pre-votes from other candidates for this many election timeouts. The
 * first candidate is assumed to have written its own vote to disk by then. `raftally doctor` checks this assumption
 * against the disk's latency (`timeoutAdvice`).
 */
const SUPPORT_TIMEOUTS = 4;
/**
 * Once a voter has refused, a candidate sends at most this many rounds of vote requests in one term. It then starts a
 * new election, because the voters that have not responded may be dead.
 */
const ROUNDS_MAX = 3;

/**
 * Whether this node may campaign. It must be a voter in the current or the committed configuration (rule R4 in
 * DESIGN.md), must not be installing a snapshot, and must have a working disk.
 */
export function mayCampaign(state: State): boolean {
  const { log, durability, self } = state;
  return (
    (isVoter(log.configuration, self) || isVoter(log.committedConfiguration, self)) &&
    !durability.installing &&
    !hasStalled(state)
  );
}

/**
 * Called when a link to a peer comes up. A node without a leader then campaigns within half an election timeout, so
 * that a freshly started cluster elects a leader as soon as a majority is connected. If the cluster already has a
 * leader, the peers refuse the pre-vote. The delay before campaigning is random and chosen only once, so that nodes do
 * not all campaign at the same time.
 */
export function campaignSoon(state: State): void {
  const { prng, role, settings } = state;
  if (role.kind === "leader" || role.kind === "candidate" || leaderOf(state) !== undefined) return;
  // Campaigning would disrupt the election in which this node has just voted.
  if (role.kind === "follower" && role.hasVoted) return;
  const soon = Math.ceil(settings.electionTicks / 2);
  if (role.timeout - role.ticks <= soon) return;
  role.ticks = role.timeout - prng.between(1, soon);
}

/**
 * Starts a pre-vote, which checks whether this node could win before it disrupts the cluster with a
 * new term.
 */
export function preCampaign(state: State): void {
  assert(state.role.kind !== "leader", "election: a leader does not campaign");
  leaveRole(state);
  const votes = new Map<NodeId, boolean>();
  state.role = { kind: "preCandidate", votes, hasYielded: false, ticks: 0, timeout: randomTimeout(state) };
  traceRole(state, "no word from a leader");
  state.trace.push({ kind: "leader", leader: undefined, term: state.term });
  for (const id of otherVoters(state)) requestPreVote(state, id);
  countPreVote(state, state.self, true);
}

function requestPreVote(state: State, to: NodeId): void {
  const asked = term(state.term + 1);
  sendInTerm(state, to, { term: asked, body: { kind: "requestPreVote", last: lastEntryId(state) } });
}

/**
 * Handles a pre-vote request, without changing the term, vote or timer and without writing to disk. While this node has
 * a live leader, it ignores requests from all other nodes. A request from the leader itself is handled, because the
 * leader may have stepped down (known bug T09 in test/raft/bugs.ts).
 */
export function handleRequestPreVote(state: State, message: MessageOf<"requestPreVote">): void {
  const leader = leaderOf(state);
  if (hasLiveLeader(state) && leader !== message.from && message.term >= state.term) return;
  const granted = message.term > state.term && isUpToDate(message.last, state.log.last);
  if (granted && !mayGrantPreVote(state, message)) return;
  // A refusal carries our own term, so that a sender with an older term learns of it (known bug T08 in
  // test/raft/bugs.ts).
  const responseTerm = granted ? message.term : state.term;
  sendInTerm(state, message.from, { term: responseTerm, body: { kind: "preVoteResponse", granted } });
}

/** Whether this node can grant the pre-vote without taking votes from another candidate. */
function mayGrantPreVote(state: State, message: MessageOf<"requestPreVote">): boolean {
  return !mayBeDecided(state, message) && !takesPrecedence(state, message) && supports(state, message);
}

/**
 * Whether this node is still writing a vote to disk that could decide the current term's election. If so, a pre-vote
 * for the next term is premature. The exception is a vote for the node that now requests the pre-vote, because that
 * node has given up on the current term.
 */
function mayBeDecided(state: State, { from, term: asked }: MessageOf<"requestPreVote">): boolean {
  return asked === state.term + 1 && from !== state.vote && isRecordingVote(state);
}

/**
 * Whether this node is also a pre-candidate and takes precedence over the sender. Two nodes often time out together,
 * and if each granted the other's pre-vote, both would campaign and split the vote. The node with the shorter log
 * therefore yields until its next round. If the logs are equal, the node with the higher id yields.
 */
function takesPrecedence(state: State, { from, term: asked, last }: MessageOf<"requestPreVote">): boolean {
  const { role, self, log } = state;
  if (role.kind !== "preCandidate") return false;
  const isFirst = asked === state.term + 1 && isUpToDate(log.last, last) && self < from;
  if (isFirst && !role.hasYielded && !role.votes.has(from)) {
    // Request the sender's pre-vote again. The sender may have ignored this node's first request, because the sender
    // still had a leader then.
    requestPreVote(state, from);
    return true;
  }
  role.hasYielded = true;
  return false;
}

/**
 * Whether this node may grant a pre-vote to `from`. A node supports only one candidate per term, because that candidate
 * may still be writing its own vote to disk. After `SUPPORT_TIMEOUTS` election timeouts the node grants pre-votes to
 * other candidates too, so that the cluster does not wait for a candidate that cannot win.
 */
function supports(state: State, { from, term: asked }: MessageOf<"requestPreVote">): boolean {
  const { support, settings } = state;
  if (support?.term !== asked) {
    state.support = { to: from, term: asked, ticks: 0 };
    return true;
  }
  if (support.to === from || support.ticks >= SUPPORT_TIMEOUTS * settings.electionTicks) return true;
  if (support.ticks > settings.heartbeatTicks || support.to < from) return false;
  state.support = { ...support, to: from };
  return true;
}

export function handlePreVoteResponse(state: State, message: MessageOf<"preVoteResponse">): void {
  if (state.role.kind === "candidate" && message.granted && message.term === state.term)
    state.role.supporters.add(message.from);
  if (state.role.kind !== "preCandidate") return;
  if (message.granted && message.term !== state.term + 1) return;
  countPreVote(state, message.from, message.granted);
}

function countPreVote(state: State, from: NodeId, granted: boolean): void {
  const { role } = state;
  assert(role.kind === "preCandidate", "election: pre-votes are counted by a pre-candidate");
  if (role.hasYielded || !isVoter(state.log.configuration, from)) return;
  if (!role.votes.has(from)) role.votes.set(from, granted);
  switch (tally(state.log.configuration, role.votes)) {
    case "won":
      return campaign(state, false);
    case "lost":
      return becomeFollower(state, { term: state.term, leader: undefined, why: "the pre-vote was lost" });
    case "pending":
  }
}

/**
 * Enters the next term and votes for this node. The vote requests are sent once the vote and the whole log are durable
 * (rule P3 in DESIGN.md).
 */
function campaign(state: State, transfer: boolean): void {
  assert(state.role.kind !== "leader", "election: a leader does not campaign");
  leaveRole(state);
  const { role } = state;
  const asked = role.kind === "preCandidate" ? [...role.votes.keys()].filter((id) => role.votes.get(id)) : [];
  const supporters = new Set(transfer ? otherVoters(state) : asked);
  state.term = term(state.term + 1);
  state.vote = state.self;
  state.role = {
    kind: "candidate",
    votes: new Map(),
    supporters,
    rounds: 1,
    ticks: 0,
    timeout: randomTimeout(state),
  };
  traceRole(state, transfer ? "the leader hands over" : "the pre-vote was won");
  state.trace.push({ kind: "leader", leader: undefined, term: state.term });
  for (const id of otherVoters(state))
    send(state, id, { kind: "requestVote", last: lastEntryId(state), transfer });
}

/**
 * Handles a leadership transfer by campaigning without a pre-vote, which the other nodes would refuse while the leader
 * is alive (known bug T11 in test/raft/bugs.ts).
 */
export function handleTimeoutNow(state: State, message: MessageOf<"timeoutNow">): void {
  assert(message.term === state.term, "election: the message is of the current term");
  if (state.role.kind === "leader" || !mayCampaign(state)) return;
  campaign(state, true);
}

/**
 * Called when a candidate's election timer expires. A candidate that can still win repeats its request, in the same
 * term, to the voters that have not responded. Those voters may still be writing their votes to disk, and a new term
 * would only cost more disk syncs.
 */
export function retryCampaign(state: State): void {
  const { role } = state;
  assert(role.kind === "candidate", "election: only a candidate retries a campaign");
  const isRefused = [...role.votes.values()].includes(false);
  const mayWin = isQuorum(state.log.configuration, (id) => role.votes.get(id) ?? role.supporters.has(id));
  if (isRefused && (!mayWin || role.rounds >= ROUNDS_MAX)) return preCampaign(state);
  role.rounds++;
  role.ticks = 0;
  role.timeout = randomTimeout(state);
  for (const id of otherVoters(state)) {
    // A retry never sets `transfer`, the flag that makes voters respond despite a live leader. If the old leader is
    // still in office by now, the retry must not depose it.
    if (!role.votes.has(id))
      send(state, id, { kind: "requestVote", last: lastEntryId(state), transfer: false });
  }
}

function otherVoters({ log, self }: State): readonly NodeId[] {
  const { voters, outgoing } = log.configuration;
  return [...new Set([...voters, ...outgoing])].filter((id) => id !== self);
}

function lastEntryId({ log }: State): { index: typeof log.last.index; term: Term } {
  return { index: log.last.index, term: log.last.term };
}

export function handleRequestVote(state: State, message: MessageOf<"requestVote">): void {
  assert(message.term === state.term, "election: the message is of the current term");
  const mayVote =
    state.vote === message.from || // The request is a retry.
    (state.vote === undefined && leaderOf(state) === undefined); // No vote or leader yet (test/raft/bugs.ts, T06).
  const granted = mayVote && isUpToDate(message.last, state.log.last); // Election restriction (§5.4.1).
  if (granted) {
    state.vote = message.from;
    if (state.role.kind === "follower") state.role.ticks = 0;
    else becomeFollower(state, { term: state.term, leader: undefined, why: "gave its vote" });
    if (state.role.kind === "follower") state.role.hasVoted = true;
  }
  send(state, message.from, { kind: "voteResponse", granted });
}

export function handleVoteResponse(state: State, message: MessageOf<"voteResponse">): void {
  assert(message.term === state.term, "election: the message is of the current term");
  if (state.role.kind !== "candidate") return;
  countVote(state, message.from, message.granted);
}

/** Counts this node's own vote, once that vote and the whole log are durable (rule P3 in DESIGN.md). */
export function maybeVoteForSelf(state: State): void {
  const { role, self } = state;
  if (role.kind !== "candidate" || role.votes.has(self) || isRecordingVote(state)) return;
  countVote(state, self, true);
}

/**
 * Whether this node is still writing its vote or, as a candidate, its log. The vote cannot take
 * effect until then, so the election timer is paused.
 */
export function isRecordingVote({ role, durability, log, term, vote }: State): boolean {
  if (vote === undefined) return false;
  return (
    !durability.hasRecorded({ term, vote }) ||
    (role.kind === "candidate" && durability.durable < log.last.index)
  );
}

function countVote(state: State, from: NodeId, granted: boolean): void {
  const { role, log } = state;
  assert(role.kind === "candidate", "election: votes are counted by a candidate");
  if (!isVoter(log.configuration, from)) return;
  // Only a voter's first response counts.
  if (!role.votes.has(from)) role.votes.set(from, granted);
  switch (tally(log.configuration, role.votes)) {
    case "won":
      return becomeLeader(state);
    case "lost":
      return becomeFollower(state, { term: state.term, leader: undefined, why: "the election was lost" });
    case "pending":
  }
}
