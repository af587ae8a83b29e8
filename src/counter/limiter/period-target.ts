/**
 * Chooses the counter of a subject whose anchor or time zone has changed. The subject counts in the latest candidate period
 * in which it has usage, and otherwise in the period of the latest calendar. A running period therefore always ends on time.
 *
 * The names of periods do not contain the time zone, so two calendars can give different periods the same name. The later
 * calendar then claims the counter with a row that has its serial in `since`, or appends `~SERIAL` if the counter is taken.
 */

import { defined } from "../../base/index.ts";
import { keyInPeriod } from "../periods.ts";
import { type CounterTarget, type LimitView, stateKey } from "./meters.ts";
import type { CandidatePeriod } from "./types.ts";

/** How long a claim outlasts its period if the counter is kept forever: 400 days, ms. */
const CLAIM_MS = 34_560_000_000;

export function periodTarget(
  view: LimitView,
  base: { readonly key: string; readonly mayHaveOffset: boolean },
  candidates: readonly CandidatePeriod[],
  keepMs: number = CLAIM_MS,
): CounterTarget {
  const latest = defined(candidates[0], "limit: there is a candidate period");
  if (candidates.length === 1 && !latest.mayCollide)
    return { ...base, key: keyInPeriod(base.key, latest), period: latest };
  for (const period of candidates) {
    const key = usedCounter(view, base.key, period);
    if (key !== undefined) return { ...base, key, period };
  }
  const key = keyInPeriod(base.key, latest);
  if (!latest.mayCollide) return { ...base, key, period: latest };
  if (view.counter(key) !== undefined) return { ...base, key: numberedKey(base.key, latest), period: latest };
  const at = latest.until + keepMs;
  const claim = { key: stateKey(key, "claim"), since: latest.calendar, used: 0n, rest: 0n, at };
  return { ...base, key, period: latest, claim };
}

/** The keys of all counters that a period may use. */
export function periodKeys(key: string, period: CandidatePeriod): string[] {
  return period.mayCollide
    ? [keyInPeriod(key, period), numberedKey(key, period)]
    : [keyInPeriod(key, period)];
}

function numberedKey(key: string, period: CandidatePeriod): string {
  return `${keyInPeriod(key, period)}~${period.calendar}`;
}

/** The counter that has the subject's usage in this period, if any. */
function usedCounter(view: LimitView, base: string, period: CandidatePeriod): string | undefined {
  if (period.mayCollide && view.counter(numberedKey(base, period)) !== undefined)
    return numberedKey(base, period);
  const key = keyInPeriod(base, period);
  if (view.counter(key) === undefined) return undefined;
  const owner = view.state(stateKey(key, "claim"))?.since;
  return owner === period.calendar || (owner === undefined && !period.mayCollide) ? key : undefined;
}
