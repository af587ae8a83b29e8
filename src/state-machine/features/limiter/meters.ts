/**
 * A meter holds the usage of one limit at one time, takes a call by the rules of its algorithm, and changes the state only
 * in `store`. All arithmetic is in integers, so no rate is rounded.
 */

import { divideUp, greater, INT64_MAX, lesser } from "../../../base/index.ts";
import type { Behavior } from "../../behavior.ts";
import { EXPIRY_MS_MAX } from "../../storage/encoding/fields.ts";
import type { Rule } from "../../storage/rules/types.ts";
import { overflow } from "../../storage/transaction/results.ts";
import type { CommandRefusal } from "../../storage/transaction/transaction.ts";
import type { LimitState } from "../../storage/working-set/limit-state-rows.ts";
import { OFFSET_SUFFIX } from "../../storage/working-set/limit-state-rows.ts";
import type { EventRecord, EventResult, Expiry, Measure, Period, Slot } from "../../types.ts";
import { isInt64 } from "../../validate.ts";
import {
  type Change,
  type KnownId,
  type LimitView,
  type LimitWriter,
  type NewEvent,
  readOffset,
} from "../books/view.ts";
import { refuseEvent } from "../events/event-rules.ts";
import type { Check, Limit } from "./types.ts";

/** The ID of a check in one counter. */
export interface OpenEvent extends KnownId {
  readonly id: string;
  /** A hold that has expired, or whose period is closed, leaves the ID free. */
  readonly state: "free" | "held" | "recorded";
  readonly at: number;
  /** When the counter's period closes, ms since 1970, or infinity. */
  readonly closesAt: number;
  readonly hasPeriod: boolean;
}

export type EventStep = "new" | "settlement" | "duplicate";

/** One limit's part of a check. */
export interface Call {
  readonly check: Check;
  readonly step: EventStep;
  readonly limit: Limit;
  /** Set if the limit has an event, and its meter a counter. */
  readonly event: OpenEvent | undefined;
  /** Whether a fixed window holds the call until the window ends, because the caller may settle only the quota or the slot. */
  readonly holdsForWindow: boolean;
  /** Whether the cost may fill a bucket beyond its capacity, as the settlement of an estimate may if the limit is enforced. */
  readonly mayOwe?: boolean;
}

export interface Meter {
  /** The key of the counter or of the state. */
  readonly key: string;
  readonly capacity: bigint;
  readonly windowMs: number | undefined;
  readonly used: bigint;
  /** Names the grants that the meter can spend. Two meters of one check would both count on them. */
  readonly account?: string | undefined;
  /** See `Verdict`. */
  readonly extra?: bigint;
  readonly held?: bigint;
  readonly counter?: string | undefined;
  readonly slot?: Slot | undefined;
  readonly resetAt: number | undefined;
  readonly hasSlots?: true;
  /**
   * Whether a fixed window has no TTL, as after a set, or in cluster version 12 a longer one. The window then starts now, with its
   * usage, once the meter is stored.
   */
  readonly needsExpiry?: boolean;
  readonly measure?: Measure;
  /** Whether even a recorded ID is refused, because it names a user of a blocked subject, and not a retry. */
  readonly blocksRepeats?: boolean;
  /** Why the meter takes no call of this form, whatever its usage. */
  refuse?(check: Check, limit: Limit): CommandRefusal | undefined;
  /** How much the call raises the usage. Undefined if the meter has counted it already. */
  amount(call: Call): bigint | undefined;
  /** Whether an amount that does not fit now fits the limit that applied at the call's timestamp. */
  fitsLate?(amount: bigint): boolean;
  /** Only a rate limit with estimates has this method. */
  fitsWithoutEstimates?(cost: bigint): boolean;
  /** The earliest time at which a cost fits that does not fit now. Undefined if it never will. */
  fitsAt(cost: bigint, hold?: Expiry): number | undefined;
  /** Counts the call, whether or not it fits. A refund stops at 0. @param amount - the result of `amount`. */
  take(call: Call, amount: bigint): EventResult | CommandRefusal | undefined;
  /** Returns the notices about a call that the meter has refused, if any are due. @param amount - the result of `amount`. */
  reportRefusal?(call: Call, amount: bigint): Change | undefined;
  /** Renews the event's hold. Without `until`, frees its slot. Returns undefined if nothing changes. */
  changeHold?(event: OpenEvent | undefined, until: number | undefined): Change | CommandRefusal | undefined;
  /** Ends the event's hold, which must not have expired. */
  cancel?(event: OpenEvent): Change;
  /** Records the ID of an event, and counts nothing. A repeat must have the amount `requested`. */
  remember?(event: OpenEvent, requested: bigint): void;
  /** Shows the usage as it was after an earlier event. The meter must not be stored afterwards. */
  rewind?(record: EventRecord): void;
  /** Makes the whole capacity available. */
  reset?(): void;
  store(writer: LimitWriter): void;
}

export const NOT_HELD: CommandRefusal = {
  code: "HOLD_NOT_FOUND",
  detail: "The hold has expired, or was settled or released.",
};

/** When a new hold expires. No hold outlasts the closing of its period. */
export function holdExpiry(time: number, hold: Expiry, event?: OpenEvent): number {
  return Math.min("at" in hold ? hold.at : time + hold.afterMs, event?.closesAt ?? Number.POSITIVE_INFINITY);
}

/** `Meter.amount` for a meter that can remember events. */
export function eventAmount({ limit, event, check, step }: Call, behavior: Behavior): bigint | undefined {
  if (event === undefined) return step === "settlement" ? undefined : limit.cost;
  if (event.state === "recorded") return undefined;
  if (!behavior.resizesRepeatedHold && event.state === "held" && check.hold !== undefined) return undefined;
  // In a window, usage only replaces a hold.
  if (check.isUsage === true && !event.hasPeriod && event.state === "free") return undefined;
  return limit.cost - (event.hold?.hold?.by ?? 0n);
}

/** A sliding window or a bucket. It has no events, so it counts a reservation at once, and cannot correct it. */
export abstract class RateMeter {
  abstract readonly capacity: bigint;

  amount({ limit, step }: Call): bigint | undefined {
    return step === "settlement" ? undefined : limit.cost;
  }

  fitsAt(cost: bigint): number | undefined {
    return cost > this.capacity ? undefined : this.hasRoomAt(cost);
  }

  take({ limit, mayOwe = false }: Call): undefined {
    this.add(limit.cost, mayOwe);
  }

  protected abstract hasRoomAt(cost: bigint): number;
  protected abstract add(cost: bigint, mayOwe: boolean): void;
}

/** Keys have no control characters, so the rows of different keys and kinds cannot collide. */
export function stateKey(key: string, kind: string): string {
  return `${key}\u0001${kind}`;
}

const toMs = (ms: bigint): number => Math.min(Number(ms), EXPIRY_MS_MAX);

/** Returns the values that `max` has had from a time on, in order. */
type Rates = (since: number) => readonly { readonly since: number; readonly max: bigint }[];

/**
 * GCRA. The usual form stores the time at which the bucket is empty. This one stores the level and its rate, so that a change
 * of `max` keeps what was used. A higher rate applies at once, and a lower one from the next counted call on. The row has
 * the time of the level, its whole part, and its fraction in units of 1 / `windowMs`.
 */
export class Bucket extends RateMeter implements Meter {
  readonly key: string;
  readonly capacity: bigint;
  readonly windowMs: number;
  readonly #time: number;
  readonly #max: bigint;
  /** A cost of 1 raises the level by `#unit`, and the level falls by `#rate` each ms. The rate is 0 only if the level is. */
  readonly #unit: bigint;
  #rate: bigint;
  #level: bigint;

  constructor(view: LimitView, key: string, { max, burst = max }: Rule, windowMs: number, rates: Rates) {
    super();
    this.key = stateKey(key, `bucket ${windowMs}`);
    this.capacity = max === 0n ? 0n : burst;
    this.#time = view.time;
    this.#max = max;
    this.#unit = BigInt(windowMs);
    this.windowMs = max === 0n ? windowMs : toMs(divideUp(burst * this.#unit, max));
    const row = view.state(this.key);
    const rate = row?.rate ?? max;
    this.#rate = view.behavior.keepsLimitHistory ? greater(rate, max) : rate;
    this.#level = 0n;
    // A row from before a clock reset would not drain until the cluster time has caught up with it.
    if (row === undefined || row.since > view.time) return;
    const spans = view.behavior.keepsLimitHistory ? rates(row.since) : [{ since: row.since, max: rate }];
    let drained = 0n;
    for (const [at, span] of spans.entries())
      drained += BigInt((spans[at + 1]?.since ?? view.time) - span.since) * greater(rate, span.max);
    this.#level = greater(0n, row.used * this.#unit + row.rest - drained);
  }

  get used(): bigint {
    return divideUp(this.#level, this.#unit);
  }

  get resetAt(): number {
    return this.#time + this.#drainMs(this.#level);
  }

  protected hasRoomAt(cost: bigint): number {
    return this.#time + this.#drainMs(this.#level + (cost - this.capacity) * this.#unit);
  }

  /** A bucket that is not enforced overflows, so that enforcing it later blocks no subject for long. */
  protected add(cost: bigint, mayOwe: boolean): void {
    // A bucket whose rate is 0 would never drain its debt.
    const brim = mayOwe && this.#rate > 0n ? INT64_MAX : this.capacity;
    const highest = greater(this.#level, brim * this.#unit);
    this.#level = lesser(highest, greater(0n, this.#level + cost * this.#unit));
    if (cost !== 0n && this.#max > 0n) this.#rate = this.#max;
  }

  reset(): void {
    this.#level = 0n;
  }

  store(writer: LimitWriter): void {
    const used = this.#level / this.#unit;
    const rest = this.#level % this.#unit;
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
  readonly period?: Period & { readonly from: number; readonly nominalUntil?: number };
  /** A row to store with the counter. */
  readonly claim?: LimitState;
}

/** An ordinary counter. A reset leaves the value alone, and stores it as an offset in `used` of a row. */
export class CounterMeter implements Meter {
  readonly key: string;
  readonly capacity: bigint;
  readonly windowMs: number | undefined;
  readonly needsExpiry: boolean;
  readonly #behavior: Behavior;
  readonly #target: CounterTarget;
  readonly #before: { readonly value: bigint; readonly offset: bigint };
  /** The expiry that a change gives to a counter that has none. */
  readonly #newExpiry: number | undefined;
  readonly #time: number;
  #expiry: number | undefined;
  #value: bigint;
  #offset: bigint;
  #held: bigint;
  #event: NewEvent | undefined;
  #eventAmount = 0n;

  /** @param hasPolicy - only a policy's counter can have been reset. */
  constructor(view: LimitView, target: CounterTarget, { max, windowMs, keepMs }: Rule, hasPolicy: boolean) {
    const { key, period } = target;
    const row = view.counter(key);
    const offset = hasPolicy ? readOffset(view, key, period !== undefined) : 0n;
    const ttlMs = period === undefined ? windowMs : keepMs;
    this.key = key;
    this.capacity = max;
    this.windowMs = period === undefined ? windowMs : period.until - period.from;
    this.#target = target;
    this.#time = view.time;
    this.#newExpiry =
      ttlMs === undefined ? undefined : (period?.nominalUntil ?? period?.until ?? view.time) + ttlMs;
    this.#behavior = view.behavior;
    const isCapped = view.behavior.capsWindowExpiry && !view.behavior.keepsWindowExpiry && !hasPolicy;
    const latestExpiry = isCapped ? this.#newExpiry : undefined;
    this.needsExpiry =
      view.behavior.expiresWindowsWithoutTtl &&
      windowMs !== undefined &&
      row !== undefined &&
      (row.expiresAt === undefined || row.expiresAt > (latestExpiry ?? Infinity));
    this.#expiry = this.needsExpiry ? this.#newExpiry : row?.expiresAt;
    this.#value = row?.value ?? 0n;
    this.#held = row?.held ?? 0n;
    this.#before = { value: this.#value, offset };
    // The counter may have been lowered or deleted since the reset.
    this.#offset = lesser(offset, greater(0n, this.#refundable));
  }

  get counter(): string {
    return this.key;
  }

  protected get value(): bigint {
    return this.#value;
  }

  /** By how much `take` has changed the counter. */
  get added(): bigint {
    return this.#value - this.#before.value;
  }

  /** Only the period of a policy counts labels. */
  protected get countsLabels(): boolean {
    return false;
  }

  /** When a fixed window ends if the call is counted. */
  get #windowEnd(): number | undefined {
    if (this.#target.period !== undefined || this.windowMs === undefined) return undefined;
    return this.#expiry ?? this.#newExpiry;
  }

  /** Holds are subtracted again when they end, so a refund must not take their amount too. */
  get #refundable(): bigint {
    return this.#behavior.refundsSpareHolds ? this.#value - this.#held : this.#value;
  }

  /** The usage in other counters that a refund can take too. */
  protected get usedElsewhere(): bigint {
    return 0n;
  }

  /** The amount that a call with this cost adds to the counter. */
  protected toAmount(cost: bigint): bigint {
    return cost;
  }

  #limitRefund(cost: bigint): bigint {
    return cost >= 0n ? cost : greater(cost, lesser(0n, -this.#refundable - this.usedElsewhere));
  }

  protected exceedsUsage(refund: bigint): boolean {
    return this.#limitRefund(refund) !== refund;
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

  get extra(): bigint {
    return 0n;
  }

  amount(call: Call): bigint | undefined {
    return this.#isRetry(call) ? call.limit.cost : eventAmount(call, this.#behavior);
  }

  /** Whether a fixed window has counted an earlier attempt of this reservation, which has lost its quota's hold or its slot. */
  #isRetry({ event, holdsForWindow }: Call): boolean {
    if (!holdsForWindow || event === undefined || event.state === "free") return false;
    return this.#behavior.countsAttempts && this.#windowEnd !== undefined;
  }

  fitsAt(cost: bigint): number | undefined {
    return cost > this.capacity ? undefined : this.resetAt;
  }

  #refuseEvent(limit: Limit, event: OpenEvent, { isUsage }: Check): CommandRefusal | undefined {
    const isNew = event.state === "free";
    return refuseEvent(this.#behavior, {
      source: isUsage === true ? "usage" : "check",
      isNew,
      hasPeriod: event.hasPeriod,
      amount: limit.cost,
      lacksAmount: limit.lacksAmount === true,
      reserved: isNew ? undefined : event.hold?.hold?.by,
      exceedsUsage: limit.cost < 0n && this.exceedsUsage(limit.cost),
      aheadMs: event.at - this.#time,
      subject: "policy" in limit ? limit.subject : undefined,
    });
  }

  take(call: Call, amount: bigint): EventResult | CommandRefusal | undefined {
    const { limit, event, check, holdsForWindow } = call;
    const isRetry = this.#isRetry(call);
    const before = this.#value;
    const { cost: requested, label } = limit;
    let result: EventResult | undefined;
    // A recorded ID cannot be held again.
    if (event === undefined || (isRetry && event.state === "recorded")) this.add(this.toAmount(requested));
    else {
      // Replacing a hold lowers the counter even if the cost is not a refund.
      const lowered = requested < 0n ? amount - requested : amount;
      if (!isInt64(before + lowered)) return overflow(before, lowered);
      const refusal = this.#refuseEvent(limit, event, check);
      if (refusal !== undefined) return refusal;
      const { id, at, hold } = event;
      // The new hold replaces that of the earlier attempt, whose cost stays counted.
      if (isRetry) this.#value += hold?.hold?.by ?? 0n;
      const windowEnd = holdsForWindow ? this.#windowEnd : undefined;
      const heldUntil = check.hold && (windowEnd ?? holdExpiry(this.#time, check.hold, event));
      const labels = limit.labels !== undefined && this.countsLabels ? limit.labels : undefined;
      const by = this.addEvent(
        { id, at, label, labels, hold, requested, heldUntil },
        check.isUsage === true && event.hasPeriod,
      );
      result = { isHeld: heldUntil !== undefined, isDuplicate: false, by, at };
    }
    return isInt64(this.#value) ? result : overflow(before, amount);
  }

  changeHold(event: OpenEvent | undefined, until: number | undefined): Change | CommandRefusal | undefined {
    if (event === undefined || until === undefined) return undefined;
    if (event.state === "free") return event.hasPeriod && event.closesAt > this.#time ? NOT_HELD : undefined;
    if (event.hold?.hold === undefined) return undefined;
    const { id, by } = event.hold.hold;
    const latest = Math.max(event.hold.at, until);
    return { store: (writer) => writer.putHold(this.key, { id, until: latest }, by) };
  }

  protected add(cost: bigint): void {
    this.#value += this.#limitRefund(cost);
    this.#offset = lesser(this.#offset, greater(0n, this.#refundable));
    if (this.#value !== this.#before.value) this.#expiry ??= this.#newExpiry;
  }

  /**
   * Returns the amount that counts.
   * @param isExact - whether a refund may take the counter below 0.
   */
  protected addEvent(event: NewEvent, isExact: boolean): bigint {
    const reserved = event.hold?.hold?.by ?? 0n;
    this.#value -= reserved;
    this.#held -= reserved;
    const amount = this.toAmount(event.requested);
    const by = isExact ? amount : this.#limitRefund(amount);
    this.#value += by;
    if (event.heldUntil !== undefined) this.#held += by;
    this.#offset = lesser(this.#offset, greater(0n, this.#refundable));
    this.#expiry ??= this.#newExpiry;
    this.#event = event;
    this.#eventAmount = by;
    return by;
  }

  remember({ id, at, hold }: OpenEvent, requested: bigint): void {
    const event = { id, at, label: undefined, hold, requested, heldUntil: undefined };
    this.addEvent({ ...event, requested: 0n }, true);
    this.#event = event;
  }

  rewind({ value, held }: EventRecord): void {
    this.#value = value;
    this.#held = held;
    this.#offset = lesser(this.#offset, greater(0n, this.#refundable));
  }

  /** Holds stay in force, because they are subtracted again when they end. */
  reset(): void {
    this.#offset = greater(0n, lesser(this.#value, this.#value - this.#held));
  }

  store(writer: LimitWriter): void {
    const { key } = this;
    const { claim } = this.#target;
    if (this.#value !== this.#before.value || this.#event !== undefined || this.needsExpiry) {
      writer.putCounter(key, this.#value, this.#expiry);
      if (this.#event !== undefined) writer.putEvent(key, this.#event, this.#eventAmount);
      if (claim !== undefined) writer.putState(claim);
    }
    if (this.#offset === this.#before.offset) return;
    const at = this.#offset === 0n ? 0 : (this.resetAt ?? EXPIRY_MS_MAX);
    writer.putState({ key: key + OFFSET_SUFFIX, since: 0, used: this.#offset, rest: 0n, at });
  }
}
