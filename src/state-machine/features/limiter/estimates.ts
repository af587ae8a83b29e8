/**
 * Estimates in fixed windows, sliding windows and buckets. An *estimate* is a hold on a counter beside the rate limit. It occupies
 * the limit, but enters the window or the bucket only as the amount of its settlement. Nothing is ever refunded, so no call can
 * free the capacity that another call has used.
 */

import { refuseType } from "../../storage/counter-rows/small-value.ts";
import { EXPIRY_MS_MAX } from "../../storage/encoding/fields.ts";
import type { Policy } from "../../storage/rules/types.ts";
import { overflow } from "../../storage/transaction/results.ts";
import type { CommandRefusal } from "../../storage/transaction/transaction.ts";
import type { EventRecord, EventResult } from "../../types.ts";
import { clampToInt64, isInt64 } from "../../validate.ts";
import type { Change, LimitView, LimitWriter } from "../books/view.ts";
import { findEvent } from "./limit-events.ts";
import { type Call, eventAmount, holdExpiry, type Meter, type OpenEvent } from "./meters.ts";
import { RETRY_MS } from "./slots.ts";
import { type Check, type Limit, limitKey } from "./types.ts";

/** The last segment of the counter's key. */
export const ESTIMATES_SUFFIX = ":estimates";

/** The counter outlasts its last hold by up to this time, so that most reservations need not move its expiry. */
const LINGER_MS = 60_000;

const HOLDS_ESTIMATE: CommandRefusal = {
  code: "EVENT_CONFLICT",
  detail: "The ID holds an estimate. End it with a usage event that has settle or cancel.",
};

interface RateCharge {
  readonly limit: Limit;
  readonly meter: Meter;
  readonly isEnforced: boolean;
  readonly event?: OpenEvent | undefined;
}

/** Lets a policy's rate limit see the subject's estimates. The ID of an estimate replaces the one that a fixed window knows. */
export function withEstimates(
  view: LimitView,
  policy: Policy,
  charge: RateCharge,
): RateCharge | CommandRefusal {
  const { limit, meter, isEnforced } = charge;
  const { event: id, at: given, intent } = limit;
  const key = limitKey(limit) + ESTIMATES_SUFFIX;
  if (intent === undefined && view.counter(key) === undefined) return charge;
  const wrongType = refuseType(view.small(key));
  if (wrongType !== undefined) return wrongType;
  const found =
    id === undefined ? undefined : findEvent(view, { id, given }, [{ key }], () => Infinity).event;
  const isOwn = intent !== undefined || found?.state === "held";
  return {
    limit,
    isEnforced,
    meter: new EstimateMeter(view, meter, { key, policy, isOwn, mayOwe: isEnforced }),
    event: isOwn ? found : charge.event,
  };
}

interface Estimates {
  /** The counter that has the holds. */
  readonly key: string;
  readonly policy: Policy;
  /** Whether the call makes, renews or ends an estimate. Any other call only has to fit beside the estimates. */
  readonly isOwn: boolean;
  /** See `Call.mayOwe`. */
  readonly mayOwe: boolean;
}

/** The new state of the call's estimate. An expiry that has passed ends it. */
interface HoldChange {
  readonly event: OpenEvent;
  readonly by: bigint;
  readonly until: number;
  readonly isRenewal?: true;
}

class EstimateMeter implements Meter {
  readonly key: string;
  readonly capacity: bigint;
  readonly windowMs: number | undefined;
  readonly counter: string | undefined;
  readonly needsExpiry: boolean;
  readonly #view: LimitView;
  readonly #rate: Meter;
  readonly #estimates: Estimates;
  readonly #expiresAt: number;
  /** The sum of the estimates. */
  #sum: bigint;
  #change: HoldChange | undefined;
  /** False after a call that has changed only its estimate. */
  #storesRate = true;

  constructor(view: LimitView, rate: Meter, estimates: Estimates) {
    const counter = view.counter(estimates.key);
    this.key = rate.key;
    this.capacity = rate.capacity;
    this.windowMs = rate.windowMs;
    this.counter = rate.counter;
    this.needsExpiry = rate.needsExpiry === true;
    this.#view = view;
    this.#rate = rate;
    this.#estimates = estimates;
    this.#expiresAt = counter?.expiresAt ?? view.time;
    this.#sum = counter?.held ?? 0n;
  }

  get used(): bigint {
    return this.#rate.used + this.#sum;
  }

  get held(): bigint {
    return (this.#rate.held ?? 0n) + this.#sum;
  }

  get resetAt(): number | undefined {
    return this.#rate.resetAt;
  }

  /** A request without `intent` would count beside the estimate, and leave it open until it expires. */
  refuse({ change }: Check, { intent }: Limit): CommandRefusal | undefined {
    return this.#estimates.isOwn && intent === undefined && change === undefined ? HOLDS_ESTIMATE : undefined;
  }

  amount(call: Call): bigint | undefined {
    return this.#estimates.isOwn ? eventAmount(call, this.#view.behavior) : this.#rate.amount(call);
  }

  fitsWithoutEstimates(cost: bigint): boolean {
    return this.#rate.used + cost <= this.capacity;
  }

  /** The wait ignores the estimates, because each can be cancelled at any moment. */
  fitsAt(cost: bigint): number | undefined {
    return this.fitsWithoutEstimates(cost) ? this.#view.time + RETRY_MS : this.#rate.fitsAt(cost);
  }

  take(call: Call, amount: bigint): EventResult | CommandRefusal | undefined {
    if (!this.#estimates.isOwn) return this.#rate.take(call, amount);
    const { limit, event, check } = call;
    const { cost } = limit;
    if (check.hold !== undefined && event !== undefined) {
      if (!isInt64(this.#sum + amount)) return overflow(this.#sum, amount);
      this.#replace({ event, by: cost, until: holdExpiry(this.#view.time, check.hold) });
      this.#storesRate = this.needsExpiry;
      return { isHeld: true, isDuplicate: false, by: cost, at: event.at };
    }
    if (event !== undefined) this.#end(event);
    const counted = { ...call, event: undefined, step: "new", mayOwe: this.#estimates.mayOwe } as const;
    return this.#rate.take(counted, cost) ?? { isHeld: false, isDuplicate: false, by: cost, at: undefined };
  }

  changeHold(event: OpenEvent | undefined, until: number | undefined): Change | CommandRefusal | undefined {
    if (!this.#estimates.isOwn) return this.#rate.changeHold?.(event, until);
    if (event?.hold?.hold === undefined || until === undefined) return undefined;
    this.#replace({ event, by: event.hold.hold.by, until: Math.max(event.hold.at, until), isRenewal: true });
    this.#storesRate = false;
    return this;
  }

  cancel(event: OpenEvent): Change {
    this.#end(event);
    this.#storesRate = false;
    return this;
  }

  remember(event: OpenEvent, requested: bigint): void {
    this.#rate.remember?.(event, requested);
  }

  rewind(record: EventRecord): void {
    if (!this.#estimates.isOwn) this.#rate.rewind?.(record);
  }

  /** Estimates stay in force, like the holds of a quota. */
  reset(): void {
    this.#rate.reset?.();
  }

  store(writer: LimitWriter): void {
    if (this.#storesRate) this.#rate.store(writer);
    if (this.#change === undefined) return;
    const { key, policy } = this.#estimates;
    const { event, by, until, isRenewal } = this.#change;
    const { id, at, hold } = event;
    const expiresAt = until <= this.#expiresAt ? this.#expiresAt : Math.min(until + LINGER_MS, EXPIRY_MS_MAX);
    writer.putCounter(key, clampToInt64(this.#sum), expiresAt);
    if (isRenewal || until <= this.#view.time) writer.putHold(key, { id, until }, by);
    else writer.putEvent(key, { id, at, hold, label: undefined, requested: by, heldUntil: until }, by);
    if (!policy.hasEstimates) writer.markEstimates(policy.name);
  }

  #end(event: OpenEvent): void {
    this.#replace({ event, by: 0n, until: this.#view.time });
  }

  #replace(change: HoldChange): void {
    this.#sum += change.by - (change.event.hold?.hold?.by ?? 0n);
    this.#change = change;
  }
}
