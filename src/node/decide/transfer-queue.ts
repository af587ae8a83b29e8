/**
 * Tracks leadership transfers from request to response.
 *
 * Raft aborts a transfer after an election timeout, but cannot take back a `timeoutNow` message, which tells the
 * successor to campaign. The successor may act on that message however late it arrives. A transfer is therefore
 * reported as failed only if no `timeoutNow` was sent.
 */

import { describeSlowParts, type SlowPart } from "../../base/index.ts";
import { type Configuration, type Message, memberOf, type NodeId, type Term } from "../../raft/index.ts";
import type { MembershipRefusal, NodeRefusal, TransferResult } from "../service/index.ts";
import type { RequestId, Response } from "./events.ts";
import { noLeader, stopping } from "./refusals.ts";

/** Optional conditions for a leadership transfer. By default, the current leader hands over to any other voter. */
export interface TransferTarget {
  readonly to?: NodeId | undefined;
  /** The leader that should step down. If another node already leads, the transfer counts as done. */
  readonly from?: NodeId | undefined;
}

interface PendingTransfer extends TransferTarget {
  readonly id: RequestId;
  readonly arrivedMs: number;
  /** The term in which Raft began the transfer; undefined while the request is waiting. */
  begunIn: Term | undefined;
  /** Whether this node has sent `timeoutNow` since the transfer began. */
  isSent: boolean;
}

interface Leadership {
  readonly leader: NodeId | undefined;
  readonly term: Term;
  readonly transferring: boolean;
  readonly configuration: Configuration;
}

interface TransferQueueOptions {
  readonly self: NodeId;
  readonly raft: Leadership;
  readonly isReachable: (id: NodeId) => boolean;
  readonly slowPartsOf: (id: NodeId) => readonly SlowPart[];
  /** Starts a transfer in Raft. @returns whether it is in progress. */
  readonly begin: (to: NodeId | undefined) => boolean;
}

export class TransferQueue {
  readonly #options: TransferQueueOptions;
  #open: PendingTransfer[] = [];
  #responses: Response[] = [];

  constructor(options: TransferQueueOptions) {
    this.#options = options;
  }

  get isEmpty(): boolean {
    return this.#open.length === 0;
  }

  add(id: RequestId, { to, from }: TransferTarget, nowMs: number): void {
    this.#open.push({ id, to, from, arrivedMs: nowMs, begunIn: undefined, isSent: false });
  }

  takeResponses(): readonly Response[] {
    const responses = this.#responses;
    this.#responses = [];
    return responses;
  }

  /** Begins, refuses or redirects the waiting requests. */
  advance(): void {
    this.#respond((transfer) => (transfer.begunIn === undefined ? this.#begin(transfer) : undefined));
  }

  /**
   * Records whether a `timeoutNow` is among the outgoing messages, and responds to the transfers that have finished.
   */
  sent(messages: readonly Message[]): void {
    this.#respond((transfer) => {
      if (transfer.begunIn === undefined) return undefined;
      transfer.isSent ||= messages.some(({ kind }) => kind === "timeoutNow");
      return this.#outcome(transfer);
    });
  }

  expire(nowMs: number, { holdMs, writeMs }: { readonly holdMs: number; readonly writeMs: number }): void {
    this.#respond(({ to, arrivedMs, begunIn }) => {
      if (nowMs - arrivedMs < (begunIn === undefined ? holdMs : writeMs)) return undefined;
      if (begunIn !== undefined)
        return unknown(`${this.#describe(to)} has not taken over within ${writeMs} ms, but still may`);
      return this.#options.raft.transferring ? failed("Another transfer is in progress.") : noLeader(holdMs);
    });
  }

  abandon(): void {
    this.#respond(({ begunIn }) => (begunIn === undefined ? stopping() : unknown("the node stopped")));
  }

  #respond(judge: (transfer: PendingTransfer) => TransferResult | undefined): void {
    if (this.#open.length === 0) return;
    this.#open = this.#open.filter((transfer) => {
      const result = judge(transfer);
      if (result !== undefined) this.#responses.push({ kind: "transfer", id: transfer.id, result });
      return result === undefined;
    });
  }

  /** Begins a transfer unless another is in progress. @returns the result, if it is already known. */
  #begin(transfer: PendingTransfer): TransferResult | undefined {
    const { self, raft, begin } = this.#options;
    const { leader, term, configuration } = raft;
    const { to, from } = transfer;
    if (leader === undefined) return undefined;
    const isDone = leader === to || (to === undefined && from !== undefined && leader !== from);
    if (isDone) return this.#ledBy(leader, "transferred");
    if (leader !== self) return this.#ledBy(leader, "redirect");
    const problem = this.#targetProblem(to);
    if (problem !== undefined || raft.transferring) return problem;
    if (!begin(to)) {
      const voters = configuration.voters.filter((id) => id !== self).join(", ");
      return failed(`Leadership cannot be transferred to any of ${voters} now. ${self} remains the leader.`);
    }
    transfer.begunIn = term;
    return undefined;
  }

  #targetProblem(to: NodeId | undefined): MembershipRefusal | undefined {
    const { self, raft, isReachable } = this.#options;
    const { configuration } = raft;
    const { voters, members } = configuration;
    if (to === undefined) {
      if (voters.some((id) => id !== self)) return undefined;
      return invalid(
        `${self} is the only voter, so no other node can become the leader. Promote another member first.`,
      );
    }
    if (memberOf(configuration, to) === undefined) {
      const names = members.map(({ id }) => id).join(", ");
      const detail = `${to} is not a member of this cluster; its members are ${names}.`;
      return { kind: "failed", code: "MEMBER_NOT_FOUND", detail, retryAfterMs: undefined };
    }
    if (!voters.includes(to))
      return invalid(`${to} is not a voter, so it cannot become the leader. Promote it first.`);
    if (!isReachable(to)) return failed(`${to} cannot be reached from ${self}, which remains the leader.`);
    return undefined;
  }

  /** Returns the result of a transfer that has begun, or undefined while it may still succeed. */
  #outcome({ to, begunIn, isSent }: PendingTransfer): TransferResult | undefined {
    const { self, raft } = this.#options;
    const { leader, term, transferring } = raft;
    if (leader === undefined || transferring) return undefined;
    if (leader !== self && (to === undefined || leader === to)) return this.#ledBy(leader, "transferred");
    const successor = this.#describe(to);
    if (!isSent) return failed(`The log of ${successor} did not catch up in time. ${leader} is the leader.`);
    if (term === begunIn) return undefined;
    return unknown(`${successor} was told to take over, but ${leader} won a later election`);
  }

  /** A sick successor declines without a response, so its health report is the only explanation that the leader has. */
  #describe(to: NodeId | undefined): string {
    if (to === undefined) return "the successor";
    const parts = this.#options.slowPartsOf(to);
    return parts.length === 0 ? to : `${to} (${describeSlowParts(parts)})`;
  }

  /**
   * Builds a result that names the leader. Returns undefined if the leader's address is not in this node's
   * configuration yet.
   */
  #ledBy(leader: NodeId, kind: "transferred" | "redirect"): TransferResult | undefined {
    const url = memberOf(this.#options.raft.configuration, leader)?.api;
    return url === undefined ? undefined : { kind, leader, url };
  }
}

/** A refusal that retrying will not fix. */
function invalid(detail: string): MembershipRefusal {
  return { kind: "failed", code: "INVALID_CHANGE", detail, retryAfterMs: undefined };
}

function failed(detail: string): MembershipRefusal {
  return { kind: "failed", code: "TRANSFER_FAILED", detail, retryAfterMs: 1_000 };
}

function unknown(why: string): NodeRefusal {
  return {
    kind: "failed",
    code: "OUTCOME_UNKNOWN",
    detail: `Leadership may or may not be transferred: ${why}. "raftally member list" shows the current leader.`,
    retryAfterMs: 500,
  };
}
