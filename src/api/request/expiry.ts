import { DURATION_MS_MAX, durationMs, isAmbiguousDuration, memoize } from "../../base/index.ts";
import type { Expiry } from "../../state-machine/index.ts";

export const EXPIRY_FORM =
  'a duration such as "90s" or "1h30m", at most 100 years, or a timestamp such as "2030-01-31T00:00:00Z"';

/** Completes "must be" in the error message for an ambiguous duration. */
export const UNAMBIGUOUS_FORM =
  'written without "M", which is ambiguous: use "1m" or "1min" for minutes, and "30d" or "4w" for about a month ' +
  '(a counter for each calendar month is "per":"month")';

export const parseDuration: (text: string) => number | undefined = memoize((text: string) => {
  const ms = durationMs(text);
  return ms >= 1 && ms <= DURATION_MS_MAX && !isAmbiguousDuration(text) ? ms : undefined;
});

/** Parses a duration such as `12h`, or a timestamp. Returns undefined if the text is neither, or is ambiguous. */
export function parseExpiry(text: string): Expiry | undefined {
  const afterMs = parseDuration(text);
  if (afterMs !== undefined) return { afterMs };
  const at = parseTimestamp(text);
  return Number.isNaN(at) ? undefined : { at };
}

/** A timestamp with more characters than this is rejected without being parsed. */
const TIMESTAMP_CHARACTERS_MAX = 100;
/** A date and a time as in RFC 3339, section 5.6, and the text that follows them. Java omits seconds that are 0. */
const TIMESTAMP = /^((\d{4})-(\d\d)-(\d\d))[T ](\d\d:\d\d(?::\d\d(?:\.\d{1,9})?)?)(.*)$/;
/** PostgreSQL omits minutes that are 0, and `%z` omits the colon. Python and PostgreSQL print an offset's seconds, if any. */
const OFFSET = /^(?:Z|([+-])([01]\d|2[0-3])(?::?([0-5]\d)(?::([0-5]\d))?)?)$/;
/** Go's `Time.String` adds the zone's name, and the reading of the monotonic clock. */
const GO_OFFSET = /^ ([+-])([01]\d|2[0-3])([0-5]\d)(?: [\w+:/-]+)?(?: M=[+-]\d+\.\d+)?$/;

/** Returns Unix ms, or NaN if the text is not a timestamp with an offset or is before 1970. */
export function parseTimestamp(text: string): number {
  const upper = text.length > TIMESTAMP_CHARACTERS_MAX ? "" : text.toUpperCase();
  const [, date, year, month, day, time, zone = ""] = TIMESTAMP.exec(upper) ?? [];
  const offset = OFFSET.exec(zone) ?? GO_OFFSET.exec(zone);
  // Date.parse would accept 30 February as 2 March, so the day is checked separately.
  const isDay = new Date(Date.UTC(Number(year), Number(month) - 1, Number(day))).getUTCDate() === Number(day);
  if (offset === null || !isDay) return Number.NaN;
  const [, sign, hours = 0, minutes = 0, seconds = 0] = offset;
  const offsetMs = ((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * 1_000;
  const ms = Date.parse(`${date}T${time}Z`) + (sign === "-" ? offsetMs : -offsetMs);
  return ms >= 0 ? ms : Number.NaN;
}

/** A Unix time from 2001 to 2286, in s, ms, µs or ns. */
const UNIX_TIME = /^[1-9]\d{9}(?:\d{3}){0,3}(?:\.\d+)?$/;

/** Returns a sentence to append to the error message for an invalid timestamp, or "". */
export function timestampHint(text: string): string {
  if (UNIX_TIME.test(text)) {
    const ms = Number(text.replace(".", "").padEnd(13, "0").slice(0, 13));
    return `. Instead of this Unix time, send "${new Date(ms).toISOString()}"`;
  }
  const zone = TIMESTAMP.exec(text)?.[6];
  if (zone === "") return '. Add the UTC offset, or "Z" for UTC';
  return /^ {1,2}\d/.test(zone ?? "") ? ". A plus sign is written %2B" : "";
}
