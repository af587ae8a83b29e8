/** Names the counters of an hour, a day or a month. `time-zones.ts` in src/service finds the period of a timestamp. */

import type { Period } from "./types.ts";

export type PeriodUnit = "hour" | "day" | "month";
export const PERIOD_UNITS: readonly PeriodUnit[] = ["hour", "day", "month"];

/** The length of the longest period name, such as "2026-10-25T02b", plus the colon before it. */
export const PERIOD_BYTES_MAX = 15;

/**
 * The value of `Add.per` for a unit and a time zone, such as "day europe/berlin". The zone is lowercased, because a
 * node caches a period for each distinct value.
 */
export function perOf(unit: PeriodUnit, zone: string): string {
  return `${unit} ${zone.toLowerCase()}`;
}

/** The key of a period's counter, such as "visits:2026-12-24". */
export function keyInPeriod(key: string, { name }: Pick<Period, "name">): string {
  return `${key}:${name}`;
}
