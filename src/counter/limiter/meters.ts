/**
 * The algorithms. A meter holds the usage of one limit at one time, and changes the state only in `store`. All arithmetic
 * is in integers, so no rate is rounded.
 */

import { INT64_MAX } from "../../base/index.ts";
import type { IdState } from "../apply/open-counters.ts";
import { EXPIRY_MS_MAX } from "../operations/fields.ts";
import type { CounterRow, EventRecord, SmallValue } from "../types.ts";
import type { CandidatePeriod, LimitState, Rule } from "./types.ts";

export type KnownId = Pick<IdState, "isPresent" | "hold" | "event">;

/** An event to record, or to hold until `heldUntil`. It replaces the hold that its ID has. */
interface NewEvent extends Pick<KnownId, "hold"> {
  readonly id: string;
  readonly at: number;
  readonly requested: bigint;
  readonly heldUntil: number | undefined;
}

/** The state at one cluster time, without the rows that have expired by then. */
export interface LimitView {
  readonly time: number;
  counter(key: string): Pick<CounterRow, "value" | "expiresAt" | "held"> | undefined;
  /** A key that holds a small value has no counter. */
  small(key: string): SmallValue | undefined;
  id(key: string, id: string): KnownId;
  state(key: string): LimitState | undefined;
}

export interface LimitWriter {
  putCounter(key: string, value: bigint, expiresAt: number | undefined): void;
  /** Follows `putCounter`. */
  putEvent(key: string, event: NewEvent & { readonly by: bigint }): void;
  /** A row that is already due deletes the state. */
  putState(row: LimitState): void;
}

export interface Meter {
  /** The key of the counter or of the state. */
  readonly key: string;
  readonly capacity: bigint;
  readonly windowMs: number | undefined;
  readonly used: bigint;
  readonly resetAt: number | undefined;
  /** The earliest time at which a cost fits that is within the capacity but does not fit now. */
  fitsAt(cost: bigint): number | undefined;
  /** A refund stops at 0. */
  add(cost: bigint): void;
  /** Makes the whole capacity available. */
  reset(): void;
  store(writer: LimitWriter): void;
}

/** Keys have no control characters, so the rows of different keys and kinds cannot collide. */
export function stateKey(key: string, kind: string): string {
  return `${key}\u0001${kind}`;
}

const lesser = (a: bigint, b: bigint): bigint => (a < b ? a : b);
const greater = (a: bigint, b: bigint): bigint => (a > b ? a : b);
const divideUp = (a: bigint, b: bigint): bigint => (a + b - 1n) / b;
const toMs = (ms: bigint): number => Math.min(Number(ms), EXPIRY_MS_MAX);

/**
 * The count of the current window plus that of the previous window, weighted by the part of it that is less than a window
 * ago. Windows start at multiples of their length. The row has the window's start, its count, and the previous count.
 */
export class SlidingWindow implements Meter {
  readonly key: string;
  readonly capacity: bigint;
  readonly windowMs: number;
  readonly #time: number;
  readonly #start: number;
  #current: bigint;
  #previous: bigint;

  constructor(view: LimitView, key: string, max: bigint, windowMs: number) {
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

  fitsAt(cost: bigint): number {
    const window = BigInt(this.windowMs);
    const room = this.capacity - cost;
    const end = this.#start + this.windowMs;
    if (room < this.#current) return end + this.windowMs - Number((room * window) / this.#current);
    return end - Number(((room - this.#current) * window) / this.#previous);
  }

  add(cost: bigint): void {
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

/**
 * GCRA. The usual form stores the time at which the bucket is empty. This one stores the level and its rate, so that a change
 * of `max` keeps what was used. A new rate applies from the next counted call on. The row has the time of the level, its
 * whole part, and its fraction in units of 1 / `windowMs`.
 */
export class Bucket implements Meter {
  readonly key: string;
  readonly capacity: bigint;
  readonly windowMs: number;
  readonly #time: number;
  readonly #max: bigint;
  /** A cost of 1 raises the level by `#unit`, and the level falls by `#rate` each ms. The rate is 0 only if the level is. */
  readonly #unit: bigint;
  #rate: bigint;
  #level: bigint;

  constructor(view: LimitView, key: string, { max, burst = max }: Rule, windowMs: number) {
    this.key = stateKey(key, `bucket ${windowMs}`);
    this.capacity = max === 0n ? 0n : burst;
    this.#time = view.time;
    this.#max = max;
    this.#unit = BigInt(windowMs);
    this.windowMs = max === 0n ? windowMs : toMs(divideUp(burst * this.#unit, max));
    const row = view.state(this.key);
    this.#rate = row?.rate ?? max;
    // A row from before a clock reset would not drain until the cluster time has caught up with it.
    this.#level =
      row === undefined || row.since > view.time
        ? 0n
        : greater(0n, row.used * this.#unit + row.rest - BigInt(view.time - row.since) * this.#rate);
  }

  get used(): bigint {
    return divideUp(this.#level, this.#unit);
  }

  get resetAt(): number {
    return this.#time + this.#drainMs(this.#level);
  }

  fitsAt(cost: bigint): number {
    return this.#time + this.#drainMs(this.#level + (cost - this.capacity) * this.#unit);
  }

  /** A bucket that is not enforced overflows, so that enforcing it later blocks no subject for long. */
  add(cost: bigint): void {
    const highest = greater(this.#level, this.capacity * this.#unit);
    this.#level = lesser(highest, greater(0n, this.#level + cost * this.#unit));
    if (cost !== 0n && this.#max > 0n) this.#rate = this.#max;
  }

  reset(): void {
    this.#level = 0n;
  }

  store(writer: LimitWriter): void {
    const [used, rest] = [this.#level / this.#unit, this.#level % this.#unit];
    writer.putState({ key: this.key, since: this.#time, used, rest, rate: this.#rate, at: this.resetAt });
  }

  #drainMs(level: bigint): number {
    if (level === 0n) return 0;
    return toMs(divideUp(level, this.#rate));
  }
}

/** The counter of a fixed window, a period, or a quota that never resets. */
export interface CounterTarget {
  readonly key: string;
  readonly period?: CandidatePeriod;
  /** A row to store with the counter. */
  readonly claim?: LimitState;
  /** Whether the counter can have been reset, which only a policy's can. */
  readonly mayHaveOffset: boolean;
}

/** An ordinary counter. A reset leaves the value alone, and stores it as an offset in `used` of a row. */
export class CounterMeter implements Meter {
  readonly key: string;
  readonly capacity: bigint;
  readonly windowMs: number | undefined;
  readonly #target: CounterTarget;
  readonly #before: { readonly value: bigint; readonly offset: bigint };
  /** The expiry that a change gives to a counter that has none. */
  readonly #newExpiry: number | undefined;
  readonly #time: number;
  #expiry: number | undefined;
  #value: bigint;
  #offset: bigint;
  #held: bigint;
  #event: (NewEvent & { readonly by: bigint }) | undefined;

  constructor(view: LimitView, target: CounterTarget, { max, windowMs, keepMs }: Rule) {
    const { key, period } = target;
    const row = view.counter(key);
    const offset = (target.mayHaveOffset ? view.state(stateKey(key, "offset"))?.used : undefined) ?? 0n;
    const ttlMs = period === undefined ? windowMs : keepMs;
    this.key = key;
    this.capacity = max;
    this.windowMs = period === undefined ? windowMs : period.until - period.from;
    this.#target = target;
    this.#time = view.time;
    this.#newExpiry = ttlMs === undefined ? undefined : (period?.until ?? view.time) + ttlMs;
    this.#expiry = row?.expiresAt;
    this.#value = row?.value ?? 0n;
    this.#held = row?.held ?? 0n;
    this.#before = { value: this.#value, offset };
    // The counter may have been lowered or deleted since the reset.
    this.#offset = lesser(offset, greater(0n, this.#value));
  }

  get value(): bigint {
    return this.#value;
  }

  get held(): bigint {
    return this.#held;
  }

  get used(): bigint {
    return this.#value - this.#offset;
  }

  get resetAt(): number | undefined {
    const { period } = this.#target;
    if (period !== undefined) return Math.min(period.until, this.#expiry ?? period.until);
    return this.#expiry ?? (this.#value === 0n && this.windowMs !== undefined ? this.#time : undefined);
  }

  fitsAt(): number | undefined {
    return this.resetAt;
  }

  add(cost: bigint): void {
    this.#value = greater(this.#value + cost, lesser(0n, this.#value));
    this.#offset = lesser(this.#offset, greater(0n, this.#value));
    if (this.#value !== this.#before.value) this.#expiry ??= this.#newExpiry;
  }

  /**
   * Returns the amount that counts.
   * @param isExact - whether a refund may take the counter below 0.
   */
  addEvent(event: NewEvent, isExact: boolean): bigint {
    const reserved = event.hold?.hold?.by ?? 0n;
    const before = this.#value - reserved;
    this.#value = isExact ? before + event.requested : greater(before + event.requested, lesser(0n, before));
    this.#offset = lesser(this.#offset, greater(0n, this.#value));
    this.#expiry ??= this.#newExpiry;
    const by = this.#value - before;
    this.#held += (event.heldUntil === undefined ? 0n : by) - reserved;
    this.#event = { ...event, by };
    return by;
  }

  /** Shows the counter as it was after an earlier event. The meter must not be stored afterwards. */
  rewind({ value, held }: EventRecord): void {
    this.#value = value;
    this.#held = held;
    this.#offset = lesser(this.#offset, greater(0n, value));
  }

  /** Holds stay in force, because they are subtracted again when they end. */
  reset(): void {
    this.#offset = greater(0n, lesser(this.#value, this.#value - this.#held));
  }

  store(writer: LimitWriter): void {
    const { key } = this;
    const { claim } = this.#target;
    if (this.#value !== this.#before.value || this.#event !== undefined) {
      writer.putCounter(key, this.#value, this.#expiry);
      if (this.#event !== undefined) writer.putEvent(key, this.#event);
      if (claim !== undefined) writer.putState(claim);
    }
    if (this.#offset === this.#before.offset) return;
    const at = this.#offset === 0n ? 0 : (this.resetAt ?? EXPIRY_MS_MAX);
    writer.putState({ key: stateKey(key, "offset"), since: 0, used: this.#offset, rest: 0n, at });
  }
}
