/** Updates a period's ledger and claim, and sends the notices of its budgets, when its counter changes without a check of its policy, as through /v1/counters. */

import type { PeriodKey } from "../../storage/period-rows/period-rows.ts";
import type { StoredPeriod } from "../../storage/period-rows/types.ts";
import { closingTime } from "../../storage/rules/closing.ts";
import { periodExpiry } from "../../storage/rules/past.ts";
import type { DirectUsage } from "../../storage/transaction/open-counters.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";
import { reclaimStray, storeNewPeriod } from "../billing/new-periods.ts";
import { Customer, LEDGER_ONLY, WITH_CLAIMS } from "../books/customer.ts";
import { EntryState } from "../books/entry-state.ts";
import { estimatePeriod } from "../books/subject-periods.ts";
import { meetBudgets } from "../budgets/met-budgets.ts";
import { findBudgetNotices } from "../budgets/notices.ts";
import { estimateBounds } from "../direct-writes/estimated-periods.ts";
import { splitPeriodKey } from "../direct-writes/guards.ts";

export function payDirectUsage(transaction: Transaction): void {
  for (const key of transaction.writeSet.newPeriods.splice(0)) storeNewPeriod(transaction, key);
  const changes = transaction.writeSet.directUsage.splice(0);
  if (transaction.behavior.paysHoldChanges) for (const change of changes) pay(transaction, change);
}

function pay(transaction: Transaction, usage: DirectUsage): void {
  const { workingSet } = transaction;
  const { key, recorded, by, at, reserved } = usage;
  const owner = splitPeriodKey(workingSet, key);
  if (owner === undefined) return;
  const { policy, name } = owner;
  const state = new EntryState(transaction);
  const stored = state.periods.exactPeriod(owner, name);
  if (stored === undefined) reclaimStray(state, owner);
  const found = stored ? { period: stored, earliestEnd: stored.until } : estimate(transaction, owner, usage);
  if (found === undefined) return;
  const { period, earliestEnd } = found;
  const isReservation = stored !== undefined && reserved !== undefined;
  // An increment can create the counter of an expired period again, but its earlier usage is gone.
  const expiresAt = state.counter(key)?.expiresAt ?? periodExpiry(policy, period.nominalUntil) ?? Infinity;
  if (!isReservation && expiresAt <= state.time) return;
  const customer = new Customer(transaction, owner, state);
  const balance = customer.balance(period, recorded);
  // The key puts an increment into this period, whatever its timestamp. A reservation can date from after a late end.
  const usedAt = isReservation && at !== undefined ? at : Math.min(at ?? state.time, earliestEnd - 1);
  balance.record(by, usedAt, usedAt, reserved);
  // A claim needs a stored period.
  customer.change(period, balance, policy.hasGrants && stored !== undefined ? WITH_CLAIMS : LEDGER_ONLY);
  for (const met of by > 0n ? meetBudgets(state, owner, key, usage.labels) : [])
    findBudgetNotices(state.time, { owner, period }, met)?.store(state);
}

function estimate(
  transaction: Transaction,
  owner: PeriodKey,
  { key, recorded, by }: DirectUsage,
): { readonly period: StoredPeriod; readonly earliestEnd: number } | undefined {
  const state = new EntryState(transaction);
  const { value = 0n, held = 0n } = state.counter(key) ?? {};
  // Without a stored period, a later change of the same command may have set or deleted the counter.
  if (!state.behavior.paysIncrements || (by > 0n && value - held < recorded + by)) return undefined;
  const bounds = estimateBounds(transaction.workingSet, state, owner);
  if (bounds === undefined || closingTime(owner.policy.closings, bounds.until) <= state.time)
    return undefined;
  const period = estimatePeriod(state, owner, bounds);
  return period === undefined || period.isStray ? undefined : { period, earliestEnd: bounds.earliestEnd };
}
