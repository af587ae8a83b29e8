/**
 * Elections, in the order in which they happen: a node that misses its leader asks for pre-votes (thesis §9.6), then
 * enters the next term and asks for votes (§5.2, §5.4.1).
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
 * Election timeouts after which a candidate's own vote is surely on its disk: `timeoutAdvice` of the doctor checks it.
 */
const SUPPORT_TIMEOUTS = 4;
/** Vote requests per term once somebody has refused. The voters that have not answered may be dead. */
const ROUNDS_MAX = 3;

/**
 * Whether this node may campaign: it is a voter of the configuration in force or of the committed one (R4), installs no
 * snapshot, and its disk works.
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
 * A link to a peer was established. A node without a leader then campaigns within half an election timeout, so that a
 * cluster that was just started elects its leader as soon as a majority is connected. If there is a leader, the peers
 * refuse the pre-vote. The moment is drawn once, so that nodes do not all campaign at the same time.
 */
export function campaignSoon(state: State): void {
  const { prng, role, settings } = state;
  if (role.kind === "leader" || role.kind === "candidate" || leaderOf(state) !== undefined) return;
  // A higher term would disrupt the election in which it has just voted.
  if (role.kind === "follower" && role.hasVoted) return;
  const soon = Math.ceil(settings.electionTicks / 2);
  if (role.timeout - role.ticks <= soon) return;
  role.ticks = role.timeout - prng.between(1, soon);
}

/** Asks whether this node would win an election, before a new term disturbs anyone. */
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
 * Answers a pre-vote request. This changes neither term nor vote nor timer, and writes nothing. A live leader is
 * protected, unless it is the sender: it may have stepped down (T09).
 */
export function handleRequestPreVote(state: State, message: MessageOf<"requestPreVote">): void {
  const leader = leaderOf(state);
  if (hasLiveLeader(state) && leader !== message.from && message.term >= state.term) return;
  const granted = message.term > state.term && isUpToDate(message.last, state.log.last);
  if (granted && !mayGrantPreVote(state, message)) return;
  // A refusal carries our own term, so that a sender with an older term learns of it (T08).
  const responseTerm = granted ? message.term : state.term;
  sendInTerm(state, message.from, { term: responseTerm, body: { kind: "preVoteResponse", granted } });
}

/** Whether a grant would not take votes from another candidate. */
function mayGrantPreVote(state: State, message: MessageOf<"requestPreVote">): boolean {
  return !mayBeDecided(state, message) && !takesPrecedence(state, message) && supports(state, message);
}

/**
 * Whether the vote that this node is writing may still decide the current term. Not if its receiver is the sender: that
 * one has given up on the term.
 */
function mayBeDecided(state: State, { from, term: asked }: MessageOf<"requestPreVote">): boolean {
  return asked === state.term + 1 && from !== state.vote && isRecordingVote(state);
}

/**
 * Whether this node asks for pre-votes itself and has precedence. Two nodes often miss a leader at the same moment. If
 * each granted the other's pre-vote, both would campaign and split the votes. So the one with the shorter log yields
 * until its next round. With equal logs it is the one with the higher id.
 */
function takesPrecedence(state: State, { from, term: asked, last }: MessageOf<"requestPreVote">): boolean {
  const { role, self, log } = state;
  if (role.kind !== "preCandidate") return false;
  const isFirst = asked === state.term + 1 && isUpToDate(log.last, last) && self < from;
  if (isFirst && !role.hasYielded && !role.votes.has(from)) {
    // It may have ignored the first request because it still knew a leader then.
    requestPreVote(state, from);
    return true;
  }
  role.hasYielded = true;
  return false;
}

/**
 * Whether this node may grant a pre-vote to `from`: it grants one node per term, because that one may be writing its
 * own vote. After a while it grants others too, so that nobody waits for a node that cannot win.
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

/** Enters the next term and votes for itself. The requests leave once the vote and the whole log are durable (P3). */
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

/** The leader hands over: campaign without a pre-vote, which others would refuse while it is alive (T11). */
export function handleTimeoutNow(state: State, message: MessageOf<"timeoutNow">): void {
  assert(message.term === state.term, "election: the term gate let another term through");
  if (state.role.kind === "leader" || !mayCampaign(state)) return;
  campaign(state, true);
}

/**
 * The election timer of a candidate expired. While it can still win, it asks the silent voters again: they may be
 * writing their vote. A new term would only cost more syncs.
 */
export function retryCampaign(state: State): void {
  const { role } = state;
  assert(role.kind === "candidate", "election: only a candidate goes on campaigning");
  const isRefused = [...role.votes.values()].includes(false);
  const mayWin = isQuorum(state.log.configuration, (id) => role.votes.get(id) ?? role.supporters.has(id));
  if (isRefused && (!mayWin || role.rounds >= ROUNDS_MAX)) return preCampaign(state);
  role.rounds++;
  role.ticks = 0;
  role.timeout = randomTimeout(state);
  for (const id of otherVoters(state)) {
    // The leader's order counts once. If it still leads by now, it must not be deposed.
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
  assert(message.term === state.term, "election: the term gate let another term through");
  const mayVote =
    state.vote === message.from || // a repeated request,
    (state.vote === undefined && leaderOf(state) === undefined); // or no vote and no known leader (T06);
  const granted = mayVote && isUpToDate(message.last, state.log.last); // and its log holds all of ours.
  if (granted) {
    state.vote = message.from;
    if (state.role.kind === "follower") state.role.ticks = 0;
    else becomeFollower(state, { term: state.term, leader: undefined, why: "gave its vote" });
    if (state.role.kind === "follower") state.role.hasVoted = true;
  }
  send(state, message.from, { kind: "voteResponse", granted });
}

export function handleVoteResponse(state: State, message: MessageOf<"voteResponse">): void {
  assert(message.term === state.term, "election: the term gate let another term through");
  if (state.role.kind !== "candidate") return;
  countVote(state, message.from, message.granted);
}

/** Counts the own vote once it and the whole log are durable (P3). */
export function maybeVoteForSelf(state: State): void {
  const { role, self } = state;
  if (role.kind !== "candidate" || role.votes.has(self) || isRecordingVote(state)) return;
  countVote(state, self, true);
}

/**
 * Whether this node is still writing its vote, or as a candidate its log. The vote cannot take effect before, so the
 * election timer stands still.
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
  // The first answer counts; a repeat changes nothing.
  if (!role.votes.has(from)) role.votes.set(from, granted);
  switch (tally(log.configuration, role.votes)) {
    case "won":
      return becomeLeader(state);
    case "lost":
      return becomeFollower(state, { term: state.term, leader: undefined, why: "the election was lost" });
    case "pending":
  }
}
