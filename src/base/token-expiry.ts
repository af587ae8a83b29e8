/** Decides which expiries of API tokens the metrics and the doctor report. */

import { DAY_MS } from "./duration.ts";

/** A token with a shorter lifetime is meant to expire. */
const LIFETIME_MS_MIN = 30 * DAY_MS;
/** The alert must not resolve just as requests begin to fail, but an abandoned token must not hide later expiries forever. */
const EXPIRED_MS_MAX = 7 * DAY_MS;

/** All arguments are in Unix ms. */
export function isTokenExpiryReported(createdMs: number, expiresMs: number, nowMs: number): boolean {
  return expiresMs - createdMs >= LIFETIME_MS_MIN && nowMs - expiresMs < EXPIRED_MS_MAX;
}
