/** Resolves the periods of a limit as cluster version 5 does. This also serves the rules in requests. */

import type { CandidatePeriod, ResolvedPeriods } from "../../../../state-machine/index.ts";
import { periodAt } from "../../calendar.ts";
import { mayCollide, type Schedule } from "../schedule.ts";

/** @param isEvent - whether `time` is the timestamp of an event, to which later calendars do not apply. */
export function resolvePeriods(
  { serial, calendars: all }: Schedule,
  time: number,
  isEvent: boolean,
): ResolvedPeriods {
  const calendars = isEvent ? all.filter(({ since }, at) => at === 0 || since <= time) : all;
  const candidates: CandidatePeriod[] = [];
  let from = 0;
  let until = Number.POSITIVE_INFINITY;
  for (const [at, { per, serial: calendar }] of calendars.entries()) {
    const period = periodAt(per, time);
    const replacedAt = calendars[at + 1]?.since;
    // At an earlier time, a calendar that is no candidate now may still have been one.
    from = Math.max(from, period.from);
    if (replacedAt === undefined || period.from <= replacedAt) {
      candidates.unshift({
        ...period,
        from: Math.max(0, period.from),
        calendar,
        mayCollide: mayCollide(calendars, at, period.name),
      });
      until = Math.min(until, period.until);
    }
  }
  return { serial, from, until, candidates };
}

/**
 * Resolves the periods of an event, and adds the others that may have its ID: those that were running when a candidate
 * began, those that a change of calendar has ended since, and those of later calendars that contain its timestamp.
 */
export function resolveEventPeriods(
  schedule: Schedule,
  time: number,
  hasTimestamp: boolean,
): ResolvedPeriods {
  const periods = resolvePeriods(schedule, time, hasTimestamp);
  const { from, candidates } = periods;
  const starts = candidates.map((period) => period.from).filter((start) => start > 0);
  const changes = schedule.calendars.slice(1).map(({ since }) => since);
  const times = [...starts.map((start) => start - 1), ...changes.filter((since) => since < from)];
  const earliest = Math.min(...starts);
  const found = [...new Set(times)]
    .flatMap((time) => resolvePeriods(schedule, time, true).candidates)
    .filter(({ until }) => until >= earliest && until <= from);
  const previous = new Map(found.map((period) => [`${period.calendar} ${period.name}`, period]));
  // Increments may have counted under a subject's anchor before the policy got an override with that anchor.
  const all = changes.some((since) => since > time) ? resolvePeriods(schedule, time, false).candidates : [];
  const later = all.filter(({ calendar }) => candidates.every((period) => period.calendar < calendar));
  const others = [...previous.values(), ...later];
  return others.length === 0 ? periods : { ...periods, others };
}
