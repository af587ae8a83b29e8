/** Finds the rule of a limit, and the meter that it counts in. */

import { defined } from "../../base/index.ts";
import { eventTooLate } from "../apply/results.ts";
import type { CommandRefusal } from "../apply/transaction.ts";
import { refuseType } from "../small-value.ts";
import type { Period } from "../types.ts";
import type { RuleRows } from "../working-set/rule-rows.ts";
import { closingTime } from "./closing.ts";
import { findEvent, type OpenEvent } from "./limit-events.ts";
import {
  Bucket,
  CounterMeter,
  type CounterTarget,
  type LimitView,
  type Meter,
  SlidingWindow,
} from "./meters.ts";
import { findUsage, periodKeys, periodTarget, withLaterOwner } from "./period-target.ts";
import { calendarSerial, NO_POLICY } from "./rules.ts";
import { type Closing, type Limit, limitKey, type Rule } from "./types.ts";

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
const NO_USAGE: CommandRefusal = {
  code: "INVALID_BODY",
  detail: "Usage is recorded in periods, and this policy has a window.",
};

export interface Charge {
  readonly limit: Limit;
  readonly meter: Meter;
  readonly isEnforced: boolean;
  /** Set if the limit has an event and a counter. */
  readonly event?: OpenEvent | undefined;
  /** Why the period takes no more usage. A duplicate is recognized nevertheless. */
  readonly lateness?: CommandRefusal | undefined;
}

type PlainTarget = Omit<CounterTarget, "mayHaveOffset">;

interface FoundRule {
  readonly rule: Rule;
  readonly isEnforced: boolean;
  readonly closings: readonly Closing[];
}

/** The keys of all counters that a limit may use. */
export function counterKeys(limit: Limit): string[] {
  const key = limitKey(limit);
  if (limit.periods === undefined) return ["policy" in limit ? key + WINDOW_SUFFIX : key];
  const { candidates, others = [] } = limit.periods;
  const keys: string[] = [];
  for (const period of candidates) keys.push(...periodKeys(key, period));
  for (const period of others) keys.push(...periodKeys(key, period));
  return keys;
}

/** Why a request with usage is refused as a whole, before any of its events is recorded. */
export function usageRefusal(
  time: number,
  rules: RuleRows,
  limits: readonly Limit[],
): { readonly refusal: CommandRefusal; readonly position: number } | undefined {
  for (const [position, limit] of limits.entries()) {
    const found = findRule(time, rules, limit);
    if ("code" in found) return { refusal: found, position };
    if (limit.periods === undefined) return { refusal: NO_USAGE, position };
  }
  return undefined;
}

export function openCharge(view: LimitView, rules: RuleRows, limit: Limit): Charge | CommandRefusal {
  const found = findRule(view.time, rules, limit);
  if ("code" in found) return found;
  const { rule, isEnforced } = found;
  const key = limitKey(limit);
  if (limit.periods === undefined && limit.at !== undefined && limit.event === undefined)
    return NEEDS_PERIODS;
  if (rule.algorithm === "fixed") return openCounter(view, limit, found);
  const windowMs = defined(rule.windowMs, "limit: only a fixed limit lacks a window");
  if (rule.algorithm === "bucket") return { limit, isEnforced, meter: new Bucket(view, key, rule, windowMs) };
  return { limit, isEnforced, meter: new SlidingWindow(view, key, rule.max, windowMs) };
}

function findRule(now: number, rules: RuleRows, limit: Limit): FoundRule | CommandRefusal {
  const time = limit.at ?? now;
  const { from = time, until = Number.POSITIVE_INFINITY } = limit.periods ?? {};
  const isOutside = time < from || time >= until;
  if (!("policy" in limit))
    return isOutside ? POLICY_CHANGED : { rule: limit.rule, isEnforced: true, closings: [] };
  const policy = rules.policy(limit.policy);
  if (policy === undefined) return NO_POLICY;
  const { settings, closings } = policy;
  const override = rules.override(policy, limit.subject);
  const hasPeriods = settings.unit !== undefined;
  if (isOutside || limit.periods?.serial !== (hasPeriods ? calendarSerial(policy, override) : undefined))
    return POLICY_CHANGED;
  const own = override?.settings;
  const rule =
    own === undefined
      ? settings
      : { ...settings, max: own.max ?? settings.max, burst: own.burst ?? settings.burst };
  return { rule, isEnforced: own?.enforce ?? settings.enforce, closings };
}

function openCounter(
  view: LimitView,
  limit: Limit,
  { rule, isEnforced, closings }: FoundRule,
): Charge | CommandRefusal {
  const { periods, event: id, at } = limit;
  const key = limitKey(limit);
  const mayHaveOffset = "policy" in limit;
  const closesAt = (until: number): number => closingTime(closings, until);
  const inPeriod =
    periods && periodTarget(view, { key, time: at ?? view.time }, periods.candidates, rule.keepMs);
  const owned = inPeriod && at !== undefined && mayHaveOffset ? withLaterOwner(view, inPeriod) : inPeriod;
  const chosen = owned ?? { key: mayHaveOffset ? key + WINDOW_SUFFIX : key };
  const searched = id === undefined ? [] : [...(periods?.candidates ?? []), ...(periods?.others ?? [])];
  const existing = searched.flatMap((period) => {
    const usage = findUsage(view, key, period);
    return usage === undefined || usage.key === chosen.key ? [] : [{ key: usage.key, period }];
  });
  const found =
    id === undefined
      ? undefined
      : findEvent<PlainTarget>(view, { id, given: at }, [chosen, ...existing], closesAt);
  const target: PlainTarget = found?.target ?? chosen;
  const wrongType = refuseType(view.small(target.key));
  if (wrongType !== undefined) return wrongType;
  const { period } = target;
  const meter = new CounterMeter(view, { ...target, mayHaveOffset }, rule);
  const lateness = period && findLateness(view.time, period, rule, closesAt(period.until));
  return { limit, meter, isEnforced, event: found?.event, lateness };
}

function findLateness(
  time: number,
  period: Period,
  rule: Rule,
  closesAt: number,
): CommandRefusal | undefined {
  // Expiry comes first, because only a period that has not expired can tell a late event from a duplicate.
  if (rule.keepMs !== undefined && period.until + rule.keepMs <= time) return eventTooLate(period);
  if (closesAt <= time) return { code: "EVENT_TOO_LATE", detail: `The period ${period.name} is closed.` };
  return undefined;
}
