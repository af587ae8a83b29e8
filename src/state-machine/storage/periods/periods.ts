/** Names the counters of calendar periods. `calendar.ts` in src/node/service finds the period of a timestamp. */

import { DAY_MS } from "../../../base/index.ts";
import type { Period } from "../../types.ts";

export type PeriodUnit = "minute" | "hour" | "day" | "week" | "month" | "year";
export const PERIOD_UNITS: readonly PeriodUnit[] = ["minute", "hour", "day", "week", "month", "year"];

const HOUR_MS = 3_600_000;

/** No period is longer than this, even if the offset of its time zone changes. */
export const LONGEST_PERIOD_MS: Readonly<Record<PeriodUnit, number>> = {
  minute: 60_000,
  hour: HOUR_MS,
  day: 2 * DAY_MS,
  week: 8 * DAY_MS,
  month: 32 * DAY_MS,
  year: 367 * DAY_MS,
};

/** Whether periods of this unit can start at an anchor. */
export function takesAnchor(unit: PeriodUnit | undefined): boolean {
  return unit === "week" || unit === "month" || unit === "year";
}

/**
 * The value of `per` in a command or query, such as "day europe/berlin". The zone is lowercased, so that a retry is
 * recognised whatever its spelling.
 * @param anchor - for billing periods: the day and local time at which they start, such as "31T093000".
 */
export function perOf(unit: PeriodUnit, zone: string, anchor?: string): string {
  const per = `${unit} ${zone.toLowerCase()}`;
  return anchor === undefined ? per : `${per} ${anchor}`;
}

/** How many bytes a key must leave free for the suffix that names a period of `per`. */
export function periodBytes(per: string): number {
  if (per.startsWith("minute ")) return ":2026-10-25T02b30".length;
  const hasAnchor = per.indexOf(" ") !== per.lastIndexOf(" ");
  return hasAnchor ? ":2026-02@31T093000".length : ":2026-10-25T02b".length;
}

/** The key of the counter for one period, such as "visits:2026-12-24". */
export function keyInPeriod(key: string, { name }: Pick<Period, "name">): string {
  return `${key}:${name}`;
}
