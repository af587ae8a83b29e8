/** Proposes the period of an instant to the state machine, which cuts it to fit between the subject's stored periods. */

import { DAY_MS, defined } from "../../../base/index.ts";
import type { PeriodProposal } from "../../../state-machine/index.ts";
import { type CalendarPeriod, periodAt } from "../calendar.ts";
import { mayCollide, type Schedule } from "./schedule.ts";

/** The counters of a calendar of cluster version 5 are found if their events were at most this far in the future. */
const LEGACY_AHEAD_MS = 400 * DAY_MS;

export function proposePeriod(schedule: Schedule, time: number): PeriodProposal {
  const { serial, calendars, legacyUntil = 0 } = schedule;
  const position = calendars.findLastIndex(({ start }) => start <= Math.max(0, time));
  const { per, start } = defined(calendars[position], "limit: the first calendar covers all earlier time");
  const period = periodAt(per, time);
  const length = period.until - period.from;
  const nearby = new Set<string>();
  const legacyEnds = new Set<number>();
  for (const [at, calendar] of calendars.entries()) {
    const replacedAt = calendars[at + 1]?.since ?? Number.POSITIVE_INFINITY;
    if (replacedAt + 2 * length + (calendar.isLegacy ? LEGACY_AHEAD_MS : 0) < period.from) continue;
    for (const { name, from, until } of periodsTouching(calendar.per, period)) {
      nearby.add(name);
      if (mayCollide(calendars, at, name)) nearby.add(`${name}~${calendar.serial}`);
      const hasOtherEnd = until > period.from && until !== period.until;
      if (calendar.isLegacy && hasOtherEnd && from <= replacedAt + length) legacyEnds.add(until);
    }
    // An event whose timestamp was corrected may be in the next period, and no check may have stored that period yet.
    if (calendar.isLegacy && period.until <= Math.min(legacyUntil, replacedAt))
      nearby.add(periodAt(calendar.per, period.until).name);
  }
  nearby.delete(period.name);
  return {
    serial,
    name: period.name,
    from: Math.max(0, period.from, start),
    until: Math.min(period.until, ...calendars.slice(position + 1).map((later) => later.start)),
    nominalUntil: period.until,
    mayCollide: mayRepeatName(schedule, position, period),
    nearby: [...nearby],
    legacyEnds: [...legacyEnds],
    inferred: [],
  };
}

/** Names lack the time zone. Zones differ by less than two days, and an event may have been a period ahead. */
function mayRepeatName(
  { calendars }: Schedule,
  position: number,
  { name, from, until }: CalendarPeriod,
): boolean {
  return calendars.slice(0, position + 1).some(({ since }, at) => {
    const replaced = calendars[at - 1];
    const sharesNames = replaced !== undefined && replaced.per.split(" ")[2] === name.split("@")[1];
    return sharesNames && from <= since + (until - from) + 2 * DAY_MS;
  });
}

/** The periods that overlap `period`, or the instant before it. */
function* periodsTouching(per: string, { from, until }: CalendarPeriod): Generator<CalendarPeriod> {
  for (let time = Math.max(0, from - 1); time < until;) {
    const period = periodAt(per, time);
    yield period;
    time = period.until;
  }
}
