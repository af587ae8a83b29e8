/** Removes expired limiter state, and the rows of deleted policies, within a budget for each log entry. */

import type { Transaction } from "../apply/transaction.ts";
import { expirePeriod, PERIOD_TIMER } from "../billing/period-writes.ts";
import { LIMIT_STATES } from "../working-set/limit-state-rows.ts";
import { PERIODS, periodSet } from "../working-set/period-rows.ts";
import { overrideSet, RULES } from "../working-set/rule-rows.ts";
import { addState, removeState } from "./states.ts";
import type { Policy } from "./types.ts";

/* These begin the key of a row that schedules the removal of a set. No key of a counter begins with a control character. */
const OVERRIDES = "\u0001";
const PAST = "\u0003";

/** A policy can have a million subjects, so later entries remove their rows. Nothing can reach them in the meantime. */
export function scheduleCleanup(transaction: Transaction, policy: Policy, rows: "overrides" | "past"): void {
  const key = rows === "overrides" ? OVERRIDES + overrideSet(policy) : PAST + periodSet(policy);
  addState(transaction, { key, since: 0, used: 0n, rest: 0n, at: 0 });
}

/** Removes at most `budget` expired rows and as many rows of sets. Expired rows are invisible, so no entry is written for them. */
export function removeExpiredStates(transaction: Transaction, budget: number): void {
  const { workingSet, totals } = transaction;
  let left = budget;
  for (const row of workingSet.rows(LIMIT_STATES).upTo(totals.time, budget)) {
    const kind = row.key.charAt(0);
    if (kind === OVERRIDES || kind === PAST) {
      const rows = kind === PAST ? workingSet.rows(PERIODS) : workingSet.rows(RULES);
      left -= rows.removeLowest(totals, row.key.slice(1), left);
      if (left === 0) continue;
    }
    removeState(transaction, row);
    if (kind === PERIOD_TIMER) expirePeriod(transaction, row);
  }
}
