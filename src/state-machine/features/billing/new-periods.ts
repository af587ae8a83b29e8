/**
 * Stores the period of a counter that an increment has created, if the counter expires or is on another calendar.
 *
 * Old code can keep incrementing calendar months after a subject has got a billing day. Such a counter looks like one from before
 * the change, which the subject's events continue. Only its creation tells them apart, so its period is stored as a *stray*: no
 * check adopts it, no ledger pays for it, and reports leave it out. If the subject returns to that calendar before the period's
 * end, the whole counter is billed, because the subject's own increments continue it.
 */

import { defined } from "../../../base/index.ts";
import type { PeriodKey } from "../../storage/period-rows/period-rows.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";
import { EntryState } from "../books/entry-state.ts";
import { estimatePeriod } from "../books/subject-periods.ts";
import { estimateBounds } from "../direct-writes/estimated-periods.ts";
import { splitPeriodKey } from "../direct-writes/guards.ts";

/** A counter that expires needs a stored period, so that a raise of `expires` reaches it, and reports warn once it is gone. */
export function storeNewPeriod(transaction: Transaction, key: string): void {
  const state = new EntryState(transaction);
  const counter = state.counter(key);
  if (counter === undefined) return;
  const { expiresAt } = counter;
  const split = defined(splitPeriodKey(transaction.workingSet, key), "periods: a new period has a policy");
  const stored = state.periods.period(split, split.name);
  if (stored !== undefined) {
    if (expiresAt !== undefined)
      state.putPeriod(split, { ...stored, expiresAt, hadCounter: true, hasExpired: false });
    return;
  }
  const bounds = estimateBounds(transaction.workingSet, state, split);
  if (bounds === undefined || (expiresAt === undefined && !bounds.isReplaced)) return;
  const period = defined(estimatePeriod(state, split, bounds), "periods: the counter exists");
  state.putPeriod(split, { ...period, isStray: bounds.isReplaced });
}

/** Follows an increment. Usage on the subject's own calendar must stay billed, even if the subject leaves that calendar again. */
export function reclaimStray(state: EntryState, key: PeriodKey): void {
  const stored = state.periods.period(key, key.name);
  if (stored?.isStray && !state.isStray(key)) state.putPeriod(key, { ...stored, isStray: false });
}
