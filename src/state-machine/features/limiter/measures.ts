/** The meters of policies with a `measure`. They turn each call into an increment, so the ledger sees only a sum. */

import { greater } from "../../../base/index.ts";
import type { Behavior } from "../../behavior.ts";
import { isNullLabel } from "../../labels.ts";
import type { CommandRefusal } from "../../storage/transaction/transaction.ts";
import type { Measure } from "../../types.ts";
import type { Call } from "./meters.ts";
import { QuotaMeter } from "./quota-meter.ts";
import type { Check, Limit } from "./types.ts";

const NO_HOLD: CommandRefusal = {
  code: "POLICY_CONFLICT",
  detail: "A policy with a measure has no holds. Check it without hold, renew or release.",
};
const NO_RESET: CommandRefusal = {
  code: "POLICY_CONFLICT",
  detail: "A policy with a measure cannot be reset. Record a refund, add a grant, or override max.",
};
const NOT_ALONE: CommandRefusal = {
  code: "POLICY_CONFLICT",
  detail:
    "With event, a policy with a measure must be the only limit of its check, because a known ID would skip the other limits.",
};
const NEEDS_ID: CommandRefusal = {
  code: "POLICY_CONFLICT",
  detail: "The policy has the measure distinct, so a check needs event, the ID that it counts.",
};
const NEEDS_READING_ID: CommandRefusal = {
  code: "POLICY_CONFLICT",
  detail: "The policy has the measure peak, so a check needs event. Give each reading an ID of its own.",
};
const ONLY_ONE: CommandRefusal = {
  code: "EVENT_CONFLICT",
  detail: "The policy has the measure distinct, so the amount must be 1, or negative for a refund.",
};
const NO_LABEL: CommandRefusal = {
  code: "EVENT_CONFLICT",
  detail: "A period has one peak, so a reading takes no label. Use a subject or a policy for each label.",
};
const NO_LABELS: CommandRefusal = {
  code: "POLICY_CONFLICT",
  detail: "A policy with a measure has no labels. Send the event without them.",
};

const UNDATED: CommandRefusal = {
  code: "INVALID_BODY",
  detail:
    "The policy has a measure, so its usage needs at: the time of the event, which a redelivery must repeat.",
};

/** An ID is known only in its own period, so a redelivery without a timestamp could count in the next period too. */
export function refuseUndatedUsage(
  behavior: Behavior,
  measure: Measure | undefined,
  { at }: Limit,
): CommandRefusal | undefined {
  return measure !== undefined && at === undefined && behavior.datesMeasuredUsage ? UNDATED : undefined;
}

function refuseCheck(
  { limits, hold, change, resets }: Check,
  { event, labels }: Limit,
): CommandRefusal | undefined {
  if (hold !== undefined || change !== undefined) return NO_HOLD;
  if (resets === true) return NO_RESET;
  if (event !== undefined && labels?.every(isNullLabel) === false) return NO_LABELS;
  return event !== undefined && limits.length > 1 ? NOT_ALONE : undefined;
}

/** Counts the IDs of events, so a known ID is an ordinary duplicate. */
class DistinctMeter extends QuotaMeter {
  readonly measure: Measure = "distinct";

  refuse(check: Check, limit: Limit): CommandRefusal | undefined {
    const { cost, event } = limit;
    const refusal = refuseCheck(check, limit);
    if (refusal !== undefined || cost < 0n) return refusal;
    if (event === undefined) return cost === 0n ? undefined : NEEDS_ID;
    return cost === 1n ? undefined : ONLY_ONE;
  }

  get blocksRepeats(): boolean {
    return this.isBlocked;
  }

  /** A returning user is no retry, so the response has the present count. */
  override rewind(): void {}
}

/** An event keeps its reading in `requested`, and the rise of the peak in `by`. */
class PeakMeter extends QuotaMeter {
  readonly measure: Measure = "peak";

  refuse(check: Check, limit: Limit): CommandRefusal | undefined {
    const refusal = refuseCheck(check, limit);
    if (refusal !== undefined) return refusal;
    // Middleware and gateways send no event, and their costs are no readings.
    if (limit.event === undefined && limit.cost > 0n) return NEEDS_READING_ID;
    return limit.label === undefined ? undefined : NO_LABEL;
  }

  override amount(call: Call): bigint | undefined {
    const amount = super.amount(call);
    const { cost } = call.limit;
    return amount === undefined ? undefined : amount - cost + this.toAmount(cost);
  }

  /** A reading that leaves the peak alone is allowed, even if the limit has been lowered below that peak. */
  override fitsLate(amount: bigint): boolean {
    return amount === 0n || super.fitsLate(amount);
  }

  /** The counter can have holds from the time between the policy's deletion and its adoption. */
  protected override toAmount(cost: bigint): bigint {
    return cost < 0n ? cost : greater(0n, cost - (this.value - this.held));
  }
}

export function findQuotaMeter(measure: Measure | undefined): typeof QuotaMeter {
  if (measure === undefined) return QuotaMeter;
  return measure === "peak" ? PeakMeter : DistinctMeter;
}
