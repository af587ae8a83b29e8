/**
 * The algorithm `concurrent`. Each call in progress has a *slot*: a hold on a counter that expires with its last hold, and is
 * removed when its last slot is freed. A *seat* is a slot that never expires. The counter then has no TTL.
 */

import { EXPIRY_MS_MAX } from "../../storage/encoding/fields.ts";
import { overflow } from "../../storage/transaction/results.ts";
import type { CommandRefusal } from "../../storage/transaction/transaction.ts";
import type { Expiry, Slot } from "../../types.ts";
import { clampToInt64, isInt64 } from "../../validate.ts";
import type { Change, LimitView, LimitWriter } from "../books/view.ts";
import { type Call, eventAmount, holdExpiry, type Meter, NOT_HELD, type OpenEvent } from "./meters.ts";

/** The last segment of the counter's key. */
export const SLOTS_SUFFIX = ":slots";

/** The expiry of a seat. No timestamp of a request is this late. */
export const FOREVER: number = EXPIRY_MS_MAX;

export function isForever(hold: Expiry | undefined): boolean {
  return hold !== undefined && "at" in hold && hold.at === FOREVER;
}

/* The state machine applies these times, so they must be the same on all nodes. */
const DEFAULT_SLOT_HOLD: Expiry = { afterMs: 60_000 };
/** A call can end at any time, so a refused caller should not wait for the holds to expire. */
export const RETRY_MS = 1_000;

/** Whether the check ends the call, and so frees its slot instead of taking one. */
function endsCall({ event, check: { hold, isUsage }, step }: Call): boolean {
  return hold === undefined && (isUsage === true || step === "settlement" || event?.state === "held");
}

export class SlotMeter implements Meter {
  readonly key: string;
  readonly capacity: bigint;
  readonly windowMs: undefined = undefined;
  readonly hasSlots: true = true;
  used: bigint;
  /** The slot of this call. */
  slot: Slot | undefined;
  readonly #view: LimitView;
  /** The amount that this call's ID holds, even if the hold has expired. */
  #amount: bigint;
  /** When the last slot expires, at the latest. */
  #expiry: number;

  constructor(view: LimitView, key: string, max: bigint, event: OpenEvent | undefined) {
    const counter = view.counter(key);
    this.key = key;
    this.capacity = max;
    this.used = counter?.held ?? 0n;
    this.#expiry = counter?.expiresAt ?? (this.used > 0n && view.behavior.hasSeats ? FOREVER : view.time);
    this.slot = event?.state === "held" ? { id: event.id, until: event.hold?.at ?? 0 } : undefined;
    this.#view = view;
    this.#amount = event?.hold?.hold?.by ?? 0n;
  }

  get resetAt(): number | undefined {
    return this.#expiry === FOREVER && this.#view.behavior.hasSeats ? undefined : this.#expiry;
  }

  amount(call: Call): bigint | undefined {
    if (call.check.hold !== undefined) return eventAmount(call, this.#view.behavior);
    if (this.slot?.until === FOREVER && this.#view.behavior.keepsSeats) return undefined;
    return endsCall(call) ? (call.event?.state === "held" ? 0n : undefined) : call.limit.cost;
  }

  /** Waiting frees no seat. */
  fitsAt(cost: bigint, hold?: Expiry): number | undefined {
    const isSeat = isForever(hold) && this.#view.behavior.hasSeats;
    return cost > this.capacity || isSeat ? undefined : this.#view.time + RETRY_MS;
  }

  take(call: Call): CommandRefusal | undefined {
    const { time } = this.#view;
    const { cost } = call.limit;
    const { hold } = call.check;
    if (endsCall(call)) this.#renew(time);
    else if (cost > 0n) {
      if (!isInt64(this.used + cost)) return overflow(this.used, cost);
      this.#hold(hold && call.event?.id, cost, holdExpiry(time, hold ?? DEFAULT_SLOT_HOLD));
    }
    return undefined;
  }

  changeHold(event: OpenEvent | undefined, until: number | undefined): Change | CommandRefusal {
    if (until !== undefined && event?.state === "free") return NOT_HELD;
    this.#renew(until ?? this.#view.time);
    return this;
  }

  cancel(): Change {
    this.#renew(this.#view.time);
    return this;
  }

  /** @param id - undefined makes a new ID, which all limits of the check share. */
  #hold(id: string | undefined, cost: bigint, until: number): void {
    this.used += cost - (id === undefined ? 0n : this.#amount);
    this.#amount = cost;
    this.#expiry = this.used === 0n ? this.#view.time : Math.max(this.#expiry, until);
    this.slot = { id: id ?? `~${this.#view.revision + 1}`, until };
  }

  /** @param until - the current time frees the slot. */
  #renew(until: number): void {
    if (this.slot !== undefined) this.#hold(this.slot.id, until > this.#view.time ? this.#amount : 0n, until);
  }

  store(writer: LimitWriter): void {
    if (this.slot === undefined) return;
    writer.putCounter(this.key, clampToInt64(this.used), this.resetAt);
    writer.putHold(this.key, this.slot, this.#amount);
  }
}
