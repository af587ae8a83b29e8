/**
 * Decides when a leader transfers leadership on its own, which voter it chooses, and when a voter declines.
 *
 * The successor checks its own health: it ignores `timeoutNow` unless it would be a better leader. The leader therefore
 * needs no health reports from its peers, and members on older releases, which always accept, can still replace a stuck
 * leader.
 */

import { Backoff, type NodeId, type Raft } from "../../raft/index.ts";

/** The conditions that can prevent a node from responding to the writes that it commits. */
export interface Fitness {
  /** Whether the node is stopping or its state has diverged. Both last until the process exits. */
  readonly mustLeave: boolean;
  /** How long the oldest pending apply has been waiting, in ms. */
  readonly applyWaitMs: number;
}

interface HandoverOptions {
  readonly raft: Raft;
  readonly applyStallMs: number;
  readonly isReachable: (id: NodeId) => boolean;
}

export class Handover {
  readonly #raft: Raft;
  readonly #applyStallMs: number;
  readonly #isReachable: (id: NodeId) => boolean;
  readonly #backoff: Backoff;
  /** Whether a transfer caused by a stalled state machine is in progress. */
  #isAttempting = false;
  #nextAttemptMs = 0;
  /** The successors that this leader has tried in `term`, most recent last. */
  #tried: { readonly term: number; readonly ids: readonly NodeId[] } = { term: 0, ids: [] };

  constructor({ raft, applyStallMs, isReachable }: HandoverOptions) {
    this.#raft = raft;
    this.#applyStallMs = applyStallMs;
    this.#isReachable = isReachable;
    this.#backoff = new Backoff(applyStallMs);
  }

  /**
   * Whether this node accepts a leadership transfer. A follower starts to apply an entry slightly later than its
   * leader, so it declines after only half of the stall time that makes a leader hand over.
   */
  accepts({ mustLeave, applyWaitMs }: Fitness): boolean {
    return !mustLeave && applyWaitMs < this.#applyStallMs / 2;
  }

  /**
   * Starts a transfer if this node is the leader but unfit. An unfit node can still be elected, and then transfers
   * again.
   */
  advance({ mustLeave, applyWaitMs }: Fitness, nowMs: number): void {
    if (this.#raft.transferring) return;
    if (this.#isAttempting) {
      this.#isAttempting = false;
      this.#nextAttemptMs = nowMs + this.#backoff.delay(nowMs);
      this.#backoff.record(nowMs);
    }
    if (!this.#raft.isLeader) return;
    // A transfer blocks writes, so a stalled leader backs off between attempts. A leader that must leave accepts no
    // writes anyway, and retries immediately.
    if (mustLeave) this.begin(undefined);
    else if (applyWaitMs >= this.#applyStallMs && nowMs >= this.#nextAttemptMs)
      this.#isAttempting = this.begin(undefined);
  }

  /**
   * Starts a transfer to `to`, or by default to the best successor. Call it only on a leader.
   * @returns whether a transfer is in progress.
   */
  begin(to: NodeId | undefined): boolean {
    const { term } = this.#raft;
    const tried = this.#tried.term === term ? this.#tried.ids : [];
    const successor = to ?? this.#chooseSuccessor(tried);
    if (successor === undefined) return false;
    this.#tried = { term, ids: [...tried.filter((id) => id !== successor), successor] };
    this.#raft.step({ kind: "transfer", to: successor });
    return this.#raft.transferring;
  }

  /** Prefers a reachable voter, then the one that was tried least recently, then the one with the longest log. */
  #chooseSuccessor(tried: readonly NodeId[]): NodeId | undefined {
    const { progress, configuration } = this.#raft.status();
    const voters = [...progress].filter(([id]) => configuration.voters.includes(id));
    const reachable = voters.filter(([id]) => this.#isReachable(id));
    const candidates = reachable.length > 0 ? reachable : voters;
    candidates.sort(([a, ofA], [b, ofB]) => tried.indexOf(a) - tried.indexOf(b) || ofB.match - ofA.match);
    return candidates[0]?.[0];
  }
}
