/** How requests say when a counter ends. */

import { durationMs } from "../base/index.ts";
import type { Expiry } from "../counter/index.ts";

/** A hundred years, ms. */
const DURATION_MS_MAX = 3_155_760_000_000;

export const EXPIRY_FORM =
  'a duration such as "90s" or "1h30m", at most 100 years, or a moment such as "2030-01-31T00:00:00Z"';

/** `1m`, `12h` or a moment; undefined if it is neither. */
export function parseExpiry(text: string): Expiry | undefined {
  const afterMs = durationMs(text);
  if (afterMs >= 1 && afterMs <= DURATION_MS_MAX) return { afterMs };
  const at = parseTimestamp(text);
  return Number.isNaN(at) ? undefined : { at };
}

/** Longer texts are none. */
const TIMESTAMP_CHARACTERS_MAX = 64;
/** RFC 3339, section 5.6: the time zone is part of it. */
const TIMESTAMP =
  /^([0-9]{4})-([0-9]{2})-([0-9]{2})[T ][0-9]{2}:[0-9]{2}:[0-9]{2}(?:\.[0-9]{1,9})?(?:Z|[+-][0-9]{2}:[0-9]{2})$/;

/** In ms since 1970; NaN if it is no moment, or an earlier one. */
export function parseTimestamp(text: string): number {
  const upper = text.length > TIMESTAMP_CHARACTERS_MAX ? "" : text.toUpperCase();
  const [, year, month, day] = TIMESTAMP.exec(upper) ?? [];
  // Date.parse takes 30 February for 2 March.
  const isDay = new Date(Date.UTC(Number(year), Number(month) - 1, Number(day))).getUTCDate() === Number(day);
  const ms = isDay ? Date.parse(upper.replace(" ", "T")) : Number.NaN;
  return ms >= 0 ? ms : Number.NaN;
}
