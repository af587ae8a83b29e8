/**
 * Finds the period that contains a timestamp. One node does this for each command, and the log entry carries the result,
 * because nodes may have different time zone data.
 *
 * Each kind of period has names of its own shape, and those names sort in time order:
 *
 *     minute  2026-12-24T1504     week   2026-W52     with an anchor  2026-W52@4T093000
 *     hour    2026-12-24T15       month  2026-12                      2026-12@31T093000
 *     day     2026-12-24          year   2026                         2026@0131T093000
 *
 * When clocks go back, the repeated hour is `2026-10-25T02b`, and one of its minutes is `2026-10-25T02b30`. No name
 * contains a colon, so a name is always one segment of a key.
 */

import { DAY_MS, defined } from "../../base/index.ts";
import type { Period, PeriodUnit } from "../../state-machine/index.ts";
import { findZone, firstMinute, HOUR_MS, MINUTE_MS, type TimeZone } from "./time-zones.ts";

export interface CalendarPeriod extends Period {
  /** The start of the period, ms since 1970. */
  readonly from: number;
}

export type PeriodAt = typeof periodAt;

/**
 * Returns the period that contains `time`.
 * @param per - a result of `perOf`, such as "day utc" or "month europe/berlin 31T093000".
 * @param time - ms since 1970.
 * @throws {RangeError} if there is no such time zone.
 */
export function periodAt(per: string, time: number): CalendarPeriod {
  const [word, name, anchor] = per.split(" ");
  const unit = word as PeriodUnit;
  const zone = findZone(defined(name, "periods: `per` includes a time zone"));
  if (unit === "minute") return minuteAt(zone, time);
  if (unit === "hour") return hourAt(zone, time);
  return datedPeriodAt(anchor === undefined ? CALENDARS[unit] : anchoredCalendar(unit, anchor), zone, time);
}

const NAME = /^([0-9]{4})(?:-W([0-9]{2})|-([0-9]{2}))?(?:-([0-9]{2}))?(?:T([0-9]{2})b?([0-9]{2})?)?(?:@|$)/;

/** Returns the period of `per` that has this name, if there is one. */
export function periodNamed(per: string, name: string): CalendarPeriod | undefined {
  const [, year, week, month = 1, day = 1, hour = 0, minute = 0] = NAME.exec(name) ?? [];
  if (year === undefined || Number(year) < 1970 || Number(year) > 9998) return undefined;
  // 4 January is always in the first week. Its Monday is at most 6 days earlier.
  const days = week === undefined ? Number(day) : 7 * Number(week) - 9;
  const local = Date.UTC(Number(year), Number(month) - 1, days, Number(hour), Number(minute));
  let period = periodAt(per, findZone(per.split(" ")[1] ?? "").firstReached(local));
  if (/T[0-9]{2}b/.test(name)) {
    // Clocks go back by up to two hours, and at any quarter of an hour.
    const repeats = Array.from({ length: 12 }, (_, at) => periodAt(per, period.from + (at * HOUR_MS) / 4));
    return repeats.find((one) => one.name === name);
  }
  // A week, or a period with an anchor, starts up to two periods after that time.
  for (let left = 2; left > 0 && period.name < name; left--) period = periodAt(per, period.until);
  return period.name === name ? period : undefined;
}

/**
 * Returns the consecutive periods that a clock within a day of `now` can be in, preceded by one more. The cluster's time
 * later selects one of them, so that the Raft thread never computes the period of a billing anchor.
 */
export function periodsAround(per: string, now: number): readonly CalendarPeriod[] {
  let period = periodAt(per, now - DAY_MS);
  const periods = [periodAt(per, period.from - 1), period];
  while (period.until <= now + DAY_MS) {
    period = periodAt(per, period.until);
    periods.push(period);
  }
  return periods;
}

/**
 * The anchor for `perOf`: the day and the time of day of a local time, such as "31T093000". The day of a week is 1 for
 * Monday to 7, and that of a year includes the month.
 */
export function formatAnchor(local: number, unit: PeriodUnit = "month"): string {
  const text = isoText(local).slice(5, 19).replaceAll(/[-:]/g, "");
  if (unit === "week") return `${new Date(local).getUTCDay() || 7}${text.slice(4)}`;
  return unit === "year" ? text : text.slice(2);
}

function isoText(local: number): string {
  return new Date(local).toISOString();
}

function hourName(zone: TimeZone, time: number): string {
  return isoText(zone.localTime(time)).slice(0, 13) + (zone.isRepeatedHour(time) ? "b" : "");
}

function minuteAt(zone: TimeZone, time: number): CalendarPeriod {
  const from = Math.floor(time / MINUTE_MS) * MINUTE_MS;
  const minute = String(new Date(zone.localTime(time)).getUTCMinutes()).padStart(2, "0");
  return { name: hourName(zone, time) + minute, from, until: from + MINUTE_MS };
}

/** The limits of an hour are searched for, because a change of the zone's offset can cut an hour short. */
function hourAt(zone: TimeZone, time: number): CalendarPeriod {
  const identify = (at: number): number =>
    2 * Math.floor(zone.localTime(at) / HOUR_MS) + Number(zone.isRepeatedHour(at));
  const hour = identify(time);
  return {
    name: hourName(zone, time),
    from: firstMinute(time - HOUR_MS, time, (at) => identify(at) === hour),
    until: firstMinute(time, time + HOUR_MS, (at) => identify(at) !== hour),
  };
}

/** Numbers the periods of a day or longer consecutively. All times are local times. */
interface Calendar {
  /** The number of the period that contains `local`, or of a period next to it. */
  readonly near: (local: number) => number;
  readonly start: (number: number) => number;
  readonly name: (start: number) => string;
}

const WEEK_MS = 7 * DAY_MS;
/** Monday, 29 December 1969. */
const FIRST_MONDAY = -3 * DAY_MS;

const CALENDARS: Readonly<Record<Exclude<PeriodUnit, "minute" | "hour">, Calendar>> = {
  day: {
    near: (local) => Math.floor(local / DAY_MS),
    start: (day) => day * DAY_MS,
    name: (start) => isoText(start).slice(0, 10),
  },
  week: {
    near: (local) => Math.floor((local - FIRST_MONDAY) / WEEK_MS),
    start: (week) => FIRST_MONDAY + week * WEEK_MS,
    name: weekName,
  },
  month: {
    near: monthsSince1970,
    start: (month) => Date.UTC(1970, month),
    name: (start) => isoText(start).slice(0, 7),
  },
  year: {
    near: (local) => new Date(local).getUTCFullYear(),
    start: (year) => Date.UTC(year, 0),
    name: (start) => isoText(start).slice(0, 4),
  },
};

function monthsSince1970(local: number): number {
  const date = new Date(local);
  return (date.getUTCFullYear() - 1970) * 12 + date.getUTCMonth();
}

/** In ISO 8601, a week belongs to the year of its Thursday. */
function weekName(monday: number): string {
  const thursday = monday + 3 * DAY_MS;
  const year = new Date(thursday).getUTCFullYear();
  const week = Math.floor((thursday - Date.UTC(year, 0)) / WEEK_MS) + 1;
  return `${year}-W${String(week).padStart(2, "0")}`;
}

/**
 * Periods that start on the anchor's day and time, or on the last day of a month that is too short. The name contains the
 * anchor instead of the start, because the anchors 29, 30 and 31 can start a month together but end it on different days.
 */
function anchoredCalendar(unit: keyof typeof CALENDARS, anchor: string): Calendar {
  const [date = "", time = ""] = anchor.split("T");
  const field = (at: number): number => Number(time.slice(at, at + 2));
  const timeMs = field(0) * HOUR_MS + field(2) * MINUTE_MS + field(4) * 1_000;
  const day = Number(date.slice(-2));
  // Day 0 of the next month is the last day of this one.
  const inMonth = (year: number, month: number): number =>
    Math.min(Date.UTC(year, month, day), Date.UTC(year, month + 1, 0));
  const { near, start, name } = CALENDARS[unit];
  const startDay = (number: number): number => {
    if (unit === "week") return start(number) + (day - 1) * DAY_MS;
    return unit === "year" ? inMonth(number, Number(date.slice(0, 2)) - 1) : inMonth(1970, number);
  };
  return {
    near,
    start: (number) => startDay(number) + timeMs,
    name: (local) => `${name(start(near(local)))}@${anchor}`,
  };
}

/** A period lasts from when the clocks first reach its start until they first reach the start of the next period. */
function datedPeriodAt({ near, start, name }: Calendar, zone: TimeZone, time: number): CalendarPeriod {
  for (let number = near(zone.localTime(time)); ;) {
    const from = zone.firstReached(start(number));
    const until = zone.firstReached(start(number + 1));
    if (from <= time && time < until) return { name: name(start(number)), from, until };
    number += time < from ? -1 : 1;
  }
}
