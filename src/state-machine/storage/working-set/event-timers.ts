/**
 * When a period drops its events. Its *events timer* is a row of limiter state, whose `since` is the policy's lineage. A backlog
 * can delay the timer, so all reads derive its effect from the row and from the policy's history of `keepEvents`.
 */

import { PERIODS } from "../period-rows/period-rows.ts";
import type { StoredPeriod } from "../period-rows/types.ts";
import { RULES } from "../rules/rule-rows.ts";
import type { OpenRows } from "../tables/table.ts";
import type { LimitState } from "./limit-state-rows.ts";

/** Begins the key of an events timer, which continues with the key of the period's counter. */
export const EVENTS_TIMER = "\u0007";

/** When a period has kept its events for `keepEventsMs`, or infinity. */
export function eventsEnd(
  { nominalUntil, searchUntil }: StoredPeriod,
  keepEventsMs: number = Infinity,
): number {
  return Math.max(nominalUntil, searchUntil) + keepEventsMs;
}

/**
 * Follows a timer up to `time`, as if it had always run punctually. A timer that finds a raised `keepEvents` sets itself again.
 * @returns the time at which it has dropped the events, or else its next time after `time`, or infinity if it has ended.
 */
export function followTimer(state: { readonly rows: OpenRows }, timer: LimitState, time: number): number {
  const [policyName = "", subject = "", name = ""] = timer.key.slice(EVENTS_TIMER.length).split(":");
  const policy = state.rows(RULES).lineage(policyName, timer.since);
  const period = policy && state.rows(PERIODS).period({ policy, subject }, name);
  if (policy === undefined || period === undefined) return Infinity;
  let { at } = timer;
  while (at <= time) {
    // An entry runs its timers before its commands, so a change at the timer's time comes too late.
    const end = eventsEnd(period, policy.closings.findLast(({ since }) => since < at)?.keepEventsMs);
    if (end <= at) break;
    at = end;
  }
  return at;
}
