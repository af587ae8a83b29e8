/**
 * Decides when a leader transfers leadership without being asked, which voter it chooses, and when a voter declines.
 *
 * The successor checks its own health, and ignores the leader's `timeoutNow` message if it is unfit to lead. Only a
 * leader that is slow, but not stuck, needs the health reports of its peers.
 */

import { Backoff, type NodeId, type Raft } from "../../raft/index.ts";
import type { Verdict } from "./health.ts";

/** The conditions that can prevent a node from responding to the writes that it commits. */
export interface Fitness {
  /** Whether the node is stopping or its state has diverged. Either condition lasts until the process exits. */
  readonly mustLeave: boolean;
  readonly applyWaitMs: number;
  /** The voters that should lead instead, because this leader lacks the disk space that a majority has. */
  readonly successorsWithSpace: readonly NodeId[];
  readonly health: Verdict;
}

interface HandoverOptions {
  readonly raft: Raft;
  readonly applyStallMs: number;
  readonly isReachable: (id: NodeId) => boolean;
  /** Whether the peer has reported a slow part. */
  readonly isSlow: (id: NodeId) => boolean;
}

export class Handover {
  readonly #raft: Raft;
  readonly #applyStallMs: number;
  readonly #isReachable: (id: NodeId) => boolean;
  readonly #isSlow: (id: NodeId) => boolean;
  readonly #backoff: Backoff;
  /** Whether this node is transferring leadership because it is sick, its state machine has stalled, or its disk lacks space. */
  #isAttempting = false;
  #nextAttemptMs = 0;
  /** The successors that this leader has tried in `term`, most recent last. */
  #tried: { readonly term: number; readonly ids: readonly NodeId[] } = { term: 0, ids: [] };

  constructor({ raft, applyStallMs, isReachable, isSlow }: HandoverOptions) {
    this.#raft = raft;
    this.#applyStallMs = applyStallMs;
    this.#isReachable = isReachable;
    this.#isSlow = isSlow;
    this.#backoff = new Backoff(applyStallMs);
  }

  /**
   * Whether this node accepts a leadership transfer. A leader hands over once its state machine has stalled for
   * `applyStallMs`, but a follower declines after half that time. The follower's threshold is lower because it starts
   * to apply each entry slightly later than the leader.
   */
  accepts({ mustLeave, applyWaitMs, health }: Fitness): boolean {
    if (health.sickParts.length > 0) return false;
    return !mustLeave && applyWaitMs < this.#applyStallMs / 2;
  }

  /**
   * Starts a leadership transfer if this node is the leader but is stopping, diverged, sick, stalled or short of disk space.
   * Such a node can still win a later election, and then transfers leadership again.
   */
  advance({ mustLeave, applyWaitMs, successorsWithSpace, health }: Fitness, nowMs: number): void {
    if (this.#raft.transferring) return;
    if (this.#isAttempting) {
      this.#isAttempting = false;
      this.#nextAttemptMs = nowMs + this.#backoff.delay(nowMs);
      this.#backoff.record(nowMs);
    }
    if (!this.#raft.isLeader) return;
    // A transfer blocks writes, so a stalled leader backs off between attempts. A leader that is stopping or has
    // diverged accepts no writes anyway, and retries immediately.
    if (mustLeave) this.begin(undefined);
    else if (health.healthier.length > 0 && nowMs >= this.#nextAttemptMs)
      this.#isAttempting = this.begin(undefined, health.healthier);
    else if (applyWaitMs >= this.#applyStallMs && nowMs >= this.#nextAttemptMs)
      this.#isAttempting = this.begin(undefined);
    else if (successorsWithSpace.length > 0 && nowMs >= this.#nextAttemptMs)
      this.#isAttempting = this.begin(undefined, successorsWithSpace);
  }

  /**
   * Starts a transfer to `to`, or by default to the best successor. Call it only on a leader.
   * @param among - limits the choice of the best successor.
   * @returns whether a transfer is in progress.
   */
  begin(to: NodeId | undefined, among: readonly NodeId[] = this.#raft.configuration.voters): boolean {
    const { term } = this.#raft;
    const tried = this.#tried.term === term ? this.#tried.ids : [];
    const successor = to ?? this.#chooseSuccessor(tried, among);
    if (successor === undefined) return false;
    this.#tried = { term, ids: [...tried.filter((id) => id !== successor), successor] };
    this.#raft.step({ kind: "transfer", to: successor });
    return this.#raft.transferring;
  }

  /**
   * Chooses the next leader among the reachable voters, or among all voters if none is reachable. The voter that was
   * tried least recently is preferred, then one without a slow part, and then the longer log.
   */
  #chooseSuccessor(tried: readonly NodeId[], among: readonly NodeId[]): NodeId | undefined {
    const { progress } = this.#raft.status();
    const voters = [...progress].filter(([id]) => among.includes(id));
    const reachable = voters.filter(([id]) => this.#isReachable(id));
    const candidates = reachable.length > 0 ? reachable : voters;
    candidates.sort(
      ([a, ofA], [b, ofB]) =>
        tried.indexOf(a) - tried.indexOf(b) ||
        Number(this.#isSlow(a)) - Number(this.#isSlow(b)) ||
        ofB.match - ofA.match,
    );
    return candidates[0]?.[0];
  }
}
