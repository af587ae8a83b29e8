/** Parses timestamps as databases and spreadsheets write them, and expiries, which may also be durations or plain numbers. */

import {
  DAY_MS,
  DURATION_MS_MAX,
  durationMs,
  isAmbiguousDuration,
  TIMESTAMP_MS_MAX,
} from "../../../base/index.ts";
import { findZone } from "../../../node/service/index.ts";
import { words } from "../file/columns.ts";
import { quote } from "../report/findings.ts";

export interface ExpiryOptions {
  /** The time zone of timestamps that have none. */
  readonly zone?: string | undefined;
  /** The meaning of a plain number in the expiry column. */
  readonly expiresFormat?: "ttl" | "ttl-ms" | "unix" | "unix-ms" | undefined;
  readonly dateOrder?: DateOrder | undefined;
}

export type ParsedExpiry =
  | { readonly kind: "never" }
  /** `text` is a duration that the API accepts. */
  | { readonly kind: "duration"; readonly text: string }
  /** `isClockChange` is true for a local time that the zone skips or repeats. */
  | { readonly kind: "timestamp"; readonly at: number; readonly isClockChange?: boolean }
  | { readonly kind: "invalid"; readonly why: string; readonly advice: string };

/** Longer texts are rejected without being parsed. */
const EXPIRY_CHARACTERS_MAX = 64;

const NEVER = /^(?:null|\\N|none|never|infinity)$/i;
const NUMBER = /^-?[0-9]+(?:\.[0-9]+)?$/;
/** Releases up to 0.3.0 export a year after 9999 as `+012345`. PostgreSQL writes it as `12345`. */
const YEAR_FIRST = /^(?<year>\+?[0-9]{5,6}|[0-9]{4})([-/])(?<month>[0-9]{1,2})\2(?<day>[0-9]{1,2})(?![0-9])/;
/** A date with points and a four-digit year always starts with the day. */
const DAY_FIRST = /^(?<day>[0-9]{1,2})\.(?<month>[0-9]{1,2})\.(?<year>[0-9]{4}),?/;
const MONTHS = "january february march april may june july august september october november december";
/** Matches `3rd Feb 2031`, `03-Feb-2031`, `2031-Feb-03` and `Monday, Feb 3, 2031`. */
const NAMED_DATE =
  /^(?:(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*\.?,? )?(?:(\d+)(?:st|nd|rd|th)?[-/. ]*([a-z]{3,})[-/., ]*|([a-z]{3,})[-/. ]*(\d+)(?:st|nd|rd|th)?[-/, ]+)(\d+)(?:,| at)?/i;
/** Spreadsheets count days since 1900. These numbers are the years 1982 to 2119. */
const SERIAL = /^[3-7][0-9]{4}(?:[.,][0-9]+)?$/;
const TIME =
  /^(?:[T ]([0-9]{1,2}):([0-9]{2})(?::([0-9]{2})(?:[.,]([0-9]{1,9}))?)?(?: ?(Z|UTC|GMT)| ?(?:UTC|GMT)?([+-])([0-9]{2})(?::?([0-9]{2}))?(?: [A-Z]{3,5})?)?)?$/i;

const UNKNOWN = invalid(
  "is not a timestamp or a duration",
  "write expiries like 2030-01-31T12:00:00Z or 90s, or use --no-expiry to ignore them",
);
const OUT_OF_RANGE = invalid("is too far in the future", "leave the cell empty if the counter never expires");
const DAY_OR_MONTH = invalid(
  "needs the order of its day and month",
  "save the dates in the form 2030-01-31, or use --date-order dmy or --date-order mdy",
);
const NO_ZONE = invalid("has no time zone", "--zone with the file's time zone, such as UTC or Europe/Berlin");
const SHORT_YEAR = invalid("has an ambiguous year", "write the year with four digits");
const SERIAL_DATE = invalid("looks like a spreadsheet's serial date", "format the column as dates");
const WHICH_NUMBER = "--expires-format with ttl (seconds), ttl-ms, unix (seconds since 1970) or unix-ms";

function invalid(why: string, advice: string): Extract<ParsedExpiry, { kind: "invalid" }> {
  return { kind: "invalid", why, advice };
}

/** @param column - the name of the column, which may show what a plain number means. */
export function parseExpiry(cell: string, column: string, options: ExpiryOptions): ParsedExpiry {
  const text = options.dateOrder === undefined ? cell.trim() : normalizeTime(cell.trim(), options.dateOrder);
  if (text.length > EXPIRY_CHARACTERS_MAX) return UNKNOWN;
  if (text === "" || NEVER.test(text)) return { kind: "never" };
  if (NUMBER.test(text)) return parseNumber(Number(text), column, options);
  const date = YEAR_FIRST.exec(text) ?? DAY_FIRST.exec(text);
  if (date !== null) return parseTimestamp(date, text.slice(date[0].length), options);
  if (SHORT_DATE.test(text)) return DAY_OR_MONTH;
  if (isAmbiguousDuration(text))
    return invalid("could mean minutes or months", 'write "1m" for a minute, or "30d" for about a month');
  const ms = durationMs(text);
  if (ms > DURATION_MS_MAX) return OUT_OF_RANGE;
  return ms >= 1 ? { kind: "duration", text } : parseNamedDate(text.replace(/\s+/g, " "), options);
}

function parseNamedDate(text: string, options: ExpiryOptions): ParsedExpiry {
  const [date, start, middle, name = middle, first = start ?? "", last = ""] = NAMED_DATE.exec(text) ?? [];
  const isYearFirst = start?.length === 4;
  const day = isYearFirst ? last : first;
  const year = isYearFirst ? first : last;
  const month = MONTHS.split(" ").findIndex((full) => name && full.startsWith(name.toLowerCase())) + 1;
  if (month === 0 || day.length > 2) return SERIAL.test(text) ? SERIAL_DATE : UNKNOWN;
  if (year.length !== 4) return SHORT_YEAR;
  const time = normalizeTime(text.slice(date?.length), undefined);
  return parseExpiry(`${year}-${month}-${day}${time}`, "", options);
}

/** The API takes the times of events and anchors until this one. */
const TIME_MS_MAX = Date.UTC(9999, 0) - 1;

export type DateOrder = "dmy" | "mdy";
/** Matches a date that needs a {@link DateOrder}, such as `03/02/2026`, `03-02-26` or `03.02.26`, but not `03.02.2026`. */
export const SHORT_DATE =
  /^([0-9]{1,2})[-/.]([0-9]{1,2})(?:[-/]|\.(?![0-9]{4}))([0-9]{4}|[0-9]{2})(?![0-9]),?/;

/** Puts the year of a short date first, and converts AM and PM to 24 hours. */
function normalizeTime(text: string, order: DateOrder | undefined): string {
  return text
    .replace(SHORT_DATE, (date, first: string, second: string, year: string) =>
      order === undefined
        ? date
        : [year.padStart(4, "20"), ...(order === "dmy" ? [second, first] : [first, second])].join("-"),
    )
    .replace(
      / (0?[1-9]|1[0-2])(:[0-9:.]+)\s?([ap])m\b/i,
      (_, hours: string, rest: string, half: string) =>
        ` ${(Number(hours) % 12) + (/p/i.test(half) ? 12 : 0)}${rest}`,
    );
}

type ParsedTime =
  { readonly at: number; readonly local?: number } | { readonly why: string; readonly advice: string };

/** Dates without a time repeat in most rows of a file. A full cache is emptied. */
const DATES_CACHED_MAX = 10_000;
const parsedDates = new Map<string, ParsedTime>();

/** Parses the time of an event or an anchor. If the text has no zone, `local` is the result as if the zone were UTC. */
export function parseTime(
  cell: string | undefined,
  zone: string | undefined,
  order: DateOrder | undefined,
): ParsedTime {
  if (cell === undefined || cell.includes(":") || NUMBER.test(cell)) return parseUncached(cell, zone, order);
  if (parsedDates.size === DATES_CACHED_MAX) parsedDates.clear();
  return parsedDates.getOrInsertComputed(`${zone} ${order} ${cell}`, () => parseUncached(cell, zone, order));
}

function parseUncached(
  cell: string | undefined,
  zone: string | undefined,
  order: DateOrder | undefined,
): ParsedTime {
  const advice = "write times like 2026-01-31T12:00:00Z, or as Unix times";
  if (cell === undefined) return { why: "the time is missing", advice };
  // Microseconds and nanoseconds are cut to milliseconds.
  const cut = cell.replace(/^([0-9]{13})(?:[0-9]{3}){1,2}$|^([0-9]{10}\.[0-9]{3})[0-9]+$/, "$1$2");
  const text = normalizeTime(cut, order);
  const written = parseExpiry(text, "", {});
  const isLocal = "why" in written && written.why === NO_ZONE.why;
  const time = isLocal ? parseExpiry(text, "", { zone }) : SERIAL.test(text) ? SERIAL_DATE : written;
  if ("why" in time && (isLocal || [DAY_OR_MONTH, SHORT_YEAR, SERIAL_DATE].includes(time)))
    return { why: `${quote(cell)} ${time.why}`, advice: time.advice };
  if (time.kind !== "timestamp" || time.at <= 0 || time.at > TIME_MS_MAX)
    return { why: `${quote(cell)} is not a valid date or timestamp`, advice };
  const local = isLocal ? parseExpiry(text, "", { zone: "UTC" }) : undefined;
  return local?.kind === "timestamp" ? { at: time.at, local: local.at } : time;
}

function parseTimestamp(date: RegExpExecArray, rest: string, { zone }: ExpiryOptions): ParsedExpiry {
  const time = TIME.exec(rest);
  if (time === null) return UNKNOWN;
  const [year = 0, month = 0, day = 0] = ["year", "month", "day"].map((name) => Number(date.groups?.[name]));
  const [
    ,
    hours = "0",
    minutes = "0",
    seconds = "0",
    fraction = "",
    utc,
    sign,
    aheadHours,
    aheadMinutes = "0",
  ] = time;
  const midnight = new Date(new Date(0).setUTCFullYear(year, month - 1, day));
  const clockMs = ((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * 1_000;
  const isDate = midnight.getUTCMonth() === month - 1 && midnight.getUTCDate() === day;
  const isTime = clockMs <= DAY_MS && [minutes, seconds, aheadMinutes].every((part) => Number(part) < 60);
  if (!isDate || !isTime || Number(aheadHours) > 23)
    return invalid("is not a valid date and time", "fix the expiry");
  const local = midnight.getTime() + clockMs + Number(fraction.slice(0, 3).padEnd(3, "0"));
  if (utc !== undefined) return timestamp(local);
  if (sign !== undefined)
    return timestamp(
      local - (sign === "-" ? -60_000 : 60_000) * (Number(aheadHours) * 60 + Number(aheadMinutes)),
    );
  if (zone === undefined) return NO_ZONE;
  // `findZone` computes with `Date`, whose range ends in the year 275760.
  if (local > TIMESTAMP_MS_MAX + DAY_MS) return timestamp(local);
  const clocks = findZone(zone);
  const at = clocks.firstReached(local);
  const later = local - clocks.offset(local + DAY_MS);
  const isClockChange = clocks.localTime(at) !== local || (later !== at && clocks.localTime(later) === local);
  return isClockChange && at <= TIMESTAMP_MS_MAX ? { kind: "timestamp", at, isClockChange } : timestamp(at);
}

function timestamp(at: number): ParsedExpiry {
  return { kind: "timestamp", at: Math.min(at, TIMESTAMP_MS_MAX) };
}

/** Unix time has had ten digits since 2001. As a TTL, this many seconds would be more than 31 years. */
const TEN_DIGITS = 1e9;

function parseNumber(number: number, column: string, { expiresFormat }: ExpiryOptions): ParsedExpiry {
  // Redis reports -1 for a key without a TTL, and -2 for a key that has expired.
  if (number === -1) return { kind: "never" };
  if (number === -2) return timestamp(0);
  if (number < 0) return UNKNOWN;
  if (number === 0)
    return invalid(
      "could mean that the counter has expired or never expires",
      "leave the cell empty for no expiry",
    );
  if (expiresFormat === "unix" || expiresFormat === "unix-ms") {
    const at = Math.round(number * (expiresFormat === "unix" ? 1_000 : 1));
    // A number beyond the year 9999 is most likely in a smaller unit.
    return at > TIMESTAMP_MS_MAX ? OUT_OF_RANGE : timestamp(at);
  }
  if (expiresFormat !== undefined) return duration(number * (expiresFormat === "ttl" ? 1_000 : 1));
  const unitMs = ttlUnitMs(column);
  if (unitMs !== undefined && number * unitMs < TEN_DIGITS * 1_000) return duration(number * unitMs);
  if (unitMs === undefined && number >= TEN_DIGITS && number < TEN_DIGITS * 10)
    return timestamp(Math.round(number * 1_000));
  if (unitMs === undefined && number >= TEN_DIGITS * 1_000 && number < TEN_DIGITS * 10_000)
    return timestamp(Math.round(number));
  if (unitMs === undefined && SERIAL.test(String(number)))
    return invalid(SERIAL_DATE.why, `--expires-format ttl for seconds, or else ${SERIAL_DATE.advice}`);
  return invalid("could be a TTL or a Unix time", WHICH_NUMBER);
}

function duration(exactMs: number): ParsedExpiry {
  const ms = Math.max(1, Math.round(exactMs));
  if (ms > DURATION_MS_MAX) return OUT_OF_RANGE;
  // The API accepts at most nine digits before a unit.
  const text = ms < TEN_DIGITS * 1_000 ? `${ms / 1_000}s` : `${Math.floor(ms / DAY_MS)}d${ms % DAY_MS}ms`;
  return { kind: "duration", text };
}

/** The unit of a column whose name shows that it has TTLs, such as `ttl` or `expires_in_days`. */
function ttlUnitMs(column: string): number | undefined {
  const name = words(column);
  if (!/(?:^| )(?:p?ttl|time to live|expires? in)(?: |$)/.test(name)) return undefined;
  if (/pttl|millis/.test(name)) return 1;
  const unitMs = durationMs(`1${name.split(" ").at(-1)}`);
  if (!Number.isNaN(unitMs)) return unitMs;
  return /(?:ttl|live|in)$/.test(name) ? 1_000 : undefined;
}
