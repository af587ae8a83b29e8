/** Names the sets in which the `once` IDs of counters are stored. */

import type { ExpiryRow } from "../../types.ts";

/** Separates the counter's key from the generation number in a set's name. Keys cannot contain control characters. */
const SEPARATOR = "\u0001";
const REVISION_DIGITS = 16;

/**
 * An expiry time that is never reached. It marks the cleanup of a deleted counter's `once` IDs as finished (see
 * `Generation` in types.ts). While IDs remain, the cleanup's row has the current time instead, so that it is due but
 * sorts after rows that expired earlier.
 */
export const NOTHING_LEFT: number = Number.MAX_SAFE_INTEGER;

/**
 * The name of the set that holds a counter's IDs. This is normally the counter's key. If `row` has a `Generation` (see
 * types.ts), the generation's number is appended, so that later generations sort after earlier ones.
 */
export function idSetName(key: string, row: ExpiryRow | undefined): string {
  const since = row?.generation?.since;
  return since === undefined ? key : `${key}${SEPARATOR}${String(since).padStart(REVISION_DIGITS, "0")}`;
}

export function ownerOf(set: string): string {
  const separator = set.indexOf(SEPARATOR);
  return separator === -1 ? set : set.slice(0, separator);
}
