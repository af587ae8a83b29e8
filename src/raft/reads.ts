/**
 * Linearizable reads with ReadIndex (thesis §6.4), on the leader and on followers. One round of heartbeats confirms the
 * leadership for all reads that were waiting when the round started. Responses to earlier rounds do not count for those
 * reads (known bug T30 in test/raft/bugs.ts).
 */

import { isQuorum } from "./configuration.ts";
import type { Configuration, Index, NodeId, ReadId } from "./types.ts";

interface PendingRead {
  readonly id: ReadId;
  /** The leader itself, or the follower that forwarded the read. */
  readonly origin: NodeId;
}

interface ReadRound {
  readonly number: number;
  readonly index: Index;
  readonly reads: readonly PendingRead[];
}

/** The pending reads on a leader, batched into heartbeat rounds. */
export class ReadRounds {
  #waiting: PendingRead[] = [];
  #round: ReadRound | undefined;
  #number = 0;
  #answered = new Map<NodeId, number>();

  /** The number of the latest heartbeat round, which is sent in every heartbeat; 0 before the first round. */
  get number(): number {
    return this.#number;
  }

  add(read: PendingRead): void {
    this.#waiting.push(read);
  }

  /**
   * Starts a round for all waiting reads, unless a round is in progress. Returns true if a round was started, in which
   * case the caller must send heartbeats.
   */
  maybeBegin(committed: Index): boolean {
    if (this.#round !== undefined || this.#waiting.length === 0) return false;
    this.#number++;
    this.#round = { number: this.#number, index: committed, reads: this.#waiting };
    this.#waiting = [];
    return true;
  }

  /** Records a peer's response to a heartbeat. The response counts for `round` and for all earlier rounds. */
  answered(peer: NodeId, round: number): void {
    if (round > (this.#answered.get(peer) ?? 0)) this.#answered.set(peer, round);
  }

  /** Ends and returns the current round if a quorum has answered it. */
  takeConfirmed(configuration: Configuration, self: NodeId): ReadRound | undefined {
    const round = this.#round;
    if (round === undefined) return undefined;
    const confirmed = isQuorum(
      configuration,
      (id) => id === self || (this.#answered.get(id) ?? 0) >= round.number,
    );
    if (!confirmed) return undefined;
    this.#round = undefined;
    return round;
  }

  /** Removes and returns all pending reads, when the leader steps down. */
  takeAll(): readonly PendingRead[] {
    const all = [...(this.#round?.reads ?? []), ...this.#waiting];
    this.#round = undefined;
    this.#waiting = [];
    return all;
  }
}

/** How long a follower waits for a read index, in election timeouts. */
const READ_WAIT_TIMEOUTS = 2;
const SLOW_READ_WAIT_TIMEOUTS = 8;

/** The reads that a follower has forwarded to its current leader. */
export class ForwardedReads {
  #ticks = new Map<ReadId, number>();
  /** The ids above the highest answered one. No response in this range is a duplicate, or meant for an earlier process. */
  #unanswered: { first: ReadId; last: ReadId } | undefined;
  #waitTimeouts: number = READ_WAIT_TIMEOUTS;

  add(id: ReadId): void {
    this.#ticks.set(id, 0);
    this.#unanswered ??= { first: id, last: id };
    this.#unanswered.last = id;
  }

  /** Removes a read when the leader has responded, and adapts the wait. Returns false if the read is not pending. */
  take(id: ReadId, electionTicks: number): boolean {
    const ticks = this.#ticks.get(id);
    const unanswered = this.#unanswered;
    if (unanswered !== undefined && unanswered.first <= id && id <= unanswered.last) {
      unanswered.first = id + 1;
      if (ticks === undefined) this.#waitTimeouts = SLOW_READ_WAIT_TIMEOUTS;
    }
    if (ticks !== undefined && ticks < electionTicks) this.#waitTimeouts = READ_WAIT_TIMEOUTS;
    return this.#ticks.delete(id);
  }

  /** Counts a tick, and returns the reads that timed out. */
  takeOverdue(electionTicks: number): readonly ReadId[] {
    const ticksMax = this.#waitTimeouts * electionTicks;
    const overdue: ReadId[] = [];
    for (const [id, ticks] of this.#ticks) {
      if (ticks + 1 >= ticksMax) overdue.push(id);
      else this.#ticks.set(id, ticks + 1);
    }
    for (const id of overdue) this.#ticks.delete(id);
    return overdue;
  }

  takeAll(): readonly ReadId[] {
    const all = [...this.#ticks.keys()];
    this.#ticks.clear();
    return all;
  }
}
