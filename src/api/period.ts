/** Handles the `per` and `zone` options, which select the counter of the current hour, day or month. */

import { keyInPeriod, keyProblem, PERIOD_BYTES_MAX, type PeriodUnit, perOf } from "../counter/index.ts";
import { isTimeZone } from "../service/index.ts";
import { ProblemError } from "./problem.ts";

export const ZONE_FORM = 'the name of a time zone, such as "Europe/Berlin" or "UTC"';

export function parseZone(text: string): string | undefined {
  return isTimeZone(text) ? text : undefined;
}

const LONGEST = { name: "0".repeat(PERIOD_BYTES_MAX - 1) };

/**
 * Returns the `per` field of a command or query. That field selects a separate counter for each hour, day or month.
 * @param key - the counter's key, before the name of the time period (such as `2026-12-24`) is appended.
 * @throws {ProblemError} INVALID_KEY if the key would be too long with that name appended.
 */
export function encodePeriod(
  key: string,
  { per, zone = "UTC" }: { readonly per: PeriodUnit; readonly zone?: string | undefined },
  particulars: { readonly position?: number } = {},
): string {
  const problem = keyProblem(keyInPeriod(key, LONGEST));
  if (problem !== undefined)
    throw new ProblemError("INVALID_KEY", `the key with its period ${problem}`, particulars);
  return perOf(per, zone);
}
