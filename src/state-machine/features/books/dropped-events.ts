/** Sets and runs the timers that drop the events of periods. The counter, its ledger and its subtotals stay. */

import type { StoredPeriod } from "../../storage/period-rows/types.ts";
import { closingTime } from "../../storage/rules/closing.ts";
import { readPast } from "../../storage/rules/past.ts";
import type { PolicySubject } from "../../storage/rules/types.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";
import { EVENTS_TIMER, eventsEnd, followTimer } from "../../storage/working-set/event-timers.ts";
import { LIMIT_STATES, type LimitState } from "../../storage/working-set/limit-state-rows.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import { putState } from "./limit-states.ts";
import { periodKey } from "./subject-periods.ts";

/** A time that has passed becomes the next ms, so that only background work drops events. */
export function setEventsTimer(transaction: Transaction, owner: PolicySubject, period: StoredPeriod): void {
  const { policy } = owner;
  const at = Math.max(eventsEnd(period, policy.settings.keepEventsMs), transaction.totals.time + 1);
  const key = EVENTS_TIMER + periodKey(owner, period.name);
  putState(transaction, { key, since: readPast(policy).lineage, used: 0n, rest: 0n, at });
}

/**
 * What the policy's current `keepEvents` would do to a period that was stored under a longer one, or under none.
 * @param hasNewEvents - whether this entry has recorded events, which the event log gets only at the entry's end.
 * @returns `dropped` if the events would go at once, and `updated` if they would go earlier.
 */
export function findEventsChange(
  workingSet: WorkingSet,
  owner: PolicySubject,
  period: StoredPeriod,
  { time, hasNewEvents = false }: { readonly time: number; readonly hasNewEvents?: boolean },
): "updated" | "dropped" | undefined {
  const end = eventsEnd(period, owner.policy.settings.keepEventsMs);
  if (end === Infinity || period.isEstimated) return undefined;
  const key = periodKey(owner, period.name);
  const isClosed = closingTime(owner.policy.closings, period.nominalUntil) <= time;
  if (isClosed && !hasNewEvents && countLoggedEvents(workingSet, key, time) === 0) return undefined;
  const timer = workingSet.rows(LIMIT_STATES).get(EVENTS_TIMER + key);
  const timerAt = timer === undefined ? Infinity : followTimer(workingSet, timer, time);
  if (timerAt <= Math.max(end, time + 1)) return undefined;
  return end > time ? "updated" : "dropped";
}

/** The number of a counter's events in the event log that are not dropped by `time`. */
export function countLoggedEvents(workingSet: WorkingSet, key: string, time: number): number {
  const { count = 0, length = 0 } = workingSet.eventLog.chain(key) ?? {};
  return Math.min(length, count - workingSet.droppedEvents(key, time));
}

/** @param timer - a timer that is due, and has been removed. */
export function runEventsTimer(transaction: Transaction, timer: LimitState): void {
  const { workingSet, totals } = transaction;
  const at = followTimer(workingSet, timer, totals.time);
  if (at <= totals.time) workingSet.eventLog.drop(totals, timer.key.slice(EVENTS_TIMER.length));
  else if (at < Infinity) putState(transaction, { ...timer, at });
}
