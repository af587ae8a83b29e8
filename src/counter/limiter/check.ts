/** Decides a check of limits. A log entry and a read run the same code, so that a dry run gives the same response. */

import { defined, INT64_MAX } from "../../base/index.ts";
import { CLOCK_SKEW } from "../period-choice.ts";
import { eventTooLate, overflow } from "../results.ts";
import type { CommandRefusal } from "../transaction.ts";
import { clampToInt64 } from "../validate.ts";
import type { RuleRows } from "../working-set/rule-rows.ts";
import { Bucket, CounterMeter, type LimitView, type Meter, SlidingWindow } from "./meters.ts";
import { periodKeys, periodTarget } from "./period-target.ts";
import { calendarSerial, NO_POLICY } from "./rules.ts";
import { type Limit, limitKey, type Rule } from "./types.ts";
import type { Verdict } from "./verdict.ts";

/** The last segment of the counter of a policy's fixed window. */
const WINDOW_SUFFIX = ":window";

const POLICY_CHANGED: CommandRefusal = {
  code: "POLICY_CHANGED",
  detail: "The policy or its period changed while the request was on its way.",
};
const NEEDS_PERIODS: CommandRefusal = {
  code: "INVALID_BODY",
  detail: "A timestamp can only select a period, and this limit has a window.",
};
const SHARED_COUNT: CommandRefusal = {
  code: "INVALID_BODY",
  detail: "Two limits of the request share one count. Give each its own key or policy.",
};

interface Charge {
  readonly limit: Limit;
  readonly meter: Meter;
  readonly isEnforced: boolean;
}

export type Decision =
  /** `changed` has the meters that must be stored. */
  | { readonly verdicts: readonly Verdict[]; readonly changed: readonly Meter[] }
  | { readonly refusal: CommandRefusal; readonly position: number };

/** The keys of all counters that a limit may use. */
export function counterKeys(limit: Limit): string[] {
  const key = limitKey(limit);
  if (limit.periods !== undefined)
    return limit.periods.candidates.flatMap((period) => periodKeys(key, period));
  return ["policy" in limit ? key + WINDOW_SUFFIX : key];
}

/** Counts every cost, or none if one exceeds an enforced limit. With `resets`, resets the limits instead. */
export function decide(
  view: LimitView,
  rules: RuleRows,
  { limits, resets }: { readonly limits: readonly Limit[]; readonly resets?: true },
): Decision {
  if (view.time === 0) return { refusal: CLOCK_SKEW, position: 0 };
  const charges: Charge[] = [];
  for (const limit of limits) {
    const charge = openCharge(view, rules, limit);
    if ("code" in charge) return { refusal: charge, position: charges.length };
    if (charges.some(({ meter }) => meter.key === charge.meter.key))
      return { refusal: SHARED_COUNT, position: charges.length };
    charges.push(charge);
  }
  if (resets === true) for (const { meter } of charges) meter.reset();
  const waits = charges.map((charge) => waitMs(view.time, charge));
  const isAllowed = charges.every(({ isEnforced }, at) => !isEnforced || waits[at] === 0);
  const changed: Meter[] = [];
  for (const [position, { limit, meter }] of isAllowed ? charges.entries() : []) {
    if (meter instanceof CounterMeter && meter.value + limit.cost > INT64_MAX)
      return { refusal: overflow(meter.value, limit.cost), position };
    meter.add(limit.cost);
    if (resets === true || limit.cost !== 0n) changed.push(meter);
  }
  return { verdicts: charges.map((charge, at) => toVerdict(charge, waits[at])), changed };
}

/** 0 if the cost fits now, and undefined if it never will. */
function waitMs(time: number, { limit: { cost, at }, meter }: Charge): number | undefined {
  if (cost < 0n || meter.used + cost <= meter.capacity) return 0;
  // An event with its own timestamp stays in its period, so waiting does not help.
  const fitsAt = cost > meter.capacity || at !== undefined ? undefined : meter.fitsAt(cost);
  return fitsAt === undefined ? undefined : fitsAt - time;
}

function toVerdict({ meter, isEnforced }: Charge, retryAfterMs: number | undefined): Verdict {
  return {
    isExceeded: retryAfterMs !== 0,
    isEnforced,
    capacity: meter.capacity,
    used: clampToInt64(meter.used),
    windowMs: meter.windowMs,
    resetAt: meter.resetAt,
    retryAfterMs,
    counter: meter instanceof CounterMeter ? meter.key : undefined,
  };
}

function openCharge(view: LimitView, rules: RuleRows, limit: Limit): Charge | CommandRefusal {
  if (!("policy" in limit)) {
    const meter = openMeter(view, limit, limit.rule, limit.per !== undefined);
    return "code" in meter ? meter : { limit, meter, isEnforced: true };
  }
  const policy = rules.policy(limit.policy);
  if (policy === undefined) return NO_POLICY;
  const { settings } = policy;
  const override = rules.override(policy, limit.subject);
  const hasPeriods = settings.unit !== undefined;
  if (limit.periods?.serial !== (hasPeriods ? calendarSerial(policy, override) : undefined))
    return POLICY_CHANGED;
  const own = override?.settings;
  const rule =
    own === undefined
      ? settings
      : { ...settings, max: own.max ?? settings.max, burst: own.burst ?? settings.burst };
  const meter = openMeter(view, limit, rule, hasPeriods);
  return "code" in meter ? meter : { limit, meter, isEnforced: own?.enforce ?? settings.enforce };
}

function openMeter(view: LimitView, limit: Limit, rule: Rule, hasPeriods: boolean): Meter | CommandRefusal {
  const key = limitKey(limit);
  const mayHaveOffset = "policy" in limit;
  if (!hasPeriods) {
    if (limit.at !== undefined) return NEEDS_PERIODS;
    if (rule.algorithm === "fixed")
      return new CounterMeter(view, { key: mayHaveOffset ? key + WINDOW_SUFFIX : key, mayHaveOffset }, rule);
    const windowMs = defined(rule.windowMs, "limit: only a fixed limit lacks a window");
    if (rule.algorithm === "bucket") return new Bucket(view, key, rule, windowMs);
    return new SlidingWindow(view, key, rule.max, windowMs);
  }
  const { from, until, candidates } = defined(limit.periods, "limit: the periods are resolved");
  const time = limit.at ?? view.time;
  if (time < from || time >= until) return POLICY_CHANGED;
  const target = periodTarget(view, { key, time }, candidates, rule.keepMs);
  const { period } = target;
  if (rule.keepMs !== undefined && period.until + rule.keepMs <= view.time) return eventTooLate(period);
  return new CounterMeter(view, { ...target, mayHaveOffset }, rule);
}
