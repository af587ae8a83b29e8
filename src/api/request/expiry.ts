import { DURATION_MS_MAX, durationMs, isAmbiguousDuration } from "../../base/index.ts";
import type { Expiry } from "../../counter/index.ts";

export const EXPIRY_FORM =
  'a duration such as "90s" or "1h30m", at most 100 years, or a timestamp such as "2030-01-31T00:00:00Z"';

/** Completes "must be" in the error message for an ambiguous duration. */
export const UNAMBIGUOUS_FORM =
  'written without "M", which is ambiguous: use "1m" or "1min" for minutes, and "30d" or "4w" for about a month ' +
  '(a counter for each calendar month is "per":"month")';

export function parseDuration(text: string): number | undefined {
  const ms = durationMs(text);
  return ms >= 1 && ms <= DURATION_MS_MAX && !isAmbiguousDuration(text) ? ms : undefined;
}

/** Parses a duration such as `12h`, or a timestamp. Returns undefined if the text is neither, or is ambiguous. */
export function parseExpiry(text: string): Expiry | undefined {
  const afterMs = parseDuration(text);
  if (afterMs !== undefined) return { afterMs };
  const at = parseTimestamp(text);
  return Number.isNaN(at) ? undefined : { at };
}

/** A timestamp with more characters than this is rejected without being parsed. */
const TIMESTAMP_CHARACTERS_MAX = 64;
/** A timestamp as in RFC 3339, section 5.6. The time zone is required. */
const TIMESTAMP =
  /^([0-9]{4})-([0-9]{2})-([0-9]{2})[T ][0-9]{2}:[0-9]{2}:[0-9]{2}(?:\.[0-9]{1,9})?(?:Z|[+-][0-9]{2}:[0-9]{2})$/;

/** Returns Unix ms, or NaN if the text is not a timestamp or is before 1970. */
export function parseTimestamp(text: string): number {
  const upper = text.length > TIMESTAMP_CHARACTERS_MAX ? "" : text.toUpperCase();
  const [, year, month, day] = TIMESTAMP.exec(upper) ?? [];
  // Date.parse would accept 30 February as 2 March, so the day is checked separately.
  const isDay = new Date(Date.UTC(Number(year), Number(month) - 1, Number(day))).getUTCDate() === Number(day);
  const ms = isDay ? Date.parse(upper.replace(" ", "T")) : Number.NaN;
  return ms >= 0 ? ms : Number.NaN;
}
