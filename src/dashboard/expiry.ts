/** The text of the fields in which a user enters a time, such as the expiry of a counter, a grant or a token. */

import { durationMs, isAmbiguousDuration } from "../base/index.ts";

export const EXPIRY_HINT = "A duration such as 90d, a date such as 2030-01-31 (00:00 UTC), or never.";

const EXPIRY_PROBLEM =
  "The expiry must be a duration such as 90d, a date such as 2030-01-31, a time such as 2030-01-31 08:00:00 UTC, or never.";
const ANCHOR_PROBLEM =
  "The anchor must be a date such as 2030-01-31, or a time such as 2030-01-31 08:00:00 UTC.";

const DATE = /^\d{4}-\d\d-\d\d$/;
export const TIMESTAMP: RegExp = /^\d{4}-\d\d-\d\dT\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d)$/;

/** Rewrites a time as the page shows it, "2026-12-24 08:15:00 UTC", in the form of the API. Any other text stays as it is. */
function normalizeTime(text: string): string {
  return text.replace(/^(\d{4}-\d\d-\d\d) (?=\d\d:)/, "$1T").replace(/(?<=T[\d:.]+) UTC$/i, "Z");
}

/** Like {@link normalizeTime}, and also rewrites a date or "Never". */
export function normalizeExpiry(text: string): string {
  if (text.toLowerCase() === "never") return "never";
  return DATE.test(text) ? `${text}T00:00Z` : normalizeTime(text);
}

/** Returns a message if the text starts with a date that does not exist. `Date` reads 30 February as 2 March. */
function findDateProblem(text: string): string | undefined {
  const [date, day] = /^\d{4}-\d\d-(\d\d)/.exec(text) ?? [];
  if (date === undefined || new Date(date).getUTCDate() === Number(day)) return undefined;
  return `The date ${date} does not exist.`;
}

/** Returns the time of a normalized expiry in Unix ms, or NaN. */
export function expiryMs(text: string, nowMs: number): number {
  return TIMESTAMP.test(text) ? Date.parse(text) : nowMs + durationMs(text);
}

/** Returns a message unless the normalized text is a duration or a timestamp. */
export function findExpiryProblem(text: string): string | undefined {
  if (isAmbiguousDuration(text)) return "Write m for minutes. For months, use days, such as 30d.";
  const isValid = !Number.isNaN(new Date(expiryMs(text, Date.now())).getTime());
  return findDateProblem(text) ?? (isValid ? undefined : EXPIRY_PROBLEM);
}

/**
 * Reads a field that is optional. Returns undefined for no expiry.
 * @throws {Error} with a message for the user.
 */
export function parseOptionalExpiry(text: string): string | undefined {
  const expires = normalizeExpiry(text);
  if (expires === "" || expires === "never") return undefined;
  const problem = findExpiryProblem(expires);
  if (problem !== undefined) throw new Error(problem);
  return expires;
}

/** A date stays a date, which begins in the time zone of the periods. @throws {Error} with a message for the user. */
export function parseAnchor(text: string): string {
  const anchor = normalizeTime(text);
  const isValid = DATE.test(anchor) || (TIMESTAMP.test(anchor) && !Number.isNaN(Date.parse(anchor)));
  const problem = findDateProblem(anchor) ?? (isValid ? undefined : ANCHOR_PROBLEM);
  if (problem !== undefined) throw new Error(problem);
  return anchor;
}
