/** The calendars of a subject in the naive model. */

import { defined } from "../../../src/base/index.ts";
import {
  type CalendarPeriod,
  formatAnchor,
  periodAt,
  periodNamed,
} from "../../../src/node/service/calendar.ts";
import { findZone } from "../../../src/node/service/time-zones.ts";
import {
  type Calendar,
  type PeriodUnit,
  type PolicySettings,
  perOf,
} from "../../../src/state-machine/index.ts";

export interface CalendarChange extends Calendar {
  /** Undefined for a change of the policy. */
  readonly subject: string | undefined;
  readonly serial: number;
  since: number;
}

/** A calendar that a subject had from `since` until `replacedAt`. */
export interface Era {
  readonly per: string;
  readonly serial: number;
  readonly since: number;
  replacedAt: number;
  /** In payload format 5, the calendar applies from the earlier of `since` and a new anchor. */
  start: number;
}

export const CALENDARS_MAX = 32;

/** Adds a calendar if it is new. Returns false if there are too many calendars. */
export function recordCalendar(changes: CalendarChange[], change: CalendarChange): boolean {
  const own = changes.filter(({ subject }) => subject === change.subject);
  const isNew =
    changes.length === 0 || own.at(-1)?.zone !== change.zone || own.at(-1)?.anchor !== change.anchor;
  if (isNew && own.length >= CALENDARS_MAX) return false;
  if (isNew) changes.push(change);
  return true;
}

/** The calendars of a subject, oldest first. The zone and the anchor of an override each replace those of the policy. */
export function listEras({ unit }: PolicySettings, changes: readonly CalendarChange[]): Era[] {
  const eras: Era[] = [];
  if (unit === undefined) return eras;
  let earlierAnchor: string | undefined;
  for (const [at, { serial, since }] of changes.entries()) {
    if (changes[at + 1]?.serial === serial) continue;
    const shared = changes.findLast(({ subject }, index) => index <= at && subject === undefined);
    const own = changes.findLast(({ subject }, index) => index <= at && subject !== undefined);
    const [zone, anchor] = [own?.zone ?? shared?.zone ?? "UTC", own?.anchor ?? shared?.anchor];
    const local = anchor?.includes("T")
      ? findZone(zone).localTime(Date.parse(anchor))
      : Date.parse(anchor ?? "");
    const per = perOf(unit, zone, anchor && formatAnchor(local, unit));
    const last = eras.at(-1);
    const isNew = anchor !== undefined && anchor !== earlierAnchor;
    const start = last
      ? Math.min(since, isNew ? findZone(zone).firstReached(local - (local % 1_000)) : since)
      : 0;
    earlierAnchor = anchor;
    if (last?.per === per) {
      last.start = Math.min(last.start, start);
      continue;
    }
    if (last !== undefined) last.replacedAt = since;
    eras.push({ per, serial, since, start, replacedAt: Number.POSITIVE_INFINITY });
  }
  return eras;
}

/** Whether a calendar can have had a period of this name before it was replaced. */
export function mayHaveHad({ per, replacedAt }: Era, name: string): boolean {
  const last = findPeriod(per, replacedAt).name;
  return last.split("@")[1] === name.split("@")[1] && name <= last;
}

const knownPeriods = new Map<string, CalendarPeriod[]>();

/** Caches periods, because time zones are slow. */
export function findPeriod(per: string, time: number): CalendarPeriod {
  const known = knownPeriods.get(per) ?? [];
  const found = known.findLast(({ from, until }) => from <= time && time < until);
  if (found !== undefined) return found;
  const period = periodAt(per, time);
  knownPeriods.set(per, [...known.slice(-50), period]);
  return period;
}

/** The period of an instant in payload format 5, if the subject has no stored periods. */
export function findCalendarPeriod(
  eras: readonly Era[],
  time: number,
): CalendarPeriod & { readonly nominalUntil: number } {
  const eraAt = (instant: number): Era =>
    defined(
      eras.findLast(({ start }) => start <= instant),
      "model: the first calendar covers all earlier time",
    );
  const era = eraAt(time);
  const { name, from, until } = findPeriod(era.per, time);
  const ends = eras.map(({ start }) => start).filter((start) => start > time && eraAt(start) !== era);
  return { name, from: Math.max(from, era.start), until: Math.min(until, ...ends), nominalUntil: until };
}

/** When the subject left the latest calendar that can give a period this name. Infinite if it has not, and undefined if it had none. */
export function findLeaving(
  unit: PeriodUnit,
  changes: readonly CalendarChange[],
  name: string,
  returnedBefore: number,
): number | undefined {
  const calendars = changes.flatMap(({ serial, since }, at) => {
    const shared = changes.findLast(({ subject }, index) => index <= at && subject === undefined);
    const own = changes.findLast(({ subject }, index) => index <= at && subject !== undefined);
    const zone = own?.zone ?? shared?.zone ?? "UTC";
    return changes[at + 1]?.serial === serial ? [] : { since, zone, anchor: own?.anchor ?? shared?.anchor };
  });
  const named = name.split("@")[1];
  const fits = calendars.map(({ zone, anchor }) => {
    if (anchor === undefined || named === undefined) return anchor === named;
    const time = Date.parse(anchor) - (Date.parse(anchor) % 1_000);
    if (zone === "UTC" || !anchor.includes("T")) return formatAnchor(time, unit) === named;
    const local = periodAt(perOf(unit, "UTC", named), time + 14 * 3_600_000).from;
    return local >= time - 12 * 3_600_000 && formatAnchor(local, unit) === named;
  });
  const position = calendars.findLastIndex(({ since }, at) => fits[at] && since < returnedBefore);
  const starts = calendars.map(({ since, anchor }, at) =>
    anchor === undefined || anchor === calendars[at - 1]?.anchor
      ? since
      : Math.min(since, Date.parse(anchor)),
  );
  return position < 0 ? undefined : Math.min(...starts.filter((_, at) => at > position && !fits[at]));
}

/** The period of this name in UTC, by the calendar of the front end. */
export function findUtcPeriod(unit: PeriodUnit, name: string): CalendarPeriod | undefined {
  return periodNamed(perOf(unit, "UTC", name.split("@")[1]), name);
}
