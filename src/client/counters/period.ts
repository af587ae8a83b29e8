/** The options that select the counter of one period. Writes and reads share them. */

import { formatTime } from "../encoding/checks.ts";
import { EXPIRY, type FieldType, STRING } from "../encoding/shape.ts";

export type PeriodUnit = "minute" | "hour" | "day" | "week" | "month" | "year";

export interface PeriodOptions {
  /**
   * Uses a separate counter for each period, such as `visits:2026-12-24`. The result has that counter's key. A TTL in
   * `expires` then starts at the end of the period. Weeks start on Monday.
   */
  readonly per?: PeriodUnit;
  /** The time zone for `per`, such as `Europe/Berlin`. The default is `UTC`. */
  readonly zone?: string;
  /**
   * With `per` week, month or year: the start of a subscription, as a `Date`, a timestamp with a time zone, or a date such
   * as `2026-01-31`. Periods then start on its day and time in `zone`, or on the last day of a month that is too short.
   */
  readonly anchor?: string | Date;
  /**
   * Uses the period that contains this time instead of the current period. With `event`, this is the event's timestamp,
   * and needs no `per`. To settle a reservation, pass the `at` of its result.
   */
  readonly at?: string | Date | undefined;
}

const TIMESTAMP: FieldType & { readonly encode: typeof formatTime } = {
  expected: 'a timestamp such as "2026-01-31T09:30:00Z" or a Date',
  accepts: EXPIRY.accepts,
  encode: formatTime,
};

/** The types of the options, for the tables of the methods that accept them. */
export const PERIOD: Readonly<Record<"per" | "zone", FieldType> & Record<"anchor" | "at", typeof TIMESTAMP>> =
  {
    per: STRING,
    zone: STRING,
    anchor: TIMESTAMP,
    at: TIMESTAMP,
  };

/** Returns the options as fields of a request body, or as query parameters. @throws {Refused} INVALID_BODY. */
export function periodFields(
  options: PeriodOptions,
): Readonly<Record<keyof PeriodOptions, string | undefined>> {
  const { per, zone, anchor, at } = options;
  return { per, zone, anchor: formatTime(anchor, "anchor"), at: formatTime(at, "at") };
}
