/** Names the counters of an hour, a day or a month. `time-zones.ts` in src/service finds the period of a timestamp. */

import type { Period } from "./types.ts";

export type PeriodUnit = "hour" | "day" | "month";
export const PERIOD_UNITS: readonly PeriodUnit[] = ["hour", "day", "month"];

/** The length of the longest suffix that names an hour, day or month in a key, such as ":2026-10-25T02b". */
export const PERIOD_BYTES_MAX = 15;

/**
 * The value of `Add.per` for a unit and a time zone, such as "day europe/berlin". A node keeps a cache entry for each
 * distinct value, so the zone is lowercased to make all its spellings share one entry.
 */
export function perOf(unit: PeriodUnit, zone: string): string {
  return `${unit} ${zone.toLowerCase()}`;
}

/** The key of the counter for one hour, day or month, such as "visits:2026-12-24". */
export function keyInPeriod(key: string, { name }: Pick<Period, "name">): string {
  return `${key}:${name}`;
}
