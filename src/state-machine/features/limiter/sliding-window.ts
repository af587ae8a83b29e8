/**
 * Estimates the cost of the calls that are less than a window ago. Windows start at multiples of their length, and the calls of
 * the previous window are assumed to be spread evenly from its first to its last. Evenly spaced calls are never overestimated.
 */

import { divideUp, greater, INT64_MAX, lesser } from "../../../base/index.ts";
import type { LimitState } from "../../storage/working-set/limit-state-rows.ts";
import type { LimitView, LimitWriter } from "../books/view.ts";
import { type Meter, RateMeter, stateKey } from "./meters.ts";

/** The calls of one window. Its row has `first` in `since`, the amounts in `used` and `rest`, and expires a window after `last`. */
interface Calls {
  readonly first: number;
  readonly last: number;
  readonly total: bigint;
  /** The part of `total` that was counted at the time `first`. */
  readonly firstCost: bigint;
}

const NO_CALLS: Calls = { first: 0, last: 0, total: 0n, firstCost: 0n };

/** The `rate` of a row with the calls of one window. A row of cluster version 5 has the totals of two windows. */
const ONE_WINDOW = 1n;

export class SlidingWindow extends RateMeter implements Meter {
  readonly key: string;
  readonly capacity: bigint;
  readonly windowMs: number;
  readonly #time: number;
  /** Windows use two rows in turn. */
  readonly #keys: readonly [previous: string, current: string];
  #current = NO_CALLS;
  #previous = NO_CALLS;
  #storesPrevious = false;

  constructor(view: LimitView, key: string, max: bigint, windowMs: number) {
    super();
    this.key = stateKey(key, `sliding ${windowMs}`);
    this.capacity = max;
    this.windowMs = windowMs;
    this.#time = view.time;
    const odd = `${this.key} odd`;
    this.#keys = Math.floor(view.time / windowMs) % 2 === 0 ? [odd, this.key] : [this.key, odd];
    for (const rowKey of this.#keys) {
      const row = view.state(rowKey);
      if (row !== undefined) this.#load(row);
    }
  }

  get used(): bigint {
    const { first, last, total, firstCost } = this.#previous;
    const start = this.#time - this.windowMs;
    if (start >= last) return this.#current.total;
    const share =
      start < first ? total : divideUp((total - firstCost) * BigInt(last - start), BigInt(last - first));
    return this.#current.total + share;
  }

  get resetAt(): number {
    return Math.max(this.#time, this.#expiry(this.#current), this.#expiry(this.#previous));
  }

  protected hasRoomAt(cost: bigint): number {
    const room = this.capacity - cost;
    const { total } = this.#current;
    return room < total ? this.#fallsTo(this.#current, room) : this.#fallsTo(this.#previous, room - total);
  }

  protected add(cost: bigint): void {
    const time = this.#time;
    const calls = this.#current.total > 0n ? this.#current : { ...NO_CALLS, first: time };
    const sum = lesser(INT64_MAX, calls.total + cost);
    if (cost > 0n) {
      const firstCost = time === calls.first ? calls.firstCost + sum - calls.total : calls.firstCost;
      this.#current = { first: calls.first, last: Math.max(calls.first, time), total: sum, firstCost };
      return;
    }
    this.#current = lowerTo(calls, sum);
    if (sum >= 0n) return;
    this.#previous = lowerTo(this.#previous, this.#previous.total + sum);
    this.#storesPrevious = true;
  }

  reset(): void {
    this.#current = NO_CALLS;
    this.#previous = NO_CALLS;
    this.#storesPrevious = true;
  }

  store(writer: LimitWriter): void {
    const [previous, current] = this.#keys;
    writer.putState(this.#toRow(current, this.#current));
    if (this.#storesPrevious) writer.putState(this.#toRow(previous, this.#previous));
  }

  #load({ since, used, rest, rate, at }: LimitState): void {
    const { windowMs } = this;
    if (rate === ONE_WINDOW)
      return this.#place({ first: since, last: at - windowMs, total: used, firstCost: rest });
    this.#place({ first: since, last: since + windowMs, total: used, firstCost: 0n });
    if (since >= windowMs && since <= this.#time)
      this.#place({ first: since - windowMs, last: since, total: rest, firstCost: 0n });
    this.#storesPrevious = true;
  }

  #place(calls: Calls): void {
    const age = Math.floor(this.#time / this.windowMs) - Math.floor(calls.first / this.windowMs);
    if (age === 0) this.#current = calls;
    else if (age === 1) this.#previous = calls;
  }

  #toRow(key: string, calls: Calls): LimitState {
    const { first: since, total: used, firstCost: rest } = calls;
    return { key, since, used, rest, rate: ONE_WINDOW, at: this.#expiry(calls) };
  }

  #expiry({ total, last }: Calls): number {
    return total === 0n ? 0 : last + this.windowMs;
  }

  /** When the calls of a window count at most `room`, which is less than their total. */
  #fallsTo({ first, last, total, firstCost }: Calls, room: bigint): number {
    const spread = total - firstCost;
    return this.windowMs + (room >= spread ? first : last - Number((room * BigInt(last - first)) / spread));
  }
}

function lowerTo(calls: Calls, amount: bigint): Calls {
  const total = greater(0n, amount);
  return {
    ...calls,
    total,
    firstCost: lesser(calls.firstCost, total),
    last: total > calls.firstCost ? calls.last : calls.first,
  };
}
