/**
 * Handles changes to the cluster: membership requests, leadership transfers, announcements by members, and the
 * automatic removal of silent members.
 */

import { assert, defined } from "../../base/index.ts";
import {
  type Configuration,
  type EntryId,
  index as indexOf,
  isVoter,
  type Member,
  type Message,
  memberOf,
  type NodeId,
  type ProposalId,
  type ProposalOutcome,
  type Raft,
  type RaftStatus,
} from "../../raft/index.ts";
import type {
  MembershipRefusal,
  MembershipRequest,
  MembershipResult,
  NodeRefusal,
  PlanResult,
} from "../../service/index.ts";
import type { NodeSettings, NodeTrace, RequestId, Response } from "./events.ts";
import { type Fitness, Handover } from "./handover.ts";
import {
  type Change,
  isSameMember,
  isSatisfied,
  judge,
  judgeOperatorRequest,
  type LeaderView,
  planChange,
  refusedByCore,
} from "./membership-plan.ts";
import { noLeader, stopping } from "./refusals.ts";
import { TransferQueue, type TransferTarget } from "./transfer-queue.ts";
import type { Versions } from "./versions.ts";

interface ClusterChangesOptions {
  readonly raft: Raft;
  readonly versions: Versions;
  readonly self: NodeId;
  readonly settings: NodeSettings;
  /** A peer counts as unreachable after more than this many ticks without a message from it. */
  readonly reachableTicks: number;
  /** The heartbeat interval, in ticks. */
  readonly heartbeatTicks: number;
}

export class ClusterChanges {
  readonly #raft: Raft;
  readonly #versions: Versions;
  readonly #self: NodeId;
  readonly #settings: NodeSettings;
  readonly #changes = new MembershipQueue();
  readonly #transfers: TransferQueue;
  readonly #handover: Handover;
  readonly #lastContact: LastContact;
  readonly #autoremove: Autoremove;
  readonly #reachableTicks: number;
  readonly #heartbeatTicks: number;
  /** The number of ticks since this node became leader; 0 if it is not the leader. */
  #leaderTicks = 0;
  /** Set when the node begins to shut down. It then proposes no more changes. */
  #stopping = false;
  #trace: NodeTrace[] = [];
  /** Peers whose link has broken and that have sent no message since. */
  readonly #unlinked: Set<NodeId> = new Set();

  constructor({ raft, versions, self, settings, reachableTicks, heartbeatTicks }: ClusterChangesOptions) {
    this.#raft = raft;
    this.#versions = versions;
    this.#self = self;
    this.#settings = settings;
    this.#reachableTicks = reachableTicks;
    this.#heartbeatTicks = heartbeatTicks;
    this.#lastContact = new LastContact(reachableTicks);
    this.#autoremove = new Autoremove(settings, this.#lastContact);
    this.#handover = new Handover({
      raft,
      applyStallMs: settings.applyStallMs,
      isReachable: this.#isConnected,
    });
    this.#transfers = new TransferQueue({
      self,
      raft,
      isReachable: (id) => this.isReachable(id) || !this.#isInformed,
      begin: (to) => this.#handover.begin(to),
    });
  }

  /** Whether no request is pending. */
  get isEmpty(): boolean {
    return this.#changes.isEmpty && this.#transfers.isEmpty;
  }

  change(id: RequestId, request: MembershipRequest, nowMs: number): void {
    this.#changes.add({ id, request, arrivedMs: nowMs });
  }

  transfer(id: RequestId, target: TransferTarget, nowMs: number): void {
    this.#transfers.add(id, target, nowMs);
  }

  /** Whether this node accepts a leadership transfer from its leader. */
  acceptsLeadership(fitness: Fitness): boolean {
    return this.#handover.accepts(fitness);
  }

  /** Whether a message from the member arrived within the last election timeout. Always true for this node. */
  readonly isReachable = (id: NodeId): boolean => id === this.#self || this.#lastContact.isReachable(id);

  /**
   * Like `isReachable`, but false as soon as the link breaks. A peer that has just crashed would otherwise count as
   * reachable, because its last message is recent.
   */
  readonly #isConnected = (id: NodeId): boolean => this.isReachable(id) && !this.#unlinked.has(id);

  recordContact(peer: NodeId): void {
    this.#lastContact.record(peer);
    this.#unlinked.delete(peer);
  }

  linked(peer: NodeId): void {
    this.#unlinked.delete(peer);
  }

  unlinked(peer: NodeId): void {
    this.#unlinked.add(peer);
  }

  stop(): void {
    this.#stopping = true;
  }

  tick(nowMs: number): void {
    this.#lastContact.tick(nowMs);
    this.#leaderTicks = this.#raft.isLeader ? this.#leaderTicks + 1 : 0;
    this.#changes.expire(nowMs, this.#settings, this.#raft.isLeader);
    this.#transfers.expire(nowMs, this.#settings);
    this.#raiseVersion(nowMs);
    if (this.#settings.autoremoveMs === undefined) return;
    this.#autoremove.tick(this.#raft.isLeader ? this.#raft.configuration : undefined);
    this.#removeSilent(nowMs);
  }

  /**
   * Handles a member's announcement of its addresses, or a learner's request to be promoted (`wantsVote`). Ignoring an
   * announcement is safe, because the member repeats it until the configuration has been updated.
   */
  announced(member: Member, wantsVote: boolean, nowMs: number): void {
    const status = this.#freeToChange();
    const known = status === undefined ? undefined : memberOf(status.configuration, member.id);
    if (status === undefined || known?.incarnation !== member.incarnation) return;
    if (!isSameMember(known, member)) this.#proposeOwn({ kind: "move", member }, nowMs);
    else if (wantsVote && status.caughtUp.includes(member.id)) {
      this.#proposeOwn({ kind: "promote", id: member.id }, nowMs);
    }
  }

  /**
   * Refuses, redirects or proposes the waiting requests, and transfers leadership if this node is unfit to lead. Call
   * this method before `Raft.ready`.
   */
  advance(fitness: Fitness, nowMs: number): void {
    this.#transfers.advance();
    this.#handover.advance(fitness, nowMs);
    const { leader, isLeader } = this.#raft;
    if (this.#changes.waiting.length === 0 || leader === undefined) return;
    if (!isLeader) return this.#redirect(leader);
    const status = this.#raft.status();
    if (this.#stopping) {
      // The requests wait to be redirected to the next leader. If no other node can lead, they are refused.
      const others = status.configuration.voters.some((id) => id !== this.#self);
      if (!others) for (const change of this.#changes.waiting) this.#changes.refuse(change, stopping());
      return;
    }
    if (!status.opened || status.transferring || this.#changes.isRaising) return;
    for (const change of this.#changes.waiting) this.#begin(change);
  }

  #begin(change: PendingChange): void {
    const status = this.#raft.status();
    if (this.#isUncertain(change.request)) return;
    const judgement = judgeOperatorRequest(this.#view(status), change.request);
    switch (judgement.kind) {
      case "done":
        return this.#changes.awaitCommit(change, status.configurationIndex);
      case "refused":
        if (judgement.refusal.code === "WOULD_LOSE_QUORUM" && !this.#isInformed) return;
        return this.#changes.refuse(change, judgement.refusal);
      case "change": {
        const id = this.#changes.propose(change);
        return this.#raft.step({ kind: "proposeConfiguration", id, change: judgement.change });
      }
    }
  }

  /** Whether a membership request should wait, because it is not yet clear whether the affected member is running. */
  #isUncertain(request: Change): boolean {
    switch (request.kind) {
      case "move":
        return !this.#isInformed && !this.isReachable(request.member.id);
      case "promote":
        return this.isReachable(request.id) && !this.#isResponsive(request.id);
      case "replace":
        return this.isReachable(request.by) && !this.#isResponsive(request.by);
      default:
        return false;
    }
  }

  /** Whether a message from the peer arrived within two heartbeat intervals, plus one tick for network delay. */
  readonly #isResponsive = (id: NodeId): boolean =>
    id === this.#self || this.#lastContact.isReachable(id, 2 * this.#heartbeatTicks + 1);

  /** Whether this node has been leader for long enough to have received a message from every reachable peer. */
  get #isInformed(): boolean {
    return this.#leaderTicks > this.#reachableTicks;
  }

  #redirect(leader: NodeId): void {
    const url = memberOf(this.#raft.configuration, leader)?.api;
    // The leader's address is not in this node's configuration yet. Wait until replication delivers a configuration
    // that includes the leader.
    if (url === undefined) return;
    for (const change of this.#changes.waiting)
      this.#changes.refuse(change, { kind: "redirect", leader, url });
  }

  /**
   * Passes the outgoing Raft messages to the queue of leadership transfers, which needs to know if a `timeoutNow` was
   * sent.
   */
  sent(messages: readonly Message[]): void {
    this.#transfers.sent(messages);
  }

  /** Handles the outcome of a proposal. @returns false if the proposal was not a membership change from this class. */
  settle(outcome: ProposalOutcome): boolean {
    if (!this.#changes.owns(outcome.id)) return false;
    this.#changes.settle(outcome);
    return true;
  }

  /** Returns the responses that are ready. Call it after `Raft.ready`. */
  takeResponses(): readonly Response[] {
    if (!this.#changes.isEmpty) {
      const { committed, configurationIndex } = this.#raft.status();
      this.#changes.resolve({
        committedIndex: committed,
        committed: this.#raft.committedConfiguration,
        configurationIndex,
      });
    }
    return [...this.#changes.takeResponses(), ...this.#transfers.takeResponses()];
  }

  takeTrace(): readonly NodeTrace[] {
    const trace = this.#trace;
    this.#trace = [];
    return trace;
  }

  /** Responds to every pending request, because the process is about to exit. */
  abandon(): void {
    this.#changes.abandon();
    this.#transfers.abandon();
  }

  plan(request: MembershipRequest): PlanResult {
    const status = this.#raft.status();
    const { leader, configuration } = status;
    if (leader === undefined) return NO_LEADER_NOW;
    // This is a dry run, so treat every reachable member as responsive. A real request would instead wait for a fresh
    // message from the affected member.
    const view = { ...this.#view(status), responsive: this.isReachable };
    if (leader === this.#self) return { kind: "planned", plan: planChange(view, request) };
    const url = memberOf(configuration, leader)?.api;
    return url === undefined ? NO_LEADER_NOW : { kind: "redirect", leader, url };
  }

  #view(status: RaftStatus): LeaderView {
    const { configuration, configurationIndex, committed, caughtUp, progress, last } = status;
    return {
      configuration,
      settled: configuration.outgoing.length === 0 && configurationIndex <= committed,
      caughtUp,
      reachable: this.#isConnected,
      responsive: this.#isResponsive,
      held: (id) => ({ match: progress.get(id)?.match ?? indexOf(0), last }),
    };
  }

  /** Returns the Raft status if this node is the leader and may change the configuration now, otherwise undefined. */
  #freeToChange(): RaftStatus | undefined {
    if (!this.#raft.isLeader || this.#stopping || this.#changes.isChanging) return undefined;
    const status = this.#raft.status();
    const settled =
      status.configuration.outgoing.length === 0 && status.configurationIndex <= status.committed;
    return settled && status.opened && !status.transferring ? status : undefined;
  }

  /** Proposes a change that this leader initiates itself. @returns false if the change is not possible now. */
  #proposeOwn(request: Change, nowMs: number): boolean {
    const judgement = judge(this.#view(this.#raft.status()), request);
    if (judgement.kind !== "change") return false;
    const id = this.#changes.propose({ id: undefined, request, arrivedMs: nowMs });
    this.#raft.step({ kind: "proposeConfiguration", id, change: judgement.change });
    return true;
  }

  /** Raises the cluster version as soon as all members support a later one. */
  #raiseVersion(nowMs: number): void {
    if (!this.#raft.isLeader) return;
    const version = this.#versions.next(this.#raft.configuration);
    if (version === undefined || this.#freeToChange() === undefined) return;
    // A new cluster has no clients that rely on a single Redis database, so it starts with databases enabled.
    const databases = this.#versions.isNewCluster ? ({ databases: true } as const) : {};
    this.#proposeOwn({ kind: "raise", version, ...databases }, nowMs);
  }

  #removeSilent(nowMs: number): void {
    const due = this.#autoremove.due(this.#raft.configuration, this.#self);
    if (due.length === 0 || this.#freeToChange() === undefined) return;
    for (const { id, silentMs } of due) {
      if (!this.#proposeOwn({ kind: "remove", id }, nowMs)) continue;
      this.#trace.push({ kind: "autoremove", peer: id, silentMs });
      return;
    }
  }
}

const NO_LEADER_NOW: NodeRefusal = {
  kind: "failed",
  code: "NO_LEADER",
  detail: "This request needs the leader, and no leader is known. Try again when a majority of voters is up.",
  retryAfterMs: 1_000,
};

interface PendingChange {
  /** Undefined if the leader initiated the change itself, such as promoting a learner or removing a silent member. */
  readonly id: RequestId | undefined;
  readonly request: Change;
  readonly arrivedMs: number;
}

interface CommittedConfiguration {
  readonly committed: Configuration;
  readonly committedIndex: number;
  /** The log index of the current configuration, which may be uncommitted. */
  readonly configurationIndex: number;
}

/**
 * Tracks membership changes from request to response. A change is in one of three states:
 *
 * - waiting: it is in no log, so it has had no effect and can still be refused or redirected.
 * - proposed: it is in this node's log, but not committed yet.
 * - completing: it is committed, and the response is sent once the configuration is no longer joint.
 *
 * Each request gets exactly one response.
 */
class MembershipQueue {
  #waiting: PendingChange[] = [];
  readonly #proposed: Map<ProposalId, PendingChange> = new Map();
  /**
   * Changes that are in the log and await their response. `at` is the index of the change's entry. `isOwn` is false if
   * an earlier request for the same change proposed that entry.
   */
  #completing: { readonly change: PendingChange; readonly at: number; readonly isOwn: boolean }[] = [];
  /** Proposed changes whose requests have timed out. Raft will still report their outcomes. */
  readonly #timedOut: Set<PendingChange> = new Set();
  /** Proposals dropped by {@link abandon}. Raft keeps running briefly and may still report their outcomes. */
  readonly #abandoned: Set<ProposalId> = new Set();
  #responses: Response[] = [];
  /** Proposal IDs count down from -1, so that they never collide with the positive IDs of writes. */
  #proposals = 0;

  get waiting(): readonly PendingChange[] {
    return this.#waiting;
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0 && this.#proposed.size === 0 && this.#completing.length === 0;
  }

  /** Whether a change has been proposed and its outcome is not known yet. */
  get isChanging(): boolean {
    return this.#proposed.size > 0;
  }

  /**
   * Whether an upgrade of the cluster version has been proposed and is still pending. Membership requests wait for the
   * upgrade instead of being refused.
   */
  get isRaising(): boolean {
    return [...this.#proposed.values()].some(({ request }) => request.kind === "raise");
  }

  add(change: PendingChange): void {
    this.#waiting.push(change);
  }

  takeResponses(): readonly Response[] {
    const responses = this.#responses;
    this.#responses = [];
    return responses;
  }

  /** Responds to a waiting request without proposing it. */
  refuse(change: PendingChange, result: MembershipResult): void {
    this.#stopWaiting(change);
    this.#respond(change, result);
  }

  /** Marks a change as proposed. @returns the proposal ID to pass to Raft. */
  propose(change: PendingChange): ProposalId {
    this.#stopWaiting(change);
    const id = --this.#proposals;
    this.#proposed.set(id, change);
    return id;
  }

  /**
   * Handles a request whose change is already in the log at index `at`. The request gets its response once that entry
   * is committed.
   */
  awaitCommit(change: PendingChange, at: number): void {
    this.#stopWaiting(change);
    this.#completing.push({ change, at, isOwn: false });
  }

  owns(id: ProposalId): boolean {
    return this.#proposed.has(id) || this.#abandoned.has(id);
  }

  /** Handles the outcome that Raft reports for a proposal. */
  settle(outcome: ProposalOutcome): void {
    if (this.#abandoned.delete(outcome.id)) return;
    const change = defined(this.#proposed.get(outcome.id), "membership: each proposal ends exactly once");
    this.#proposed.delete(outcome.id);
    if (this.#timedOut.delete(change)) return;
    switch (outcome.kind) {
      case "committed":
        return this.#committed(change, outcome.at);
      case "unknown":
        return this.#respond(change, unknown("a snapshot replaced its log entry"));
      case "rejected":
        return this.#rejected(change, outcome.reason);
    }
  }

  #committed(change: PendingChange, at: EntryId): void {
    this.#completing.push({ change, at: at.index, isOwn: true });
  }

  #rejected(change: PendingChange, reason: (ProposalOutcome & { kind: "rejected" })["reason"]): void {
    switch (reason) {
      case "changing":
      case "behind":
      case "invalid":
        return this.#respond(change, refusedByCore(reason));
      case "notLeader":
      case "transferring":
      case "notOpened":
      case "superseded":
        // The proposal has had no effect and never will, so the request waits for a leader again. A change that this
        // node initiated itself is dropped.
        if (change.id !== undefined) this.#waiting.unshift(change);
        return;
      case "overloaded":
        assert(false, "membership: Raft never rejects a change as overloaded");
    }
  }

  /** Responds to the requests whose changes are committed, once the configuration is no longer joint. */
  resolve({ committedIndex, committed, configurationIndex }: CommittedConfiguration): void {
    if (this.#completing.length === 0 || committed.outgoing.length > 0) return;
    const open = [];
    for (const one of this.#completing) {
      const { change, at, isOwn } = one;
      if (at > committedIndex) open.push(one);
      else if (isSatisfied(committed, change.request)) {
        const index = configurationIndex <= committedIndex ? configurationIndex : at;
        this.#respond(change, { kind: "changed", configuration: committed, index });
      } else if (isOwn) {
        this.#respond(change, unknown("it was committed, but a later change has undone it"));
      } else if (change.id !== undefined) {
        // This request was waiting for the entry of an earlier, identical request. That entry has been overwritten by
        // another leader or undone by a later change, so queue this request to be validated again.
        this.#waiting.push(change);
      }
    }
    this.#completing = open;
  }

  /**
   * Times out old requests. A request that has not been proposed is refused. A proposed request gets `OUTCOME_UNKNOWN`.
   */
  expire(nowMs: number, limits: { readonly holdMs: number; readonly writeMs: number }, leads: boolean): void {
    for (const change of [...this.#waiting]) {
      if (nowMs - change.arrivedMs < limits.holdMs) continue;
      this.refuse(change, leads ? notYet(limits.holdMs) : noLeader(limits.holdMs));
    }
    const isLate = ({ arrivedMs }: PendingChange): boolean => nowMs - arrivedMs >= limits.writeMs;
    const why = "no majority has confirmed it in time";
    for (const change of this.#proposed.values()) {
      if (!isLate(change) || this.#timedOut.has(change)) continue;
      this.#timedOut.add(change);
      this.#respond(change, unknown(why));
    }
    for (const { change } of this.#completing) if (isLate(change)) this.#respond(change, unknown(why));
    this.#completing = this.#completing.filter(({ change }) => !isLate(change));
  }

  /** Responds to all requests, because the node is stopping. */
  abandon(): void {
    for (const change of [...this.#waiting]) this.refuse(change, stopping());
    const open = [...this.#proposed.values(), ...this.#completing.map(({ change }) => change)];
    for (const change of open) {
      if (!this.#timedOut.has(change)) this.#respond(change, unknown("the node stopped"));
    }
    for (const id of this.#proposed.keys()) this.#abandoned.add(id);
    this.#proposed.clear();
    this.#completing = [];
    this.#timedOut.clear();
  }

  #stopWaiting(change: PendingChange): void {
    this.#waiting = this.#waiting.filter((one) => one !== change);
  }

  #respond({ id }: PendingChange, result: MembershipResult): void {
    if (id !== undefined) this.#responses.push({ kind: "membership", id, result });
  }
}

function unknown(why: string): NodeRefusal {
  return {
    kind: "failed",
    code: "OUTCOME_UNKNOWN",
    detail: `The membership may or may not have changed: ${why}. Check with "raftally member list", or repeat the request, which is safe.`,
    retryAfterMs: 500,
  };
}

/** The refusal for a change that this node, although it is the leader, could not start in time. */
function notYet(heldMs: number): MembershipRefusal {
  const detail = `The leader could not start the change within ${heldMs} ms, because it was just elected, is transferring leadership, or gets too few responses from the affected member. Nothing was changed; try again.`;
  return { kind: "failed", code: "ALREADY_CHANGING", detail, retryAfterMs: 1_000 };
}

/**
 * Selects the silent members that a leader removes automatically, if `autoremoveMs` is set. Members are removed one at
 * a time, and at least `wantedVoters` voters remain. `judge` in membership-plan.ts ensures that the quorum is not lost.
 *
 * Silence is measured from this node's election at the earliest, because until then the member was talking to another
 * leader. A new member's silence is measured from when it was added, because the member needs time to start.
 */
class Autoremove {
  readonly #limits: Pick<NodeSettings, "autoremoveMs" | "wantedVoters">;
  readonly #lastContact: LastContact;
  /**
   * When this leader began to expect messages from each member, on the scale of `LastContact.nowMs`. Empty unless this
   * node is the leader.
   */
  #since: Map<NodeId, number> = new Map();

  constructor(limits: Pick<NodeSettings, "autoremoveMs" | "wantedVoters">, lastContact: LastContact) {
    this.#limits = limits;
    this.#lastContact = lastContact;
  }

  /**
   * Call this on every tick, after `LastContact.tick`.
   * @param configuration - undefined if this node is not the leader.
   */
  tick(configuration: Configuration | undefined): void {
    const now = this.#lastContact.nowMs;
    const members = configuration?.members ?? [];
    if (members.length === 0 && this.#since.size === 0) return;
    this.#since = new Map(members.map(({ id }) => [id, this.#since.get(id) ?? now]));
  }

  /** Returns the members that are due for removal, longest silence first. */
  due(
    configuration: Configuration,
    self: NodeId,
  ): readonly { readonly id: NodeId; readonly silentMs: number }[] {
    const { autoremoveMs, wantedVoters } = this.#limits;
    if (autoremoveMs === undefined) return [];
    const spare = configuration.voters.length > wantedVoters;
    return configuration.members
      .filter(({ id }) => id !== self && (spare || !isVoter(configuration, id)))
      .map(({ id }) => ({ id, silentMs: this.#silentMs(id) }))
      .filter(({ silentMs }) => silentMs >= autoremoveMs)
      .sort((a, b) => b.silentMs - a.silentMs);
  }

  #silentMs(id: NodeId): number {
    const now = this.#lastContact.nowMs;
    const since = this.#since.get(id) ?? now;
    return now - Math.max(since, this.#lastContact.lastContactMs(id) ?? since);
  }
}

/** A gap between two ticks counts as at most this many ms. A longer gap means that this process was paused. */
const GAP_MS_MAX = 100;

/** Records when each peer last sent a message, by a clock that stops while this process is paused. */
class LastContact {
  readonly #reachableTicks: number;
  readonly #at: Map<NodeId, { readonly tick: number; readonly ms: number }> = new Map();
  #ticks = 0;
  #ms = 0;
  #tickedMs: number | undefined;

  /** @param reachableTicks - a peer counts as unreachable after more than this many ticks of silence. */
  constructor(reachableTicks: number) {
    this.#reachableTicks = reachableTicks;
  }

  tick(nowMs: number): void {
    this.#ticks++;
    this.#ms += Math.min(GAP_MS_MAX, nowMs - (this.#tickedMs ?? nowMs));
    this.#tickedMs = nowMs;
  }

  record(peer: NodeId): void {
    this.#at.set(peer, { tick: this.#ticks, ms: this.#ms });
  }

  /** Whether a message from `peer` arrived within the last `withinTicks` ticks. */
  isReachable(peer: NodeId, withinTicks: number = this.#reachableTicks): boolean {
    const at = this.#at.get(peer);
    return at !== undefined && this.#ticks - at.tick <= withinTicks;
  }

  /** The current time in ms, not counting pauses of this process. */
  get nowMs(): number {
    return this.#ms;
  }

  /** Returns when the last message from `peer` arrived, on the scale of {@link nowMs}; undefined if none has. */
  lastContactMs(peer: NodeId): number | undefined {
    return this.#at.get(peer)?.ms;
  }
}
