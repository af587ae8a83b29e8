/**
 * Finds the hour, day or month of a timestamp in a time zone. Only the leader does this, when it proposes an entry, and it writes
 * the result into the entry, because nodes may have different time zone data.
 */

import { defined } from "../base/index.ts";
import type { Period, PeriodUnit } from "../counter/index.ts";

interface Unit {
  /**
   * An hour, day or month is named by this many leading characters of the ISO 8601 local time, such as 10 for
   * "2026-03-01".
   */
  readonly characters: number;
  /** An upper limit for the length of one such hour, day or month, in minutes. */
  readonly minutes: number;
}

const UNITS: Readonly<Record<PeriodUnit, Unit>> = {
  hour: { characters: 13, minutes: 60 },
  day: { characters: 10, minutes: 1_560 },
  month: { characters: 7, minutes: 46_080 },
};

const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;

const ZONE = /^[A-Za-z][A-Za-z0-9_+/-]{0,63}$/;
/** The valid zone names seen so far, in lower case. Only about 600 exist, so the set needs no limit. */
const known = new Set<string>();

/** Whether this is the name of a time zone, such as Europe/Berlin or UTC. */
export function isTimeZone(text: string): boolean {
  const zone = text.toLowerCase();
  if (known.has(zone)) return true;
  if (!ZONE.test(text)) return false;
  try {
    new Intl.DateTimeFormat("en", { timeZone: zone });
  } catch {
    return false;
  }
  known.add(zone);
  return true;
}

interface CachedPeriod extends Period {
  /** The cached hour, day or month is known to cover the time from this timestamp (ms since 1970) to `until`. */
  readonly from: number;
}

/** Caches the most recently computed hour, day or month. The key is a unit and a time zone, such as "day UTC". */
const latest = new Map<string, CachedPeriod>();

/** The type of {@link periodAt}. */
export type PeriodAt = (per: string, time: number) => Period;

/**
 * Returns the hour, day or month that contains `time`.
 * @param per - the unit and the time zone, separated by a space, such as "day UTC".
 * @param time - ms since 1970.
 * @throws {RangeError} if there is no such time zone.
 */
export function periodAt(per: string, time: number): Period {
  const last = latest.get(per);
  if (last !== undefined && last.from <= time && time < last.until) return last;
  const found = findPeriod(per, time);
  latest.set(per, found);
  return found;
}

function findPeriod(per: string, time: number): CachedPeriod {
  const [unit, timeZone] = per.split(" ");
  const { characters, minutes } = UNITS[unit as PeriodUnit];
  const offset = offsetFinder(defined(timeZone, "periods: `per` includes a time zone"));
  const local = (at: number): string => new Date(at + offset(at)).toISOString().slice(0, characters);
  const nameAt = (at: number): string => {
    const name = local(at);
    // When daylight saving time ends, one local hour occurs twice. The second occurrence gets the suffix "b".
    return unit === "hour" && local(at - HOUR_MS) === name ? `${name}b` : name;
  };
  // Round down to the minute. The minute lies entirely within one local hour, because time zones change their offset
  // only at whole minutes.
  const from = Math.floor(time / MINUTE_MS) * MINUTE_MS;
  const name = nameAt(from);
  let [inside, outside] = [0, minutes];
  while (outside - inside > 1) {
    const middle = (inside + outside) >> 1;
    if (nameAt(from + middle * MINUTE_MS) === name) inside = middle;
    else outside = middle;
  }
  return { name, from, until: from + outside * MINUTE_MS };
}

const OFFSET = /GMT(?:([+-])([0-9]{2}):([0-9]{2}))?/;

/** Returns a function that gives the time zone's offset from UTC at a timestamp, ms. */
function offsetFinder(timeZone: string): (at: number) => number {
  const format = new Intl.DateTimeFormat("en-US", { timeZone, timeZoneName: "longOffset" });
  return (at) => {
    const [, sign, hours, minutes] = OFFSET.exec(format.format(at)) ?? [];
    const ahead = Number(hours ?? 0) * HOUR_MS + Number(minutes ?? 0) * MINUTE_MS;
    return sign === "-" ? -ahead : ahead;
  };
}
