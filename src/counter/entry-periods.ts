/** Builds the table of periods that the leader writes into a log entry. */

import { PREVIOUS_PREFIX } from "./period-choice.ts";
import type { Period } from "./types.ts";

type PeriodAt = (per: string, time: number) => Period;

/** @param names - as `periodsNeeded` returns them. */
export function entryPeriods(
  names: readonly string[],
  time: number,
  periodAt: PeriodAt,
): Map<string, Period> {
  const periods = new Map<string, Period>();
  for (const name of names) {
    const isPrevious = name.startsWith(PREVIOUS_PREFIX);
    const per = isPrevious ? name.slice(PREVIOUS_PREFIX.length) : name;
    periods.set(name, isPrevious ? previousPeriod(per, time, periodAt) : periodAt(per, time));
  }
  return periods;
}

/** The latest result of `previousPeriod` for each unit and time zone, and the end of the period after it. */
const latest = new Map<string, { readonly previous: Period; readonly until: number }>();

function previousPeriod(per: string, time: number, periodAt: PeriodAt): Period {
  const { until } = periodAt(per, time);
  const known = latest.get(per);
  if (known?.until === until) return known.previous;
  // Each step back is shorter than twice the current period, so it overshoots by a period or two at most.
  let back = 30_000;
  while (periodAt(per, time - back).until === until) back *= 2;
  let previous = periodAt(per, time - back);
  while (periodAt(per, previous.until).until !== until) previous = periodAt(per, previous.until);
  latest.set(per, { previous, until });
  return previous;
}
