/** Tracks contact with other nodes, to compute an upper limit for the age of this node's state. Stale reads report that age. */

import { type Configuration, isQuorum, type NodeId, type ReadId } from "../../raft/index.ts";

/**
 * `Contact` remembers at most this many commit indexes that are not applied yet. Remembering more would only make the
 * age that stale reads report more precise.
 */
const AWAITED_MAX = 64;

/**
 * A message is dated by when it is processed. After a pause of the process, messages may have waited in the sockets for
 * the whole pause, so they do not count until the node has obtained a read index that it requested after the pause.
 */
export class Contact {
  readonly #contactMs: Map<NodeId, number> = new Map();
  /** The commit indexes that the leader has reported and this node has not applied yet, oldest first. */
  #awaited: { readonly commit: number; readonly atMs: number }[] = [];
  /** This node has applied everything that was committed at this timestamp. */
  #freshMs: number | undefined;
  #leaderCommit = 0;
  #isAfterPause = false;
  /** The pending attempt to get a read index after a pause. */
  #probe: { readonly id: ReadId; readonly atMs: number } | undefined;

  get leaderCommit(): number {
    return this.#leaderCommit;
  }

  /** Whether the node must request a read index even if no read is waiting. */
  get needsProbe(): boolean {
    return this.#isAfterPause && this.#probe === undefined;
  }

  resumed(): void {
    this.#isAfterPause = true;
    this.#probe = undefined;
  }

  readIndexRequested(id: ReadId, nowMs: number): void {
    if (this.needsProbe) this.#probe = { id, atMs: nowMs };
  }

  readIndexFailed(id: ReadId): void {
    if (id === this.#probe?.id) this.#probe = undefined;
  }

  readIndexConfirmed(id: ReadId, commit: number, applied: number): void {
    const probe = this.#probe;
    if (id !== probe?.id) return;
    this.#isAfterPause = false;
    this.#probe = undefined;
    this.leaderCommitted(commit, probe.atMs, applied);
  }

  recordContact(peer: NodeId, nowMs: number): void {
    if (!this.#isAfterPause) this.#contactMs.set(peer, nowMs);
  }

  leaderCommitted(commit: number, nowMs: number, applied: number): void {
    this.#leaderCommit = Math.max(this.#leaderCommit, commit);
    if (this.#isAfterPause) return;
    if (commit <= applied) {
      this.#freshMs = nowMs;
      this.#awaited = [];
      return;
    }
    // When the list is full, replace its newest element. The oldest commit indexes are applied first, so they are the
    // next to update `#freshMs`.
    if (this.#awaited.length === AWAITED_MAX) this.#awaited.pop();
    this.#awaited.push({ commit, atMs: nowMs });
  }

  applied(applied: number): void {
    while (this.#awaited[0] !== undefined && this.#awaited[0].commit <= applied) {
      this.#freshMs = this.#awaited.shift()?.atMs;
    }
  }

  /**
   * Returns the maximum age of this node's state in ms: the state includes everything that was committed that long ago.
   * On the leader, this is the time since the last contact with a quorum. Undefined before the first contact.
   */
  ageMs(
    nowMs: number,
    state: { leads: boolean; self: NodeId; configuration: Configuration },
  ): number | undefined {
    if (!state.leads) return this.#freshMs === undefined ? undefined : nowMs - this.#freshMs;
    const timestamps = [...this.#contactMs.values(), nowMs].sort((a, b) => b - a);
    for (const timestamp of timestamps) {
      const inContactSince = (id: NodeId): boolean =>
        id === state.self || (this.#contactMs.get(id) ?? Number.NEGATIVE_INFINITY) >= timestamp;
      if (isQuorum(state.configuration, inContactSince)) return nowMs - timestamp;
    }
    return undefined;
  }
}
