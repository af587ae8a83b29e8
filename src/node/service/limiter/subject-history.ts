/**
 * Finds the periods of one subject for its history. They need not be those of any one calendar: a change of plan cuts a
 * period short, a new anchor or zone moves the later ones, and a repeated name gets a `~`.
 */

import { LONGEST_PERIOD_MS, type PeriodUnit, type Policy } from "../../../state-machine/index.ts";
import type { CalendarPeriod } from "../calendar.ts";
import { type Reads, readStep } from "../read-steps.ts";
import type { NodeRefusal } from "../types.ts";
import { proposePeriod } from "./proposals.ts";
import type { Schedule } from "./schedule.ts";
import { nameRange, READ_COUNTERS_MAX, resolveCounters } from "./usage-report.ts";

/** The latest `last` periods that overlap the time from `start` to just before `end`, in ms since 1970. */
export interface PeriodSpan {
  readonly start: number;
  readonly end: number;
  readonly last: number;
}

/**
 * Lists the subject's periods that have a counter and may be in the span, oldest first. The reads are stale, so they must
 * follow a read with the request's consistency.
 * @param subject - escaped.
 */
export function* listUsedPeriods(
  { policy, subject }: { readonly policy: Policy; readonly subject: string },
  unit: PeriodUnit,
  { start, end, last }: PeriodSpan,
): Reads<readonly CalendarPeriod[] | NodeRefusal> {
  const since = Math.max(start, end - last * LONGEST_PERIOD_MS[unit]);
  const names = nameRange({ policy, unit, selection: { kind: "containing", time: end - 1, since } });
  const prefix = `${policy.name}:${subject}:`;
  const periods: CalendarPeriod[] = [];
  let after: string | undefined;
  do {
    const query = { kind: "periodCounters", prefix, after, ...names, limit: READ_COUNTERS_MAX } as const;
    const scan = yield* readStep(query, "stale");
    if (!("answer" in scan)) return scan;
    const found = yield* resolveCounters(policy, scan.answer.rows, false);
    if ("kind" in found) return found;
    for (const { period } of found) if (period !== undefined) periods.push(period);
    after = scan.answer.next;
  } while (after !== undefined);
  return periods.sort((a, b) => a.from - b.from);
}

/** Returns the used period that contains `time`, or else the period that usage at that time would begin. */
export function findSubjectPeriod(
  schedule: Schedule,
  used: readonly CalendarPeriod[],
  time: number,
): CalendarPeriod {
  const earlier = used.findLast(({ from }) => from <= time);
  if (earlier !== undefined && time < earlier.until) return earlier;
  const later = used.find(({ from }) => from > time);
  const { name, from, until, serial } = proposePeriod(schedule, time);
  return {
    name: used.some((period) => period.name === name) ? `${name}~${serial}` : name,
    from: Math.max(from, earlier?.until ?? 0),
    until: Math.min(until, later?.from ?? until),
  };
}
