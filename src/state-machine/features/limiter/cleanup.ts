/** Removes expired limiter state, and the rows of deleted policies, within a work limit for each log entry. */

import { PERIODS } from "../../storage/period-rows/period-rows.ts";
import { LONGEST_PERIOD_MS } from "../../storage/periods/periods.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";
import { EVENTS_TIMER } from "../../storage/working-set/event-timers.ts";
import type { LimitState } from "../../storage/working-set/limit-state-rows.ts";
import { LIMIT_STATES, OFFSET_SUFFIX } from "../../storage/working-set/limit-state-rows.ts";
import { sweepExpiries } from "../billing/expiry-changes.ts";
import { runEventsTimer } from "../books/dropped-events.ts";
import { EXPIRY_SWEEP, PERIOD_CLEANUP, putState, RULE_CLEANUP, removeState } from "../books/limit-states.ts";
import { expirePeriod, PERIOD_TIMER } from "../books/period-writes.ts";
import { PLAN_TIMER, storeScheduledChange } from "../plans/assignments.ts";

/** Removes at most `rowsMax` expired rows and as many rows of sets. */
export function removeExpiredStates(transaction: Transaction, rowsMax: number): void {
  const { workingSet, totals } = transaction;
  let left = rowsMax;
  for (const row of workingSet.rows(LIMIT_STATES).upTo(totals.time, rowsMax))
    left -= expireState(transaction, row, left);
}

/** Handles a due row. If it schedules the removal of a set, removes at most `limit` rows of that set, and returns their number. */
export function expireState(transaction: Transaction, row: LimitState, limit: number): number {
  const { workingSet, totals } = transaction;
  const kind = row.key.charAt(0);
  let removed = 0;
  if (kind === RULE_CLEANUP || kind === PERIOD_CLEANUP) {
    const rows = kind === PERIOD_CLEANUP ? workingSet.rows(PERIODS) : workingSet.rows(RULES);
    removed = rows.removeLowest(totals, row.key.slice(1), limit);
    if (removed === limit) return removed;
  }
  removeState(transaction, row);
  if (kind === EXPIRY_SWEEP) return sweepExpiries(transaction, row.key.slice(1), limit);
  if (kind === PERIOD_TIMER) expirePeriod(transaction, row);
  if (kind === EVENTS_TIMER) runEventsTimer(transaction, row);
  if (row.key.endsWith(OFFSET_SUFFIX) && transaction.behavior.keepsPeriodOffsets)
    keepOffset(transaction, row);
  if (kind === PLAN_TIMER) storeScheduledChange(transaction, row.key.slice(1));
  return removed;
}

/**
 * Keeps the offset of a reset while its counter exists. A reset by cluster version 5 has no ledger, so the invoice would
 * otherwise take the usage from before it for overage.
 */
function keepOffset(transaction: Transaction, row: LimitState): void {
  const counter = transaction.writeSet.at(row.key.slice(0, -OFFSET_SUFFIX.length));
  if (counter.exists)
    putState(transaction, {
      ...row,
      at: counter.expiry ?? transaction.totals.time + LONGEST_PERIOD_MS.month,
    });
}
