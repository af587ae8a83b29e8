/**
 * The leader's logic, in this order: becoming leader, ticks, proposals, replication and commit
 * (§5.3, §5.4.2), reads (thesis §6.4), leadership transfer (thesis §3.10), and membership changes
 * (§6).
 */

import { assert, defined } from "../base/index.ts";
import { backlogStart, loadMore, needsSnapshot, retainAfter, tickBacklogs } from "./backlog.ts";
import { Backlog } from "./backlog-buffer.ts";
import {
  changeProblem,
  configurationAfter,
  isQuorum,
  isVoter,
  leaveJoint,
  peersOf,
  quorumIndex,
} from "./configuration.ts";
import type { ChangeRefusal, Event } from "./events.ts";
import type { RaftLog } from "./log.ts";
import {
  accepted,
  inflightBytes,
  initialProgress,
  isPaused,
  type Progress,
  refused,
  sent,
  toProbe,
  toReplicate,
  toSnapshot,
  withActive,
} from "./progress.ts";
import { ReadRounds } from "./reads.ts";
import {
  becomeFollower,
  hasStalled,
  isHandingOver,
  type Leader,
  type State,
  send,
  traceRole,
} from "./state.ts";
import {
  before,
  type Configuration,
  type ConfigurationChange,
  entryBytes,
  type Index,
  index,
  type MessageOf,
  minIndex,
  type NodeId,
  next,
  type ProposalId,
  type ReadId,
} from "./types.ts";

/**
 * Makes this node the leader, and appends a no-op as the first entry of its term. Reads and membership changes wait
 * until the no-op is committed (§5.4.2, §8).
 */
export function becomeLeader(state: State): void {
  const { log, durability, self } = state;
  assert(state.role.kind === "candidate", "leader: only a candidate takes office");
  assert(state.vote === self, "leader: a leader voted for itself");
  assert(
    durability.durableTerm === state.term,
    "leader: the own vote is durable before office is taken (P3)",
  );
  assert(durability.durable === log.last.index, "leader: the own log is durable before office is taken (P3)");
  const progress = new Map(
    peersOf(log.configuration, self).map((id) => [id, initialProgress(log.last.index)]),
  );
  const opening = log.extend(state.term, { kind: "noop" });
  state.uncommittedBytes = 0;
  state.role = {
    kind: "leader",
    progress,
    backlogs: new Map(),
    unreadable: index(0),
    reads: new ReadRounds(),
    opened: opening.index,
    heartbeatTicks: 0,
    quorumTicks: 0,
    commitTicks: 0,
    earlierCommit: opening.index,
    outpacedTicks: 0,
    transfer: undefined,
  };
  traceRole(state, "a majority voted for it");
  state.trace.push({ kind: "leader", leader: self, term: state.term });
}

/**
 * Sends the no-op that opens the leader's term. Sending is deferred until the next `Raft.ready` call, so that writes
 * that were waiting for a leader go out in the same append. Otherwise those writes would wait until the peer had synced
 * and acknowledged the no-op.
 */
export function sendFirstEntry(state: State): void {
  if (leaderRole(state).opened === state.log.last.index) replicateToAll(state);
}

export function tickLeader(state: State): void {
  const role = leaderRole(state);
  if (isOutpaced(state) || hasStalled(state)) return abandonStalledDisk(state);
  tickBacklogs(state, role);
  role.quorumTicks++;
  if (role.quorumTicks >= state.settings.electionTicks && !checkQuorum(state)) return;
  tickTransfer(state);
  tickSnapshots(state);
  role.commitTicks++;
  if (role.commitTicks >= state.settings.commitNewsTicks) sendCommit(state);
  role.heartbeatTicks++;
  if (role.heartbeatTicks >= state.settings.heartbeatTicks) broadcastHeartbeat(state);
}

/**
 * A leader's disk counts as stalled if a log write takes this many times as long on the leader as on another voter. The
 * write must also have been pending for at least the `diskBackoff` delay.
 */
export const OUTPACED_TIMES = 3;

/** Whether a voter's disk is much faster than the leader's. Call this once per tick: it updates `outpacedTicks`. */
function isOutpaced(state: State): boolean {
  const { role, durability, log, diskBackoff, uptimeTicks } = state;
  if (role.kind !== "leader") return false;
  const isAhead = [...role.progress].some(
    ([id, { match }]) => match > durability.durable && isVoter(log.configuration, id),
  );
  role.outpacedTicks = isAhead ? role.outpacedTicks + 1 : 0;
  const { waitingTicks } = durability;
  const voterTicks = waitingTicks - role.outpacedTicks;
  return waitingTicks >= diskBackoff.delay(uptimeTicks) && waitingTicks >= OUTPACED_TIMES * voterTicks;
}

/**
 * Steps down because this leader's disk has stalled. The leader could still replicate, but could neither apply entries
 * nor respond to clients. A voter that has the whole log is told to take over immediately.
 */
function abandonStalledDisk(state: State): void {
  const successor = mostUpToDatePeer(state);
  const match = successor === undefined ? undefined : leaderRole(state).progress.get(successor)?.match;
  if (successor !== undefined && match === state.log.last.index)
    send(state, successor, { kind: "timeoutNow" });
  state.durability.giveUp();
  state.diskBackoff.record(state.uptimeTicks);
  becomeFollower(state, { term: state.term, leader: undefined, why: "its own disk has stalled" });
}

/** Steps down, and returns false, if no quorum has answered since the last check (thesis §6.2). */
function checkQuorum(state: State): boolean {
  const role = leaderRole(state);
  const { log, self } = state;
  role.quorumTicks = 0;
  role.earlierCommit = log.committed;
  const live = isQuorum(log.configuration, (id) => id === self || role.progress.get(id)?.active === true);
  if (!live) {
    becomeFollower(state, { term: state.term, leader: undefined, why: "no quorum answers" });
    return false;
  }
  for (const [id, progress] of role.progress) role.progress.set(id, afterCheck(progress));
  return true;
}

/**
 * Updates a peer's progress after a quorum check. Messages in flight to a silent peer are probably lost, so the peer
 * returns to the `probe` state. This also stops a silent learner from counting as caught up (rule R7 in DESIGN.md). The
 * exception is a peer with a lot of data in flight: its link may just be slow, and resending would slow the link
 * further.
 */
function afterCheck(progress: Progress): Progress {
  const isSilent = !progress.active && progress.state === "replicate";
  if (isSilent && inflightBytes(progress.inflight) <= PROBE_BYTES_MAX) return toProbe(progress);
  return withActive(progress, false);
}

/** Aborts a leadership transfer that takes longer than an election timeout, so that writes resume (thesis §3.10). */
function tickTransfer(state: State): void {
  const role = leaderRole(state);
  if (role.transfer === undefined) return;
  role.transfer.ticks++;
  if (role.transfer.ticks < state.settings.electionTicks) return;
  state.trace.push({ kind: "transfer", to: role.transfer.to, ended: true });
  role.transfer = undefined;
}

/**
 * Aborts snapshot transfers that make no progress, so that a lost message cannot stall a peer
 * permanently.
 */
function tickSnapshots(state: State): void {
  const role = leaderRole(state);
  for (const [id, progress] of role.progress) {
    if (progress.state !== "snapshot") continue;
    const ticks = progress.ticks + 1;
    if (ticks < state.settings.snapshotTicks) {
      role.progress.set(id, { ...progress, ticks });
      continue;
    }
    role.progress.set(id, toProbe(progress));
    state.trace.push({ kind: "progress", peer: id, state: "probe" });
  }
}

/**
 * Each heartbeat carries the number of the current round of reads. The peer echoes it to confirm this node's leadership
 * for those reads.
 */
function broadcastHeartbeat(state: State): void {
  const role = leaderRole(state);
  role.heartbeatTicks = 0;
  for (const [id, progress] of role.progress) {
    // Cap the commit index at the last entry that the peer is known to have. Otherwise the peer would commit entries
    // that it lacks (known bugs T16 and T17 in test/raft/bugs.ts).
    const commit = minIndex(progress.match, state.log.committed);
    send(state, id, {
      kind: "heartbeat",
      commit,
      leaderCommit: state.log.committed,
      round: role.reads.number,
    });
  }
}

export function handleHeartbeatResponse(state: State, message: MessageOf<"heartbeatResponse">): void {
  const role = leaderRole(state);
  const progress = role.progress.get(message.from);
  if (progress === undefined) return;
  role.reads.answered(message.from, message.round);
  role.progress.set(message.from, resumeProbe(withActive(progress, true)));
  // The peer is alive. If it still lacks entries, assume that the last append or the response to that append was lost,
  // and send again (known bugs T23 and T27 in test/raft/bugs.ts).
  if (progress.match < state.log.last.index || progress.state === "probe")
    replicate(state, message.from, true);
  maybeConfirmReads(state);
}

/**
 * Allows another append to a peer in the `probe` state, so that a lost response cannot pause replication permanently.
 */
function resumeProbe(progress: Progress): Progress {
  if (progress.state === "probe") return { ...progress, paused: false };
  return progress;
}

type ProposalRefusal = "notLeader" | "transferring" | "overloaded";

/**
 * Appends a proposal to the log, or returns the reason for refusing it. `uncommittedBytesMax` limits the total size of
 * the uncommitted proposals (known bug T26 in test/raft/bugs.ts).
 */
export function propose(
  state: State,
  proposal: { readonly id: ProposalId; readonly data: Uint8Array; readonly crc: number },
): ProposalRefusal | undefined {
  const { role, settings } = state;
  if (role.kind !== "leader") return "notLeader";
  if (isHandingOver(state)) return "transferring";
  const body = { kind: "command", data: proposal.data, crc: proposal.crc } as const;
  // Measure the proposal with `entryBytes`. `maybeCommit` subtracts the same measure, so `uncommittedBytes` returns to
  // 0 once everything is committed (known bug T26 in test/raft/bugs.ts).
  const full = state.uncommittedBytes + entryBytes(body) > settings.uncommittedBytesMax;
  if (full && state.uncommittedBytes > 0) return "overloaded";
  const entry = state.log.extend(state.term, body);
  state.uncommittedBytes += entryBytes(body);
  state.proposals.add(proposal.id, { index: entry.index, term: entry.term });
  replicateToAll(state);
  return undefined;
}

function replicateToAll(state: State): void {
  for (const id of leaderRole(state).progress.keys()) replicate(state, id, false);
}

/**
 * Sends a peer the entries that it lacks, as far as its in-flight window allows. With `evenIfEmpty`, an empty append is
 * sent even if the peer lacks nothing or its window is full. The response reveals the peer's log position, even if
 * earlier responses were lost (known bug T23 in test/raft/bugs.ts).
 */
function replicate(state: State, to: NodeId, evenIfEmpty: boolean): void {
  const max = { messages: state.settings.inflightMessagesMax, bytes: state.settings.inflightBytesMax };
  const backlog = leaderRole(state).backlogs.get(to);
  backlog?.dropThrough(progressOf(state, to).match);
  let force = evenIfEmpty;
  for (;;) {
    const progress = progressOf(state, to);
    const isFull = isPaused(progress, max);
    if (isFull && !(force && progress.state === "replicate")) return;
    const source = sourceAfter(state, to, before(progress.next));
    if (source === undefined) return startCatchUp(state, to, progress);
    if (source === backlog && progress.next > backlog.last.index) return loadMore(state, to, backlog);
    const lacks = !isFull && progress.next <= state.log.last.index;
    const hasCommit = progress.sentCommit >= state.log.committed;
    // `sendsCommit` means that an append is sent only to deliver a new commit index. This is needed only if no append
    // is in flight, because a response would trigger another append anyway.
    const sendsCommit = !hasCommit && state.settings.commitNewsTicks === 0 && isIdle(progress);
    if (!lacks && !sendsCommit && !force) return;
    force = false;
    sendAppend(state, to, source, lacks);
    if (!lacks) return;
  }
}

/**
 * Returns the source of the entries after `previous`: the log in memory, or this peer's backlog.
 * Returns undefined if neither has them.
 */
function sourceAfter(state: State, to: NodeId, previous: Index): RaftLog | Backlog | undefined {
  if (previous >= state.log.base.index) return state.log;
  const backlog = leaderRole(state).backlogs.get(to);
  return backlog !== undefined && previous >= backlog.base.index ? backlog : undefined;
}

/**
 * Whether the peer is in the `replicate` state with no append in flight. No response is then due that would trigger the
 * next append.
 */
function isIdle(progress: Progress): boolean {
  return progress.state === "replicate" && progress.inflight.length === 0;
}

/**
 * Sends the commit index to each peer that lacks it and has no append in flight. Under load, a regular append usually
 * delivers the commit index before this function runs, which saves half of all messages.
 */
function sendCommit(state: State): void {
  const role = leaderRole(state);
  role.commitTicks = 0;
  for (const [id, progress] of role.progress) {
    if (isIdle(progress) && progress.sentCommit < state.log.committed) replicate(state, id, true);
  }
}

/**
 * The maximum size of a probe, which is an append that tests where a peer's log matches the leader's. The limit is
 * small because a probe is resent until the peer responds.
 */
const PROBE_BYTES_MAX = 65_536;

function sendAppend(state: State, to: NodeId, source: RaftLog | Backlog, withEntries: boolean): void {
  const { log, settings } = state;
  const progress = progressOf(state, to);
  const previous = before(progress.next);
  const bytesMax =
    progress.state === "probe"
      ? Math.min(PROBE_BYTES_MAX, settings.messageBytesMax)
      : settings.messageBytesMax;
  const entries = withEntries ? source.slice(progress.next, bytesMax) : [];
  send(state, to, {
    kind: "append",
    previous: {
      index: previous,
      term: defined(source.termAt(previous), "replication: the log contains the previous entry"),
    },
    previousChain: defined(source.chainAt(previous), "replication: the log contains the previous entry"),
    entries,
    commit: log.committed,
  });
  const last = entries.at(-1)?.index;
  const progressed =
    last === undefined
      ? { ...progress, sentCommit: log.committed }
      : sent(
          progress,
          { last, bytes: entries.reduce((sum, entry) => sum + entryBytes(entry), 0) },
          log.committed,
        );
  const probed = progressed.state === "probe" ? { ...progressed, paused: true } : progressed;
  setProgress(state, to, probed);
}

/**
 * Serves a peer whose next entry is neither in memory nor in its backlog: from the disk if possible, and otherwise with a
 * snapshot. Does nothing until the peer is responsive.
 */
function startCatchUp(state: State, to: NodeId, progress: Progress): void {
  if (!progress.active) return;
  const role = leaderRole(state);
  const start = backlogStart(state, role, before(progress.next));
  if (start === undefined) return needsSnapshot(state, role) ? undefined : startSnapshot(state, to, progress);
  // Probe where the backlog begins. Otherwise the backlog would have to hold all entries up to the probe.
  if (progress.state === "probe")
    setProgress(state, to, { ...progress, next: next(index(Math.max(start.index, progress.match))) });
  const backlog = new Backlog(start);
  role.backlogs.set(to, backlog);
  loadMore(state, to, backlog);
}

function startSnapshot(state: State, to: NodeId, progress: Progress): void {
  const snapshot = defined(state.snapshot, "replication: a compacted log has a durable snapshot (P11)");
  assert(
    snapshot.index >= state.log.diskBase.index,
    "replication: the snapshot covers what was compacted (P11)",
  );
  setProgress(state, to, toSnapshot(progress, snapshot.index));
  retainAfter(state, leaderRole(state), to, snapshot);
  state.sendSnapshot.push({ to, snapshot });
}

/**
 * Resumes replication with entries that were loaded from disk. If the disk cannot return them, the peer is sent a
 * snapshot instead, as soon as one covers them.
 */
export function handleEntriesLoaded(state: State, event: Event & { kind: "entriesLoaded" }): void {
  const { role } = state;
  const { to, from, entries } = event;
  if (role.kind !== "leader" || !role.progress.has(to)) return;
  const backlog = role.backlogs.get(to);
  // Since the load was requested, the peer's backlog may have been dropped or replaced.
  if (backlog === undefined || from !== next(backlog.last.index)) return;
  if (entries.length === 0 && from > role.unreadable) role.unreadable = from;
  backlog.isLoading = false;
  if (entries.length === 0) role.backlogs.delete(to);
  else backlog.append(entries);
  replicate(state, to, false);
}

export function handleAppendResponse(state: State, message: MessageOf<"appendResponse">): void {
  const progress = leaderRole(state).progress.get(message.from);
  if (progress === undefined) return;
  setProgress(state, message.from, withActive(progress, true));
  if (message.ok) handleAccepted(state, message.from, message.match);
  else handleRefused(state, message);
}

function handleAccepted(state: State, from: NodeId, match: Index): void {
  const before = progressOf(state, from);
  assert(match <= state.log.last.index, "replication: a peer cannot match more than there is");
  const after = accepted(before, match);
  const known = after ?? before;
  // A late response to an earlier append must not count as the response to the current probe. Otherwise each late
  // response would make the leader resend all unacknowledged appends, which would cause more late responses: a message
  // storm.
  const answersProbe = after !== undefined || known.next > state.log.last.index;
  if (known.state === "probe") setProgress(state, from, answersProbe ? toReplicate(known) : known);
  else if (known.state === "snapshot" && canContinue(state, from, known.match)) {
    // Resume replication as soon as the peer reports a position that the leader's log can continue from. It does not
    // matter which snapshot brought the peer to that position (known bug T50 in test/raft/bugs.ts).
    setProgress(state, from, toReplicate(known));
  } else setProgress(state, from, known);
  if (after !== undefined && maybeCommit(state)) replicateToAll(state);
  if (state.role.kind !== "leader") return;
  replicate(state, from, false);
  maybeFinishTransfer(state);
}

function canContinue(state: State, to: NodeId, previous: Index): boolean {
  return (sourceAfter(state, to, previous) ?? backlogStart(state, leaderRole(state), previous)) !== undefined;
}

function handleRefused(state: State, message: MessageOf<"appendResponse"> & { ok: false }): void {
  const { log } = state;
  const progress = progressOf(state, message.from);
  // `hint` is the peer's last entry that may match the leader's log. Search back from there, skipping the leader's
  // entries whose terms are later than the hint's.
  const candidate = log.findConflictByTerm(message.hint.index, message.hint.term);
  // The terms of unloaded entries are not known, so among them the hint itself is the best guess.
  const guess = minIndex(candidate.index, index(Math.max(message.hint.index, log.diskBase.index)));
  const after = refused(progress, message.rejected, guess);
  if (after === undefined) return;
  setProgress(state, message.from, after);
  replicate(state, message.from, true);
}

/**
 * Called when the leader's own entries have become durable. Only then do they count towards a quorum (rule P6 in
 * DESIGN.md).
 */
export function handleOwnProgress(state: State): void {
  leaderRole(state).outpacedTicks = 0;
  if (maybeCommit(state)) replicateToAll(state);
}

/**
 * Advances the commit index to the highest index stored on a quorum, if that entry is from the current term. Entries of
 * earlier terms are committed only indirectly, by a later entry of this term (§5.4.2, figure 8; known bug T15 in
 * test/raft/bugs.ts). The leader counts only its durable entries (rule P6 in DESIGN.md), and the followers can form a
 * quorum without it (rule P7).
 */
function maybeCommit(state: State): boolean {
  const { log, durability, self } = state;
  const role = leaderRole(state);
  const reached = quorumIndex(log.configuration, (id) =>
    id === self ? durability.durable : (role.progress.get(id)?.match ?? index(0)),
  );
  if (reached <= log.committed || log.termAt(reached) !== state.term) return false;
  const from = log.committed;
  log.commitTo(reached);
  for (let at = next(from); at <= reached; at = next(at)) {
    const entry = defined(log.entry(at), "replication: entries just committed are held");
    if (entry.kind === "command" && entry.term === state.term) {
      state.uncommittedBytes = Math.max(0, state.uncommittedBytes - entryBytes(entry));
    }
  }
  state.trace.push({ kind: "commit", index: reached, term: state.term, byLeader: true });
  maybeBeginReads(state);
  return true;
}

export function handleUnreachable(state: State, peer: NodeId): void {
  if (state.role.kind !== "leader") return;
  const progress = state.role.progress.get(peer);
  // Messages in flight are probably lost.
  if (progress?.state === "replicate") setProgress(state, peer, toProbe(progress));
}

/**
 * Restarts the timeout of a snapshot transfer, because the peer is still receiving or verifying the file. A transfer
 * that makes progress may take any length of time (known bug T47 in test/raft/bugs.ts).
 */
export function handleSnapshotProgress(state: State, to: NodeId): void {
  if (state.role.kind !== "leader") return;
  const progress = state.role.progress.get(to);
  if (progress?.state === "snapshot") setProgress(state, to, { ...progress, ticks: 0 });
}

export function handleSnapshotSent(state: State, to: NodeId, ok: boolean): void {
  if (state.role.kind !== "leader") return;
  const progress = state.role.progress.get(to);
  if (progress?.state !== "snapshot") return;
  const probe = toProbe(progress);
  // Even after a successful transfer, the peer may not have installed the snapshot yet. Pause replication until the
  // peer reports its log position.
  setProgress(
    state,
    to,
    ok ? { ...probe, next: next(progress.pending), paused: true } : { ...probe, paused: true },
  );
}

function leaderRole(state: State): Leader {
  assert(state.role.kind === "leader", "leader: only a leader does this");
  return state.role;
}

function progressOf(state: State, id: NodeId): Progress {
  return defined(leaderRole(state).progress.get(id), "replication: every peer has a progress");
}

function setProgress(state: State, id: NodeId, progress: Progress): void {
  const map = leaderRole(state).progress;
  if (map.get(id)?.state !== progress.state) {
    state.trace.push({ kind: "progress", peer: id, state: progress.state });
  }
  map.set(id, progress);
}

/** Queues a read, to be confirmed by a heartbeat round that starts after it (thesis §6.4). */
export function addRead(state: State, read: { readonly id: ReadId; readonly origin: NodeId }): void {
  leaderRole(state).reads.add(read);
}

/**
 * Starts a heartbeat round to confirm the waiting reads, but only once an entry of this term is committed. Until then
 * the leader may not know of every acknowledged write (known bug T28 in test/raft/bugs.ts), even in a single-node
 * cluster (known bug T29).
 */
export function maybeBeginReads(state: State): void {
  const role = leaderRole(state);
  if (state.log.committed < role.opened) return;
  if (role.reads.maybeBegin(state.log.committed)) broadcastHeartbeat(state);
  maybeConfirmReads(state);
}

function maybeConfirmReads(state: State): void {
  const role = leaderRole(state);
  const round = role.reads.takeConfirmed(state.log.configuration, state.self);
  if (round === undefined) return;
  for (const { id, origin } of round.reads) {
    if (origin === state.self) state.reads.push({ id, index: round.index });
    else send(state, origin, { kind: "readIndexResponse", id, ok: true, index: round.index });
  }
}

/**
 * Starts a leadership transfer to `to`, or by default to the most up-to-date voter (thesis §3.10). Does nothing if the
 * target is this node or is not a voter.
 */
export function transfer(state: State, to: NodeId | undefined): void {
  const role = leaderRole(state);
  const target = to ?? mostUpToDatePeer(state);
  if (target === undefined || target === state.self || !isVoter(state.log.configuration, target)) return;
  if (role.transfer !== undefined) return;
  role.transfer = { to: target, ticks: 0 };
  state.trace.push({ kind: "transfer", to: target, ended: false });
  if (!maybeFinishTransfer(state)) replicate(state, target, true);
}

/** Tells the target to campaign, once it has the leader's whole log (known bug T12 in test/raft/bugs.ts). */
function maybeFinishTransfer(state: State): boolean {
  const role = leaderRole(state);
  if (role.transfer === undefined) return false;
  if (role.progress.get(role.transfer.to)?.match !== state.log.last.index) return false;
  send(state, role.transfer.to, { kind: "timeoutNow" });
  return true;
}

/**
 * Returns the responsive voter with the longest log. If no voter is responsive, all voters are
 * considered.
 */
function mostUpToDatePeer(state: State): NodeId | undefined {
  let best: { readonly id: NodeId; readonly match: number; readonly active: boolean } | undefined;
  for (const [id, { match, active }] of leaderRole(state).progress) {
    if (!isVoter(state.log.configuration, id)) continue;
    const better = best === undefined || (active === best.active ? match > best.match : active);
    if (better) best = { id, match, active };
  }
  return best?.id;
}

/**
 * Appends the configuration that results from `change`, or returns the reason for refusing the change (§6). DESIGN.md
 * lists the membership rules R1 to R9.
 */
export function proposeConfiguration(
  state: State,
  { id, change }: { readonly id: ProposalId; readonly change: ConfigurationChange },
): ChangeRefusal | ProposalRefusal | undefined {
  const { role, log } = state;
  if (role.kind !== "leader") return "notLeader";
  if (isHandingOver(state)) return "transferring";
  // Until it has committed an entry of its term, a leader may have an outdated configuration, and could start a change
  // whose quorums do not overlap with those of another change (rule R1 in DESIGN.md; known bug T34 in
  // test/raft/bugs.ts).
  if (log.committed < role.opened) return "notOpened";
  if (!log.isConfigurationCommitted || log.configuration.outgoing.length > 0) return "changing";
  if (changeProblem(log.configuration, change) !== undefined) return "invalid";
  if (change.promote.some((learner) => !hasCaughtUp(role, learner))) return "behind";
  const entry = appendConfiguration(state, configurationAfter(log.configuration, change));
  state.proposals.add(id, { index: entry.index, term: entry.term });
  return undefined;
}

/**
 * Whether a learner is close enough to the leader's log that promoting it would not delay commits (rule R7 in
 * DESIGN.md; known bug T43 in test/raft/bugs.ts).
 */
export function hasCaughtUp({ progress, earlierCommit }: Leader, id: NodeId): boolean {
  const known = progress.get(id);
  return known?.state === "replicate" && known.match >= earlierCommit;
}

/**
 * Appends a configuration entry. The new configuration takes effect immediately: the leader replicates to the new set
 * of members, and computes quorums from the new voters (rule R2 in DESIGN.md).
 */
function appendConfiguration(
  state: State,
  configuration: Configuration,
): { readonly index: State["log"]["last"]["index"]; readonly term: State["term"] } {
  const role = leaderRole(state);
  assert(state.log.isConfigurationCommitted, "membership: one uncommitted configuration at a time (I12)");
  const before = state.log.last.index;
  const entry = state.log.extend(state.term, { kind: "configuration", configuration });
  const peers = peersOf(configuration, state.self);
  for (const id of role.progress.keys()) if (!peers.includes(id)) role.progress.delete(id);
  for (const id of peers) if (!role.progress.has(id)) role.progress.set(id, initialProgress(before));
  replicateToAll(state);
  return entry;
}

/**
 * Called after every event to continue a membership change. Once a joint configuration is committed, the leader appends
 * the final configuration (rule R3 in DESIGN.md; known bugs T36 and T37 in test/raft/bugs.ts). If the leader is not a
 * voter in the committed final configuration, it transfers leadership and steps down (rule R6).
 */
export function continueMembershipChange(state: State): void {
  const role = leaderRole(state);
  const { log, self } = state;
  const { voters, outgoing } = log.configuration;
  if (outgoing.length === 0 && voters.includes(self)) return;
  if (!log.isConfigurationCommitted || log.committed < role.opened) return;
  if (outgoing.length > 0) {
    // Append nothing during a leadership transfer, because the successor must catch up with the whole log.
    if (role.transfer === undefined) appendConfiguration(state, leaveJoint(log.configuration));
    return;
  }
  const successor = mostUpToDatePeer(state);
  if (successor !== undefined) send(state, successor, { kind: "timeoutNow" });
  becomeFollower(state, { term: state.term, leader: undefined, why: "it is no voter any more" });
}
