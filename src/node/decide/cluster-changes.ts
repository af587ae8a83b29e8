/**
 * Handles changes to the cluster: membership requests, leadership transfers, announcements by members, and the
 * automatic removal of silent members.
 */

import { joined, type SlowPart } from "../../base/index.ts";
import {
  index as indexOf,
  type Member,
  type Message,
  memberOf,
  type NodeId,
  type ProposalOutcome,
  type Raft,
  type RaftStatus,
} from "../../raft/index.ts";
import type { MembershipRequest, NodeRefusal, PlanResult } from "../service/index.ts";
import { Autoremove } from "./autoremove.ts";
import type { NodeTrace, RequestId, Response } from "./events.ts";
import { type Fitness, Handover } from "./handover.ts";
import { LastContact } from "./last-contact.ts";
import {
  type ClusterChange,
  isSameMember,
  judge,
  judgeOperatorRequest,
  type LeaderView,
  planChange,
} from "./membership-plan.ts";
import { MembershipQueue, type PendingChange } from "./membership-queue.ts";
import { stopping } from "./refusals.ts";
import type { NodeSettings } from "./settings.ts";
import { TransferQueue, type TransferTarget } from "./transfer-queue.ts";
import type { Versions } from "./versions.ts";

interface ClusterChangesOptions {
  readonly raft: Raft;
  readonly versions: Versions;
  readonly self: NodeId;
  readonly settings: NodeSettings;
  /** A peer counts as unreachable after more than this many ticks without a message from it. */
  readonly reachableTicks: number;
  readonly heartbeatTicks: number;
  readonly slowPartsOf: (peer: NodeId) => readonly SlowPart[];
}

export class ClusterChanges {
  /** The voter that this node told to take over when it removed itself. A removed node never hears from the next leader. */
  successor: Member | undefined;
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

  constructor(options: ClusterChangesOptions) {
    const { raft, versions, self, settings, reachableTicks, heartbeatTicks, slowPartsOf } = options;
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
      isSlow: (id) => slowPartsOf(id).length > 0,
    });
    this.#transfers = new TransferQueue({
      self,
      raft,
      isReachable: (id) => this.isReachable(id) || !this.#isInformed,
      slowPartsOf,
      begin: (to) => this.#handover.begin(to),
    });
  }

  get isEmpty(): boolean {
    return this.#changes.isEmpty && this.#transfers.isEmpty;
  }

  change(id: RequestId, request: MembershipRequest, nowMs: number): void {
    this.#changes.add({ id, request, arrivedMs: nowMs });
  }

  transfer(id: RequestId, target: TransferTarget, nowMs: number): void {
    this.#transfers.add(id, target, nowMs);
  }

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
  #isUncertain(request: ClusterChange): boolean {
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

  sent(messages: readonly Message[]): void {
    this.#transfers.sent(messages);
    if (this.#raft.leader !== undefined) this.successor = undefined;
    for (const { kind, to } of messages)
      if (kind === "timeoutNow" && memberOf(this.#raft.configuration, this.#self) === undefined)
        this.successor = memberOf(this.#raft.configuration, to);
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
    return joined(this.#changes.takeResponses(), this.#transfers.takeResponses());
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
  #proposeOwn(request: ClusterChange, nowMs: number): boolean {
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
