import type { HttpResponse } from "../connection/attempt.ts";
import { formatCount } from "../encoding/checks.ts";
import { BODY, withAge } from "../encoding/decode.ts";
import { object } from "../encoding/readers.ts";
import { CHECKED_LATER, type Fields, type FieldType, STRING } from "../encoding/shape.ts";
import * as wire from "../encoding/wire.ts";
import { Refused } from "../errors.ts";
import type { Age, ReadOptions } from "../types.ts";
import type { PeriodOptions, PeriodUnit } from "./period.ts";

/** A range of at most 1,500 periods. */
export interface PeriodRange extends Omit<PeriodOptions, "at"> {
  /** The unit that the increments used. Their `zone` and `anchor` must be given too. */
  readonly per: PeriodUnit;
  /** The start of the range: a timestamp, or a date in `zone` such as "2026-12-01", "2026-12" or "2026". */
  readonly from?: string | Date;
  /** The end of the range; now by default. A timestamp is exclusive, and a date is inclusive. */
  readonly to?: string | Date;
  /** Instead of `from`: the number of periods, counted back from the end of the range; 30 by default. */
  readonly last?: number;
}

export interface HistoryOptions extends PeriodRange, ReadOptions {}

export interface TopOptions extends HistoryOptions {
  /** Ranks only keys that start with this prefix. */
  readonly prefix?: string;
  /** The maximum number of keys, from 1 to 1,000; 10 by default. */
  readonly limit?: number;
}

export type PeriodValue = wire.PeriodValue;
export type KeyTotal = wire.KeyTotal;

/** A counter's periods, oldest first, from a consistent snapshot. */
export interface History extends Omit<wire.History, "ageMs">, Age {}

/** The keys with the highest totals, highest first, from a consistent snapshot. */
export interface Top extends Omit<wire.Top, "ageMs">, Age {}

const TIME: FieldType = {
  expected: "a timestamp, a date or a Date",
  accepts: (value) => typeof value === "string" || value instanceof Date,
};

export const RANGE: Fields<PeriodRange> = {
  per: STRING,
  zone: STRING,
  anchor: TIME,
  from: TIME,
  to: TIME,
  last: CHECKED_LATER,
};

/** @throws {Refused} INVALID_QUERY. */
export function rangeParameters(range: PeriodRange): Readonly<Record<string, string | undefined>> {
  const time = (name: "anchor" | "from" | "to"): string | undefined => {
    const given = range[name];
    if (!(given instanceof Date)) return given;
    if (Number.isNaN(given.getTime())) throw new Refused("INVALID_QUERY", `${name} is an invalid Date`, []);
    return given.toISOString();
  };
  const { per, zone, last } = range;
  return {
    per,
    zone,
    anchor: time("anchor"),
    from: time("from"),
    to: time("to"),
    last: formatCount("last", last),
  };
}

const readHistory = object(wire.History);

export function decodeHistory(response: HttpResponse): History {
  return withAge(readHistory(response.json, BODY), response);
}

const readTop = object(wire.Top);

export function decodeTop(response: HttpResponse): Top {
  return withAge(readTop(response.json, BODY), response);
}
