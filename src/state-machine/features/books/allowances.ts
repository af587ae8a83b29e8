/** Finds the allowances that can cover a period's usage in the history of limits. */

import { greater } from "../../../base/index.ts";
import type { Allowance, LimitHistory } from "../../storage/period-rows/limit-history.ts";
import type { StoredPeriod } from "../../storage/period-rows/types.ts";
import { closingTime } from "../../storage/rules/closing.ts";
import type { Overage } from "./types.ts";

export type PaidPeriod = Pick<StoredPeriod, "name" | "from" | "until" | "isInferred" | "hasLedger"> &
  Partial<StoredPeriod>;

/**
 * The times until which a raise still covers this period's own usage, and its spilled usage. Each is the end of that usage's paid
 * period, or this period's closing time if that is earlier.
 */
export function findHorizons(
  history: LimitHistory,
  period: PaidPeriod,
): readonly [own: number, spilled: number] {
  const { until, nominalUntil = until, searchUntil = until, paidUntil = 0, spillUntil = 0 } = period;
  if (Math.max(searchUntil, paidUntil, spillUntil) <= until) return [until, until];
  const closesAt = closingTime(history.owner.policy.closings, nominalUntil);
  const stampedUntil = history.view.behavior.endsSpillsAtClosing
    ? Math.min(searchUntil, closesAt)
    : searchUntil;
  return [
    Math.max(until, Math.min(paidUntil, closesAt)),
    Math.max(until, stampedUntil, Math.min(spillUntil, closesAt)),
  ];
}

export function listAllowances(history: LimitHistory, period: PaidPeriod, since: number): Allowance[] {
  const end = Math.min(Math.max(...findHorizons(history, period)), history.view.time + 1);
  return history.allowances(Math.min(since, end - 1), end);
}

/** If a late request has ended the period, a span from before that end gets none of the new subscription's allowances. */
export function highestAllowance(
  history: LimitHistory,
  period: PaidPeriod,
  { first, last }: Omit<Overage, "amount">,
  allowances: readonly Allowance[],
): bigint {
  const { until } = period;
  const [ownEnd, spilledEnd] = findHorizons(history, period);
  const [since, end] =
    last < until ? [first, ownEnd] : [Math.min(Math.max(first, until), spilledEnd - 1), spilledEnd];
  let highest = 0n;
  for (const [position, allowance] of allowances.entries())
    if (allowance.since < end && (allowances[position + 1]?.since ?? end + 1) > since)
      highest = greater(highest, allowance.max);
  return highest;
}

/** The allowances from `from` until `until` or now, without the changes that have kept `max`. */
export function listChanges(history: LimitHistory, from: number, until: number): Allowance[] {
  const { time } = history.view;
  const all = from < Math.min(until, time) ? history.allowances(from, Math.min(until, time + 1)) : [];
  return all.filter(({ max }, position) => max !== all[position - 1]?.max);
}
