/**
 * An increment with another `per` or `anchor` than its subject's creates a counter that is on no invoice. The invoice run in
 * which that counter's own period would close names it.
 *
 * That period follows from the name alone, in UTC. A name has no time zone, and the subject's zone can change between two
 * runs, so that both would name the counter, or neither.
 */

import {
  type NameRange,
  PERIOD_UNITS,
  type PeriodUnit,
  parseUtcPeriod,
  perOf,
  takesAnchor,
} from "../../../state-machine/index.ts";
import { periodAt } from "../calendar.ts";

/** Returns ms since 1970, or undefined if no increment with `per` can have created the name. */
export function findOwnEnd(name: string): number | undefined {
  return PERIOD_UNITS.values()
    .map((unit) => parseUtcPeriod(unit, name))
    .find((bounds) => bounds !== undefined)?.until;
}

/**
 * Ranges that contain the name of every period that ends from `first` to `last`, whatever its unit and its anchor. One range
 * from the previous year's name on would make a scan read all of a subject's counters since then.
 */
export function listOwnRanges([first, last]: readonly [number, number]): NameRange[] {
  const find = (unit: PeriodUnit, time: number) => periodAt(perOf(unit, "UTC"), time);
  // A period that is named after the previous date can end at `first` or later only if it has an anchor.
  const findLow = (unit: PeriodUnit): string =>
    find(unit, find(unit, first - 1).from - 1).name + (takesAnchor(unit) ? "@" : "\u007f");
  return [
    // "2030" sorts before "2030-01", and that before "2030-01-15", so the range of hours has all later years, months and days.
    ...(["year", "month", "day"] as const).map((unit) => ({
      low: findLow(unit),
      high: `${find(unit, first - 1).name}!`,
    })),
    ...(["hour", "week"] as const).map((unit) => ({
      low: findLow(unit),
      high: `${find(unit, last).name}\u007f`,
    })),
  ];
}
