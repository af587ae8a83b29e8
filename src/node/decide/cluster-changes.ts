/**
 * Changes of the cluster: requests to change the membership or to transfer leadership, announcements by members, and the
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
  /** A peer that was silent for longer counts as unreachable. */
  readonly reachableTicks: number;
  /** Ticks between two heartbeats. */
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
  /** Ticks since this node became leader; 0 if it does not lead. */
  #leaderTicks = 0;
  /** A node that stops proposes no more changes. */
  #stopping = false;
  #trace: NodeTrace[] = [];
  /** Peers whose link broke and that were silent since. */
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

  /** Whether every request has its response. */
  get isEmpty(): boolean {
    return this.#changes.isEmpty && this.#transfers.isEmpty;
  }

  change(id: RequestId, request: MembershipRequest, nowMs: number): void {
    this.#changes.add({ id, request, arrivedMs: nowMs });
  }

  transfer(id: RequestId, target: TransferTarget, nowMs: number): void {
    this.#transfers.add(id, target, nowMs);
  }

  /** Whether this node takes over when its leader asks it to. */
  acceptsLeadership(fitness: Fitness): boolean {
    return this.#handover.accepts(fitness);
  }

  /** Whether a member was heard from within an election timeout; true for this node. */
  readonly isReachable = (id: NodeId): boolean => id === this.#self || this.#lastContact.isReachable(id);

  /** The same, and its link has not broken since: a process that just died was heard from a moment ago. */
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

  /** A member announces its addresses or wants a vote. It repeats that until the configuration agrees. */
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
   * Refuses, redirects or proposes the waiting requests, and hands over if this node is unfit to lead. Called before the
   * core is asked what to do.
   */
  advance(fitness: Fitness, nowMs: number): void {
    this.#transfers.advance();
    this.#handover.advance(fitness, nowMs);
    const { leader, isLeader } = this.#raft;
    if (this.#changes.waiting.length === 0 || leader === undefined) return;
    if (!isLeader) return this.#redirect(leader);
    const status = this.#raft.status();
    if (this.#stopping) {
      // The next leader takes these. Where no other node can lead, they end here.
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

  /** Whether it will be known in a moment if the member concerned is running. */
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

  /** Whether a peer was heard from within two heartbeats, plus a tick for the network. */
  readonly #isResponsive = (id: NodeId): boolean =>
    id === this.#self || this.#lastContact.isReachable(id, 2 * this.#heartbeatTicks + 1);

  /** Whether this node has led for long enough to have heard from every reachable peer. */
  get #isInformed(): boolean {
    return this.#leaderTicks > this.#reachableTicks;
  }

  #redirect(leader: NodeId): void {
    const url = memberOf(this.#raft.configuration, leader)?.api;
    // Its entries will bring a configuration that names it.
    if (url === undefined) return;
    for (const change of this.#changes.waiting)
      this.#changes.refuse(change, { kind: "redirect", leader, url });
  }

  /** Takes note of the messages that the core sends now. */
  sent(messages: readonly Message[]): void {
    this.#transfers.sent(messages);
  }

  /** Takes the outcome of a proposal if it was made here. @returns whether it was. */
  settle(outcome: ProposalOutcome): boolean {
    if (!this.#changes.owns(outcome.id)) return false;
    this.#changes.settle(outcome);
    return true;
  }

  /** Called after the core was asked what to do. */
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

  /** Ends every request: the process is about to exit. */
  abandon(): void {
    this.#changes.abandon();
    this.#transfers.abandon();
  }

  plan(request: MembershipRequest): PlanResult {
    const status = this.#raft.status();
    const { leader, configuration } = status;
    if (leader === undefined) return NO_LEADER_NOW;
    // The request itself would wait until it is certain whether the member runs. The plan assumes that it does.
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

  /** Undefined unless this node leads and could change the configuration now. */
  #freeToChange(): RaftStatus | undefined {
    if (!this.#raft.isLeader || this.#stopping || this.#changes.isChanging) return undefined;
    const status = this.#raft.status();
    const settled =
      status.configuration.outgoing.length === 0 && status.configurationIndex <= status.committed;
    return settled && status.opened && !status.transferring ? status : undefined;
  }

  /** Proposes a change of this node's own, if it can be made now. */
  #proposeOwn(request: Change, nowMs: number): boolean {
    const judgement = judge(this.#view(this.#raft.status()), request);
    if (judgement.kind !== "change") return false;
    const id = this.#changes.propose({ id: undefined, request, arrivedMs: nowMs });
    this.#raft.step({ kind: "proposeConfiguration", id, change: judgement.change });
    return true;
  }

  /** The cluster gets a new version as soon as all of its members speak it. */
  #raiseVersion(nowMs: number): void {
    if (!this.#raft.isLeader) return;
    const version = this.#versions.next(this.#raft.configuration);
    if (version === undefined || this.#freeToChange() === undefined) return;
    this.#proposeOwn({ kind: "raise", version }, nowMs);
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
  detail: "No leader is known now, and only a leader can tell. Try again when a majority of voters is up.",
  retryAfterMs: 1_000,
};

interface PendingChange {
  /** Undefined for a change of this node's own, such as a learner promoted or a silent member removed. */
  readonly id: RequestId | undefined;
  readonly request: Change;
  readonly arrivedMs: number;
}

interface CommittedConfiguration {
  readonly committed: Configuration;
  readonly committedIndex: number;
  /** Index of the configuration in force. */
  readonly configurationIndex: number;
}

/**
 * Changes of the membership from their arrival to their response.
 *
 *   waiting    in no log: it has changed nothing, and can still be refused or redirected
 *   proposed   in this node's log, not committed yet
 *   taking     committed; the response comes when the configuration is no longer joint
 *
 * Each request gets exactly one response.
 */
class MembershipQueue {
  #waiting: PendingChange[] = [];
  readonly #proposed: Map<ProposalId, PendingChange> = new Map();
  /** `isOwn`: the entry at `at` was proposed for this request, and not for an earlier one. */
  #completing: { readonly change: PendingChange; readonly at: number; readonly isOwn: boolean }[] = [];
  /** Timed out while proposed. The core still reports their fate. */
  readonly #timedOut: Set<PendingChange> = new Set();
  /** Ended by {@link abandon}. The core goes on for a moment and still reports their fate. */
  readonly #abandoned: Set<ProposalId> = new Set();
  #responses: Response[] = [];
  /** Counted down, so that no id is that of a write. */
  #proposals = 0;

  get waiting(): readonly PendingChange[] {
    return this.#waiting;
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0 && this.#proposed.size === 0 && this.#completing.length === 0;
  }

  /** Whether a proposal of this queue is on its way through the log. */
  get isChanging(): boolean {
    return this.#proposed.size > 0;
  }

  /** Whether the cluster gets a new version just now. Requests wait for that moment. */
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

  /** Ends a request that waits. */
  refuse(change: PendingChange, result: MembershipResult): void {
    this.#stopWaiting(change);
    this.#respond(change, result);
  }

  /** @returns the id under which the change is to be proposed. */
  propose(change: PendingChange): ProposalId {
    this.#stopWaiting(change);
    const id = --this.#proposals;
    this.#proposed.set(id, change);
    return id;
  }

  /** The log has this change already, at `at`. The response comes when that is committed. */
  awaitCommit(change: PendingChange, at: number): void {
    this.#stopWaiting(change);
    this.#completing.push({ change, at, isOwn: false });
  }

  owns(id: ProposalId): boolean {
    return this.#proposed.has(id) || this.#abandoned.has(id);
  }

  /** A proposal's fate is known. */
  settle(outcome: ProposalOutcome): void {
    if (this.#abandoned.delete(outcome.id)) return;
    const change = defined(this.#proposed.get(outcome.id), "membership: each proposal ends exactly once");
    this.#proposed.delete(outcome.id);
    if (this.#timedOut.delete(change)) return;
    switch (outcome.kind) {
      case "committed":
        return this.#committed(change, outcome.at);
      case "unknown":
        return this.#respond(change, unknown("its entry is hidden behind a snapshot"));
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
        // Nothing was changed, nor will be: the request waits for a leader again. A change of this node's own is dropped.
        if (change.id !== undefined) this.#waiting.unshift(change);
        return;
      case "overloaded":
        assert(false, "membership: a change is not refused for its weight");
    }
  }

  /** Ends the requests that are now in force. */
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
        // The earlier request's entry was replaced by another leader's, or has been undone: this request is judged again.
        this.#waiting.push(change);
      }
    }
    this.#completing = open;
  }

  /** Ends the requests that have waited too long: as refused if they are in no log, else as unknown. */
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

  /** Ends all requests: the node stops. */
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
    detail: `The membership may or may not be changed: ${why}. Look at "raftally member list", or ask for the same again, which does no harm.`,
    retryAfterMs: 500,
  };
}

/** This node leads, but could not begin with the change. */
function notYet(heldMs: number): MembershipRefusal {
  const detail = `This leader could not begin with the change for ${heldMs} ms, because it has only just taken office, hands over, or hears too seldom of the member concerned. Nothing was changed; try again.`;
  return { kind: "failed", code: "ALREADY_CHANGING", detail, retryAfterMs: 1_000 };
}

/**
 * Which silent members a leader removes by itself: only if configured, one at a time, and never below the wanted number
 * of voters. `judge` makes sure that the quorum is not lost.
 *
 * Silence counts from when this node became leader, since the member spoke to another leader before; and from when the
 * member was added, since it has to be started first.
 */
class Autoremove {
  readonly #limits: Pick<NodeSettings, "autoremoveMs" | "wantedVoters">;
  readonly #lastContact: LastContact;
  /** Since when this leader has waited for each member, in the time of `heard`. Empty on other nodes. */
  #since: Map<NodeId, number> = new Map();

  constructor(limits: Pick<NodeSettings, "autoremoveMs" | "wantedVoters">, lastContact: LastContact) {
    this.#limits = limits;
    this.#lastContact = lastContact;
  }

  /** Called at each tick, after that of `heard`. @param configuration undefined on a node that does not lead. */
  tick(configuration: Configuration | undefined): void {
    const now = this.#lastContact.nowMs;
    const members = configuration?.members ?? [];
    if (members.length === 0 && this.#since.size === 0) return;
    this.#since = new Map(members.map(({ id }) => [id, this.#since.get(id) ?? now]));
  }

  /** Members to remove, the one with the longest silence first. */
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

/** A longer gap between two ticks is a pause of this process, ms. */
const GAP_MS_MAX = 100;

/** When this node last heard from each peer, by a clock that stands still while this process is paused. */
class LastContact {
  readonly #reachableTicks: number;
  readonly #at: Map<NodeId, { readonly tick: number; readonly ms: number }> = new Map();
  #ticks = 0;
  #ms = 0;
  #tickedMs: number | undefined;

  /** @param reachableTicks a peer that was silent for longer counts as unreachable. */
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

  /** Whether `peer` was heard from within so many ticks. */
  isReachable(peer: NodeId, withinTicks: number = this.#reachableTicks): boolean {
    const at = this.#at.get(peer);
    return at !== undefined && this.#ticks - at.tick <= withinTicks;
  }

  /** By this clock, ms. */
  get nowMs(): number {
    return this.#ms;
  }

  /** When `peer` was last heard from, by this clock; undefined if never. */
  lastContactMs(peer: NodeId): number | undefined {
    return this.#at.get(peer)?.ms;
  }
}
