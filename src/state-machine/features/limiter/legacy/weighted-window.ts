/** The sliding window of cluster version 5. */

import { divideUp, greater, INT64_MAX, lesser } from "../../../../base/index.ts";
import type { LimitView, LimitWriter } from "../../books/view.ts";
import { type Meter, RateMeter, stateKey } from "../meters.ts";

/**
 * The count of the current window plus that of the previous window, weighted by the part of it that is less than a window
 * ago. Windows start at multiples of their length. The row has the window's start, its count, and the previous count.
 */
export class WeightedWindow extends RateMeter implements Meter {
  readonly key: string;
  readonly capacity: bigint;
  readonly windowMs: number;
  readonly #time: number;
  readonly #start: number;
  #current: bigint;
  #previous: bigint;

  constructor(view: LimitView, key: string, max: bigint, windowMs: number) {
    super();
    this.key = stateKey(key, `sliding ${windowMs}`);
    this.capacity = max;
    this.windowMs = windowMs;
    this.#time = view.time;
    this.#start = view.time - (view.time % windowMs);
    const row = view.state(this.key);
    const isCurrent = row?.since === this.#start;
    this.#current = isCurrent ? row.used : 0n;
    this.#previous = isCurrent ? row.rest : row?.since === this.#start - windowMs ? row.used : 0n;
  }

  get used(): bigint {
    const overlap = BigInt(this.#start + this.windowMs - this.#time);
    return this.#current + divideUp(this.#previous * overlap, BigInt(this.windowMs));
  }

  get resetAt(): number {
    if (this.#current > 0n) return this.#start + 2 * this.windowMs;
    return this.#previous > 0n ? this.#start + this.windowMs : this.#time;
  }

  protected hasRoomAt(cost: bigint): number {
    const window = BigInt(this.windowMs);
    const room = this.capacity - cost;
    const end = this.#start + this.windowMs;
    if (room < this.#current) return end + this.windowMs - Number((room * window) / this.#current);
    return end - Number(((room - this.#current) * window) / this.#previous);
  }

  protected add(cost: bigint): void {
    const sum = this.#current + cost;
    if (sum < 0n) this.#previous = greater(0n, this.#previous + sum);
    this.#current = lesser(INT64_MAX, greater(0n, sum));
  }

  reset(): void {
    this.#current = 0n;
    this.#previous = 0n;
  }

  store(writer: LimitWriter): void {
    const { key, resetAt: at } = this;
    writer.putState({ key, since: this.#start, used: this.#current, rest: this.#previous, at });
  }
}
