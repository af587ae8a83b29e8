/**
 * The cluster time, against which counters expire. The leader writes this time, in Unix ms, into each entry.
 *
 * The time advances from the previous entry by this node's monotonic clock. It is corrected only when the wall clocks
 * of a majority of all voters agree: the cluster time jumps forward if it is behind those clocks, and runs at half
 * speed if it is ahead. With three or more voters, no single wrong clock, not even the leader's, can expire a counter
 * early or keep a counter alive.
 *
 * The clocks of unreachable voters count as unknown. If only a bare majority is reachable, the cluster time follows
 * the slowest clock in that majority, so counters may expire late but never early.
 */

import { majority, type NodeId } from "../../raft/index.ts";

/** A clock reading is ignored once it is older than this many ms. */
const READING_MS_MAX = 10_000;

interface ClockReading {
  /** The reported wall clock minus this node's monotonic clock, in ms. */
  readonly aheadMs: number;
  readonly atMs: number;
}

export class ClusterClock {
  readonly #clocks: Map<NodeId, ClockReading> = new Map();
  /** The cluster time when the monotonic clock showed `#atMs`; 0 while the cluster time is unknown. */
  #time = 0;
  #atMs = 0;

  /** Records the current wall clock of a node, which may be this node. */
  record(id: NodeId, clockMs: number, nowMs: number): void {
    this.#clocks.set(id, { aheadMs: clockMs - nowMs, atMs: nowMs });
  }

  /** Advances the cluster time to that of an applied entry, if the entry's time is later. */
  reached(time: number, nowMs: number): void {
    if (time <= this.at(nowMs)) return;
    this.#time = time;
    this.#atMs = nowMs;
  }

  /** Returns the cluster time, extrapolated from the last entry without any correction. */
  at(nowMs: number): number {
    return this.#time === 0 ? 0 : this.#time + (nowMs - this.#atMs);
  }

  /** Returns the time for the next entry, in whole ms; 0 until a majority of `voters` has reported its clock. */
  next(voters: readonly NodeId[], nowMs: number): number {
    const agreed = this.#agreed(voters, nowMs);
    const time = this.at(nowMs);
    if (agreed === undefined) return Math.floor(time);
    if (time < agreed.least) this.#time = agreed.least;
    else if (time > agreed.most) this.#time = Math.max(agreed.most, this.#time + (nowMs - this.#atMs) / 2);
    else this.#time = time;
    this.#atMs = nowMs;
    return Math.floor(this.#time);
  }

  /**
   * Returns how far a node's wall clock is ahead of the cluster time, in ms; undefined if either is unknown.
   *
   * A node that was down applies entries long after they were written, so the cluster time derived from those entries
   * may be too early. The comparison therefore uses at least the time that a majority of the voters' clocks has
   * reached.
   */
  aheadOf(id: NodeId, voters: readonly NodeId[], nowMs: number): number | undefined {
    const record = this.#fresh(id, nowMs);
    if (record === undefined || this.#time === 0) return undefined;
    return record.aheadMs + nowMs - Math.max(this.at(nowMs), this.#agreed(voters, nowMs)?.least ?? 0);
  }

  /**
   * Returns the range of times that the voters' clocks agree on. A majority of the clocks shows `least` or later, and a
   * majority shows `most` or earlier.
   */
  #agreed(
    voters: readonly NodeId[],
    nowMs: number,
  ): { readonly least: number; readonly most: number } | undefined {
    const needed = majority(voters.length);
    const clocks = voters.flatMap((id) => this.#fresh(id, nowMs) ?? []).map(({ aheadMs }) => aheadMs + nowMs);
    clocks.sort((a, b) => a - b);
    const [least, most] = [clocks[clocks.length - needed], clocks[needed - 1]];
    return least === undefined || most === undefined ? undefined : { least, most };
  }

  #fresh(id: NodeId, nowMs: number): ClockReading | undefined {
    const record = this.#clocks.get(id);
    return record === undefined || nowMs - record.atMs > READING_MS_MAX ? undefined : record;
  }
}
