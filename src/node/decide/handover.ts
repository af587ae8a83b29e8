/**
 * When a leader hands over by itself, to which voter, and when a voter declines.
 *
 * The successor judges its own health: it ignores `timeoutNow` unless it would be a better leader. So the leader needs no
 * reports from its peers, and members of older releases, which always accept, can still replace a stuck leader.
 */

import { Backoff, type NodeId, type Raft } from "../../raft/index.ts";

/** What may keep a node from answering the writes that it commits. */
export interface Fitness {
  /** Whether the node is stopping or its state has diverged. Neither ends while the process runs. */
  readonly mustLeave: boolean;
  /** How long the oldest open apply has been waiting, ms. */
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
  /** Whether a transfer because of a stalled state machine is under way. */
  #isAttempting = false;
  #nextAttemptMs = 0;
  /** The successors that this leader has tried in a term, the most recent one last. */
  #tried: { readonly term: number; readonly ids: readonly NodeId[] } = { term: 0, ids: [] };

  constructor({ raft, applyStallMs, isReachable }: HandoverOptions) {
    this.#raft = raft;
    this.#applyStallMs = applyStallMs;
    this.#isReachable = isReachable;
    this.#backoff = new Backoff(applyStallMs);
  }

  /**
   * Whether this node takes over when its leader asks it to. A follower starts on an entry a little later than its leader,
   * so it declines after half of the time that makes a leader hand over.
   */
  accepts({ mustLeave, applyWaitMs }: Fitness): boolean {
    return !mustLeave && applyWaitMs < this.#applyStallMs / 2;
  }

  /** Starts a transfer if this node leads and should not. An unfit node may still be elected, and then hands over again. */
  advance({ mustLeave, applyWaitMs }: Fitness, nowMs: number): void {
    if (this.#raft.transferring) return;
    if (this.#isAttempting) {
      this.#isAttempting = false;
      this.#nextAttemptMs = nowMs + this.#backoff.delay(nowMs);
      this.#backoff.record(nowMs);
    }
    if (!this.#raft.isLeader) return;
    // A transfer holds back writes, so a stalled leader pauses between attempts. A leader that must leave takes no writes.
    if (mustLeave) this.begin(undefined);
    else if (applyWaitMs >= this.#applyStallMs && nowMs >= this.#nextAttemptMs)
      this.#isAttempting = this.begin(undefined);
  }

  /** Starts a transfer to `to`, or to the best successor. Call it on a leader only. @returns whether one is under way. */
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
