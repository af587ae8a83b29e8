/** Appends to the history of limits, which `LimitHistory` reads. */

import { PERIODS } from "../../storage/period-rows/period-rows.ts";
import { Series } from "../../storage/period-rows/series.ts";
import type { MaxChange } from "../../storage/period-rows/types.ts";
import { lineageSet, withMaxChange, withPast } from "../../storage/rules/past.ts";
import type { Policy } from "../../storage/rules/types.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";

/** Ended periods and the refill of buckets depend on earlier limits. */
export function keepsPast({ behavior }: Transaction, { settings }: Policy): boolean {
  return behavior.keepsLimitHistory && (settings.unit !== undefined || settings.algorithm === "bucket");
}

/** Returns the policy that the caller must store. */
export function recordMax(
  transaction: Transaction,
  policy: Policy,
  series: string,
  change: MaxChange,
): Policy {
  if (!keepsPast(transaction, policy)) return policy;
  const { workingSet, totals } = transaction;
  if (change.before === change.after) return withPast(policy, totals.time);
  new Series(workingSet.rows(PERIODS), lineageSet(policy), series, policy).append(totals, change);
  return withMaxChange(policy, totals.time, change.since);
}
