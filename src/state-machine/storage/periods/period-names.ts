/** Reads the names that `calendar.ts` in src/node/service gives to periods. A name has its local start, but no time zone. */

import { DAY_MS, defined, memoize, memoizeLatest } from "../../../base/index.ts";
import type { PeriodUnit } from "./periods.ts";

const YEAR = "(?<year>[12]\\d{3})";
const MONTH = `${YEAR}-(?<month>0[1-9]|1[0-2])`;
const DAY = "(?<day>0[1-9]|[12]\\d|3[01])";
const HOUR = "T(?<hour>[01]\\d|2[0-3])";
const MINUTE = "(?<minute>[0-5]\\d)";
const TIME = `${HOUR}${MINUTE}(?<second>[0-5]\\d)`;

const NAMES: Readonly<Record<PeriodUnit, RegExp>> = {
  minute: new RegExp(`^${MONTH}-${DAY}${HOUR}b?${MINUTE}$`),
  hour: new RegExp(`^${MONTH}-${DAY}${HOUR}b?$`),
  day: new RegExp(`^${MONTH}-${DAY}$`),
  week: new RegExp(`^${YEAR}-W(?<week>0[1-9]|[1-4]\\d|5[0-3])(?:@(?<day>[1-7])${TIME})?$`),
  month: new RegExp(`^${MONTH}(?:@${DAY}${TIME})?$`),
  year: new RegExp(`^${YEAR}(?:@(?<month>0[1-9]|1[0-2])${DAY}${TIME})?$`),
};

/** From 1 March of the year 0. */
const DAYS_BEFORE_1970 = 719_468;
/** 5 January 1970, in days since 1970. */
const FIRST_MONDAY = 4;
const MEAN_MONTH_MS = 2_629_746_000;
const LENGTHS_MS = { minute: 60_000, hour: 3_600_000, day: DAY_MS, week: 7 * DAY_MS } as const;

/** Whether a period of this unit can have the name. A period whose name was taken has a suffix that begins with `~`. */
export function isPeriodName(unit: PeriodUnit, name: string): boolean {
  const suffixAt = name.indexOf("~");
  return NAMES[unit].test(suffixAt < 0 ? name : name.slice(0, suffixAt));
}

/** `month` counts from 0. In a week, `day` is the day of the week. */
type NameFields = Readonly<Record<"year" | "month" | "week" | "day" | "timeMs", number>>;

/** An increment of a period without a row needs its name several times. */
const findParser = memoize((unit: PeriodUnit) => memoizeLatest((name: string) => parseName(unit, name)));

function parseName(unit: PeriodUnit, name: string): NameFields | undefined {
  const groups = NAMES[unit].exec(name)?.groups;
  if (groups === undefined) return undefined;
  const field = (group: string, absent: number): number => Number(groups[group] ?? absent);
  return {
    year: field("year", 0),
    month: field("month", 1) - 1,
    week: field("week", 1),
    day: field("day", 1),
    timeMs: ((field("hour", 0) * 60 + field("minute", 0)) * 60 + field("second", 0)) * 1_000,
  };
}

/** The bounds that the period of this name has in UTC, ms since 1970. */
export function parseUtcPeriod(unit: PeriodUnit, name: string): Record<"from" | "until", number> | undefined {
  const fields = findParser(unit)(name);
  if (fields === undefined) return undefined;
  const { year, month, week, day, timeMs } = fields;
  // An anchor beyond the end of a month starts the period on its last day.
  const startAfter = (months: number): number =>
    Math.min(firstDay(year, month + months) + day - 1, firstDay(year, month + months + 1) - 1) * DAY_MS +
    timeMs;
  if (unit === "month" || unit === "year")
    return { from: startAfter(0), until: startAfter(unit === "month" ? 1 : 12) };
  const from = startAfter(0) + (unit === "week" ? findMondayOffset(year, week) : 0);
  return { from, until: from + LENGTHS_MS[unit] };
}

/**
 * How far the day and the time of day in a period's name are ahead of an anchor, ms. If the name comes from that anchor, this is
 * the offset of its time zone. Infinite if the anchor's month lacks the day.
 * @param unit - a week, a month or a year.
 */
export function findAnchorOffset(unit: PeriodUnit, name: string, anchoredAt: number): number {
  const { year, month, day, timeMs } = defined(
    findParser(unit)(name),
    "periods: the name is that of a period",
  );
  const startOnDay = (first: number): number => (first + day - 1) * DAY_MS + timeMs;
  // Periods begin at whole seconds.
  const anchor = Math.floor(anchoredAt / 1_000) * 1_000;
  if (unit === "week") {
    const aheadMs = startOnDay(FIRST_MONDAY) - anchor;
    return aheadMs - Math.round(aheadMs / LENGTHS_MS.week) * LENGTHS_MS.week;
  }
  const step = unit === "month" ? 1 : 12;
  const steps = Math.round((anchor - startOnDay(firstDay(year, month))) / (step * MEAN_MONTH_MS));
  const nearest = month + steps * step;
  const start = startOnDay(firstDay(year, nearest));
  return start < firstDay(year, nearest + 1) * DAY_MS ? start - anchor : Number.POSITIVE_INFINITY;
}

/** The days from 1970 to the first day of a month. @param month - from 0, and may run into later years. */
function firstDay(year: number, month: number): number {
  // Years that begin in March end with their leap day, and their months have 30.6 days on average.
  const months = 12 * year + month - 2;
  const years = Math.floor(months / 12);
  const leapDays = Math.floor(years / 4) - Math.floor(years / 100) + Math.floor(years / 400);
  return 365 * years + leapDays + Math.round(30.6 * (months % 12)) - DAYS_BEFORE_1970;
}

/** The time from 1 January to the Monday of an ISO week. 4 January is always in week 1, and 1970 began on a Thursday. */
function findMondayOffset(year: number, week: number): number {
  const daysSinceMonday = (firstDay(year, 0) + 6) % 7;
  return (3 - daysSinceMonday + 7 * (week - 1)) * DAY_MS;
}
