/** Finds the included usage that a higher `max` has covered, although the subject no longer has that `max`. */

import { greater, lesser } from "../../../base/index.ts";
import type { LimitHistory } from "../../storage/period-rows/limit-history.ts";
import { findHorizons, type PaidPeriod } from "../books/allowances.ts";
import type { Balance } from "../books/balance.ts";

/** Usage that was reset or has spilled does not count. Nor does usage that fitted a plan before an ordinary downgrade. */
export function findAboveLimit(history: LimitHistory, period: PaidPeriod, balance: Balance): bigint {
  const { charged, carried } = balance;
  const max = history.maxBefore(period.until);
  const excess = lesser(charged, charged + carried - max);
  if (excess <= 0n) return 0n;
  // A fragment's usage is also covered by a raise in the rest of its paid period.
  const [horizon] = findHorizons(history, period);
  const above = (allowed: bigint): bigint => greater(0n, excess - greater(0n, allowed - max));
  if (history.hasBackdatedPlan(period.from, period.until)) return above(history.maxBefore(horizon));
  const end = Math.min(horizon, history.view.time + 1);
  const had = history.allowances(Math.min(period.from, end - 1), end);
  const unedited = had.map(({ since }) => history.maxBefore(since + 1, end));
  // An upgrade that has written off overage does not count once it is taken back.
  const counting = balance.hasWriteOff
    ? unedited.filter((_, at) => at === 0 || at === had.length - 1)
    : unedited;
  const allowed = counting.reduce(greater);
  return had.some((one) => one.max > allowed) ? above(allowed) : 0n;
}
