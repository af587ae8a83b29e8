/** Resolves the periods of a limit from the calendars of its policy and its override. */

import {
  type Calendar,
  type CandidatePeriod,
  calendarSerial,
  type Override,
  type PeriodUnit,
  type Policy,
  perOf,
  type ResolvedPeriods,
} from "../../counter/index.ts";
import { formatAnchor, periodAt } from "../calendar.ts";
import { findZone } from "../time-zones.ts";

/** A calendar that a subject has had. */
interface SubjectCalendar {
  /** A result of `perOf`. */
  readonly per: string;
  readonly since: number;
  readonly serial: number;
}

export interface Schedule {
  readonly serial: number;
  /** Oldest first. */
  readonly calendars: readonly SubjectCalendar[];
}

/** The length of a date such as "2026-01-31". Any other anchor is a timestamp. */
const DATE_LENGTH = 10;

/** The schedule of a limit without a policy. */
export function fixedSchedule(per: string): Schedule {
  return { serial: 0, calendars: [{ per, since: 0, serial: 0 }] };
}

/** Merges the changes of a policy and of an override. Undefined if the policy has a window. */
export function subjectSchedule(policy: Policy, override: Override | undefined): Schedule | undefined {
  const { unit } = policy.settings;
  if (unit === undefined) return undefined;
  const changes = [...policy.calendars, ...(override?.calendars ?? [])].sort((a, b) => a.serial - b.serial);
  const calendars: SubjectCalendar[] = [];
  let shared: Calendar = policy.calendars[0] ?? {};
  let own: Calendar = {};
  for (const change of changes) {
    if (policy.calendars.includes(change)) shared = change;
    else own = change;
    const per = encodeCalendar(unit, { zone: own.zone ?? shared.zone, anchor: own.anchor ?? shared.anchor });
    if (per !== calendars.at(-1)?.per) calendars.push({ per, since: change.since, serial: change.serial });
  }
  return { serial: calendarSerial(policy, override), calendars };
}

/** A date is midnight in the calendar's time zone. */
function encodeCalendar(unit: PeriodUnit, { zone = "UTC", anchor }: Calendar): string {
  if (anchor === undefined) return perOf(unit, zone);
  const time = Date.parse(anchor);
  return perOf(
    unit,
    zone,
    formatAnchor(anchor.length === DATE_LENGTH ? time : findZone(zone).localTime(time), unit),
  );
}

/** @param isEvent - whether `time` is the timestamp of an event, to which later calendars do not apply. */
export function resolvePeriods(
  { serial, calendars: all }: Schedule,
  time: number,
  isEvent: boolean,
): ResolvedPeriods {
  const calendars = isEvent ? all.filter(({ since }, at) => at === 0 || since <= time) : all;
  const candidates: CandidatePeriod[] = [];
  let [from, until] = [0, Number.POSITIVE_INFINITY];
  /** The last period of each earlier calendar. Names of the same shape sort in time order. */
  const lastNames: string[] = [];
  for (const [at, { per, serial: calendar }] of calendars.entries()) {
    const period = periodAt(per, time);
    const replacedAt = calendars[at + 1]?.since;
    // At an earlier time, a calendar that is no candidate now may still have been one.
    from = Math.max(from, period.from);
    if (replacedAt === undefined || period.from <= replacedAt) {
      const mayCollide = lastNames.some(
        (name) => anchorIn(name) === anchorIn(period.name) && name >= period.name,
      );
      candidates.unshift({ ...period, from: Math.max(0, period.from), calendar, mayCollide });
      until = Math.min(until, period.until);
    }
    if (replacedAt !== undefined) lastNames.push(periodAt(per, replacedAt).name);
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

function anchorIn(periodName: string): string | undefined {
  return periodName.split("@")[1];
}
