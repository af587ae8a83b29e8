/**
 * Finds out whether a report may lack periods because their counters have expired. A policy learns of an expiry from the period's
 * timer. During a backlog, the timers that are still waiting are searched, a few in each read.
 */

import { compareKeys } from "../../keys.ts";
import { PERIODS } from "../../storage/period-rows/period-rows.ts";
import { lineageSet, mayHaveExpired, readPast } from "../../storage/rules/past.ts";
import type { Policy } from "../../storage/rules/types.ts";
import type { LimitState } from "../../storage/working-set/limit-state-rows.ts";
import { LIMIT_STATES } from "../../storage/working-set/limit-state-rows.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import { hasExpiredStates } from "../books/limit-states.ts";
import { PERIOD_TIMER } from "../books/period-writes.ts";
import { periodKey } from "../books/subject-periods.ts";

export interface TimerPosition extends Pick<LimitState, "at" | "key"> {
  /** The time of the search's first read. Later timers do not concern the report. */
  readonly dueBy: number;
}

export interface ExpirySearch {
  /** The first and the last `nominalUntil` that the report selects. */
  readonly ends: readonly [number, number];
  /** The `nextTimer` of the previous read. */
  readonly afterTimer?: TimerPosition | undefined;
}

export interface ExpiryResult {
  readonly mayHaveExpired: boolean;
  /** Set if the search has found nothing yet, and has not ended. */
  readonly nextTimer?: TimerPosition;
}

const READ_ROWS_MAX = 200;

export function findExpiredPeriod(
  workingSet: WorkingSet,
  policy: Policy,
  search: ExpirySearch,
): ExpiryResult {
  const totals = workingSet.totals();
  const { ends } = search;
  const { firstExpired, lastExpired, legacyUntil } = readPast(policy);
  const [first, last] = ends;
  const hasExpired = lastExpired > 0 && Math.max(first, firstExpired) <= Math.min(last, lastExpired);
  // Counters from before `legacyUntil` have no timer.
  if (hasExpired || mayHaveExpired(policy, ends, totals.time, legacyUntil)) return { mayHaveExpired: true };
  const mayBeWaiting =
    mayHaveExpired(policy, ends, totals.time, totals.time) && hasExpiredStates({ workingSet, totals });
  return mayBeWaiting ? searchTimers(workingSet, policy, search) : { mayHaveExpired: false };
}

function searchTimers(
  workingSet: WorkingSet,
  policy: Policy,
  { ends: [first, last], afterTimer }: ExpirySearch,
): ExpiryResult {
  const states = workingSet.rows(LIMIT_STATES);
  const prefix = `${PERIOD_TIMER}${lineageSet(policy)}:`;
  // The search starts at the policy's shortest TTL. If a write to /v1/counters has shortened a TTL further, only the timer
  // finds that expiry.
  const keepMs = Math.min(...policy.closings.flatMap((closing) => closing.keepMs ?? []));
  const from = afterTimer ?? { at: first + keepMs, key: prefix, dueBy: workingSet.totals().time };
  const { dueBy } = from;
  const isMissing = ({ at, key }: LimitState): boolean => {
    if (at < from.at || !key.startsWith(prefix)) return false;
    const [subject = "", name = ""] = key.slice(prefix.length).split(":");
    const period = workingSet.rows(PERIODS).period({ policy, subject }, name);
    if (!period?.hadCounter || period.nominalUntil < first || period.nominalUntil > last) return false;
    return workingSet.read(periodKey({ policy, subject }, name)) === undefined;
  };
  // Timers that are set during the search are due after `dueBy`, so only its first read needs the unflushed rows.
  const unflushed = afterTimer === undefined ? states.unflushedUpTo(dueBy) : [];
  const stored = states.storedAfter(from, READ_ROWS_MAX).filter(({ at }) => at <= dueBy);
  if (unflushed.some(isMissing) || stored.some(isMissing)) return { mayHaveExpired: true };
  const end = stored[READ_ROWS_MAX - 1];
  if (end === undefined) return { mayHaveExpired: false };
  // Jump over the other rows that are due at the same time.
  const { at, key } = end.key.startsWith(prefix)
    ? end
    : { at: compareKeys(end.key, prefix) < 0 ? end.at : end.at + 1, key: prefix };
  return { mayHaveExpired: false, nextTimer: { at, key, dueBy } };
}
