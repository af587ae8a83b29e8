/**
 * The scan of an invoice job. It also reads each counter's stored period and amounts, because passing a row between threads for
 * three reads takes longer than the reads themselves.
 */

import { PERIODS } from "../../storage/period-rows/period-rows.ts";
import type { PeriodBounds } from "../../storage/period-rows/types.ts";
import { closingTime } from "../../storage/rules/closing.ts";
import type { Policy } from "../../storage/rules/types.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import type { AsEntry, CounterRow } from "../../types.ts";
import { listPeriodCounters, type PeriodCounters, type PeriodCountersQuery } from "./period-counters.ts";
import { createAmountReader, findLatest, type PeriodAmounts } from "./queries.ts";

/** Like `periodCounters`, but omits the counters whose stored periods close before `from`, or at `to` or later. */
export interface ClosedPeriodsQuery extends Omit<PeriodCountersQuery, "kind"> {
  readonly kind: "closedPeriods";
  readonly policy: Policy;
  /** Replaces the policy's for the selection. */
  readonly closings: Policy["closings"];
  readonly from: number;
  readonly to: number;
  /** Only this many rows get their amounts. */
  readonly amountsMax: number;
}

export interface ClosedPeriods extends Omit<PeriodCounters, "kind"> {
  readonly kind: "closedPeriods";
  /** Both lists are in the order of `rows`. A counter without a stored period has no amounts. */
  readonly periods: readonly (PeriodBounds | undefined)[];
  readonly amounts: readonly (PeriodAmounts | undefined)[];
}

export function closesWithin(selection: Pick<ClosedPeriodsQuery, "from" | "to">, closesAt: number): boolean {
  return selection.from <= closesAt && closesAt < selection.to;
}

export function listClosedPeriods(
  workingSet: WorkingSet,
  query: AsEntry & ClosedPeriodsQuery,
  time: number,
): ClosedPeriods {
  const scan = listPeriodCounters(workingSet, { ...query, kind: "periodCounters" });
  const policy = findLatest(workingSet, query.policy);
  const readAmounts = createAmountReader(workingSet, query, time);
  const rows: CounterRow[] = [];
  const periods: (PeriodBounds | undefined)[] = [];
  const amounts: (PeriodAmounts | undefined)[] = [];
  for (const row of scan.rows) {
    const { key, value, held = 0n } = row;
    const nameAt = key.indexOf(":", policy.name.length + 1) + 1;
    const subject = key.slice(policy.name.length + 1, nameAt - 1);
    const period = workingSet.rows(PERIODS).exactPeriod({ policy, subject }, key.slice(nameAt));
    const closesAt = period && closingTime(query.closings, period.nominalUntil);
    if (closesAt !== undefined && !closesWithin(query, closesAt)) continue;
    const hasAmounts = period !== undefined && rows.length < query.amountsMax;
    rows.push(row);
    periods.push(period);
    amounts.push(
      hasAmounts
        ? readAmounts({ subject, key, from: period.from, until: period.until, used: value - held, held })
        : undefined,
    );
  }
  return { kind: query.kind, rows, periods, amounts, next: scan.next };
}
