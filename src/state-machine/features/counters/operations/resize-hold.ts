/** Resizes a hold: `[16, key, id, by, min?, max?, expiry?, ...period]`. */

import type { Behavior } from "../../../behavior.ts";
import { refuseType } from "../../../storage/counter-rows/small-value.ts";
import { decodeExpiry, encodeAmount, encodeExpiry, expiryParts } from "../../../storage/encoding/fields.ts";
import * as wire from "../../../storage/encoding/wire.ts";
import { type Draft, isSet, type Wire } from "../../../storage/encoding/wire.ts";
import { decodePeriodChoice, encodePeriodChoice } from "../../../storage/periods/period-codec.ts";
import { type ChangeDefinition, defineChange, tupleCodec } from "../../../storage/transaction/definition.ts";
import { expiryTime } from "../../../storage/transaction/expiry.ts";
import {
  changedTo,
  EXPIRY_PASSED,
  nextRevision,
  overflow,
  unchanged,
  withHold,
} from "../../../storage/transaction/results.ts";
import type { CommandRefusal, CounterTransaction } from "../../../storage/transaction/transaction.ts";
import type { Changed, Expiry, PeriodChoice } from "../../../types.ts";
import { DECREMENTED_PERIOD } from "../../direct-writes/guards.ts";
import { refuseOtherSign } from "../../events/event-rules.ts";
import { CLOCK_SKEW } from "../period-choice.ts";
import { limitReached, resolve } from "./add.ts";
import type { Add } from "./add-options.ts";
import { findCounter, HOLD_RULES, heldAmount, NO_HOLD, periodParts } from "./holds.ts";

/** The difference between the new and the old amount is added to the counter, within `min`, `max`, and the quota and budgets of a policy. */
export interface ResizeHold extends PeriodChoice {
  readonly kind: "resizeHold";
  readonly key: string;
  readonly id: string;
  /** The new amount of the hold. */
  readonly by: bigint;
  readonly min?: bigint;
  readonly max?: bigint;
  /** The new expiry of the hold. By default the expiry does not change. */
  readonly expiry?: Expiry;
}

const TAG = 16;

export const RESIZE_HOLD: ChangeDefinition<ResizeHold> = defineChange({
  tags: [TAG],
  ...HOLD_RULES,
  ...tupleCodec(encodeResizeHold, decodeResizeHold),
  fingerprint(change) {
    const { key, id, by, min = "none", max = "none", expiry } = change;
    return ["resize", key, id, `${by}`, `${min}`, `${max}`, ...expiryParts(expiry), ...periodParts(change)];
  },
  effect: tryResizeHold,
});

function encodeResizeHold(change: ResizeHold): Wire[] {
  const amounts = [change.by, change.min, change.max].map(encodeAmount);
  const rest = [encodeExpiry(change.expiry), ...encodePeriodChoice(change)];
  return [TAG, wire.wireString(change.key), wire.wireString(change.id), ...amounts, ...rest];
}

function decodeResizeHold([, key, id, by, min, max, expiry, ...period]: readonly unknown[]): ResizeHold {
  const change: Draft<ResizeHold> = {
    kind: "resizeHold",
    key: wire.decodeString(key),
    id: wire.decodeString(id),
    by: wire.decodeInt64(by),
    ...decodePeriodChoice(period),
  };
  if (isSet(min)) change.min = wire.decodeInt64(min);
  if (isSet(max)) change.max = wire.decodeInt64(max);
  if (isSet(expiry)) change.expiry = decodeExpiry(expiry);
  return change;
}

/** A hold does not store its limits, so a resize that takes stock stops at 0. The default is no part of the fingerprint. */
export function withDefaultMin(resize: ResizeHold, behavior: Behavior): ResizeHold {
  return behavior.resizesWithinStock && resize.by < 0n ? { min: 0n, ...resize } : resize;
}

function tryResizeHold(
  transaction: CounterTransaction,
  change: ResizeHold,
  base: number,
): Changed | CommandRefusal {
  const { writeSet, totals } = transaction;
  const { id, by, expiry } = change;
  const counter = findCounter(transaction, change);
  if (counter === undefined) return CLOCK_SKEW;
  const wrongType = refuseType(counter.small);
  if (wrongType !== undefined) return wrongType;
  const held = writeSet.id(counter, id);
  const { hold } = held;
  if (hold === undefined || hold.at <= totals.time) return NO_HOLD;
  if (by < 0n && transaction.isPeriod(counter.key)) return DECREMENTED_PERIOD;
  const otherSign = refuseOtherSign(transaction.behavior, heldAmount(hold), by);
  if (otherSign !== undefined) return otherSign;
  const at = expiry === undefined ? hold.at : expiryTime(transaction, expiry);
  if (at <= totals.time) return EXPIRY_PASSED;
  const difference = by - heldAmount(hold);
  if (difference === 0n && at === hold.at) return withHold(transaction, counter, id, unchanged(counter));
  if (difference !== 0n) {
    const add: Add = { ...withDefaultMin(change, transaction.behavior), kind: "add", by: difference };
    const goal = resolve(counter, add, transaction.behavior);
    if (goal === "overflow") return overflow(counter.value, difference);
    // A hold stays in its period, so the refusal must not suggest waiting for the next period.
    if (typeof goal === "object")
      return limitReached(transaction, { counter, period: undefined }, add, goal.passed);
  }
  const overLimit = difference > 0n ? transaction.refuseGrowth(counter, held, difference) : undefined;
  if (overLimit !== undefined) return overLimit;
  writeSet.write(counter, counter.value + difference, nextRevision(transaction, counter, base));
  writeSet.putId(counter, id, { isPresent: true, hold: { ...hold, at, hold: { id, by } } });
  writeSet.noteUsage(counter, 0n, undefined, 0n);
  return withHold(transaction, counter, id, changedTo(transaction, counter));
}
