/**
 * The cluster's time, by which counters end: ms since 1970, written into each entry by the leader.
 *
 * It goes on from the entry before by this node's monotonic clock. Only a majority of all voters corrects it by their own clocks:
 * forward at once; if it is ahead of them, it runs at half speed until they agree. So from three voters on, no single wrong
 * clock ends a counter early or keeps it, not even the leader's. Voters that cannot be asked count as unknown. If only a bare
 * majority is there, the time follows the slower of its clocks: ends may come late, never early.
 */

import { majority, type NodeId } from "../../raft/index.ts";

/** A clock that was not heard of for this long is unknown, ms. */
const READING_MS_MAX = 10_000;

interface ClockReading {
  /** The peer's clock minus this node's monotonic one, ms. */
  readonly aheadMs: number;
  readonly atMs: number;
}

export class ClusterClock {
  readonly #clocks: Map<NodeId, ClockReading> = new Map();
  /** The time at `#atMs` of the monotonic clock; 0 as long as it is unknown. */
  #time = 0;
  #atMs = 0;

  /** What the clock of a node, this one included, shows now. */
  record(id: NodeId, clockMs: number, nowMs: number): void {
    this.#clocks.set(id, { aheadMs: clockMs - nowMs, atMs: nowMs });
  }

  /** An entry with this time was applied. */
  reached(time: number, nowMs: number): void {
    if (time <= this.at(nowMs)) return;
    this.#time = time;
    this.#atMs = nowMs;
  }

  /** The time, not corrected since the last entry. */
  at(nowMs: number): number {
    return this.#time === 0 ? 0 : this.#time + (nowMs - this.#atMs);
  }

  /** The time of the next entry, in whole ms; 0 as long as no majority of `voters` has told its clock. */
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
   * How far a clock is ahead of the cluster's time, ms; undefined if either is unknown. A node that was away has applied entries long
   * after they were written, so the time may be later than they say: at least what a majority of `voters` shows.
   */
  aheadOf(id: NodeId, voters: readonly NodeId[], nowMs: number): number | undefined {
    const record = this.#fresh(id, nowMs);
    if (record === undefined || this.#time === 0) return undefined;
    return record.aheadMs + nowMs - Math.max(this.at(nowMs), this.#agreed(voters, nowMs)?.least ?? 0);
  }

  /** A majority of the voters has at least reached `least`, and a majority is not past `most`. */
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
