/** Reads the names that `calendar.ts` in src/node/service gives to periods. A name has its local start, but no time zone. */

import { DAY_MS } from "../../base/index.ts";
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
const LENGTHS_MS = { minute: 60_000, hour: 3_600_000, day: DAY_MS, week: 7 * DAY_MS } as const;

/** Whether a period of this unit can have the name. A period whose name was taken has a suffix that begins with `~`. */
export function isPeriodName(unit: PeriodUnit, name: string): boolean {
  const suffixAt = name.indexOf("~");
  return NAMES[unit].test(suffixAt < 0 ? name : name.slice(0, suffixAt));
}

/** The bounds that the period of this name has in UTC, ms since 1970. */
export function parseUtcPeriod(unit: PeriodUnit, name: string): Record<"from" | "until", number> | undefined {
  const groups = NAMES[unit].exec(name)?.groups;
  if (groups === undefined) return undefined;
  const field = (group: string, absent: number): number => Number(groups[group] ?? absent);
  const year = field("year", 0);
  const month = field("month", 1) - 1;
  const day = field("day", 1);
  const timeMs = ((field("hour", 0) * 60 + field("minute", 0)) * 60 + field("second", 0)) * 1_000;
  // An anchor beyond the end of a month starts the period on its last day.
  const startAfter = (months: number): number =>
    Math.min(firstDay(year, month + months) + day - 1, firstDay(year, month + months + 1) - 1) * DAY_MS +
    timeMs;
  if (unit === "month" || unit === "year")
    return { from: startAfter(0), until: startAfter(unit === "month" ? 1 : 12) };
  const from = startAfter(0) + (unit === "week" ? findMondayOffset(year, field("week", 1)) : 0);
  return { from, until: from + LENGTHS_MS[unit] };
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
