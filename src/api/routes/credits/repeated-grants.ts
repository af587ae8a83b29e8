/** Compares the expiry of a repeated grant with the stored one. The state machine compares only the amounts. */

import { type Grant, type GrantResult, isLive, type PutGrant } from "../../../state-machine/index.ts";
import { ProblemError } from "../../http/problem.ts";
import { formatTimestamp } from "../../steps/response-bodies.ts";

/** Allows for the clock of a caller that computes "90 days from now", and for the time that its request takes. */
const CLOCK_ERROR_MS = 60_000;

/** An `asOf` from a clock that was ahead is stored as the cluster time, so its repeat is a little later than `since`. */
function isStoredAsOf(asOf: number, { since, expiresAt = Infinity }: Grant): boolean {
  return since <= asOf && asOf <= since + CLOCK_ERROR_MS && asOf < expiresAt;
}

/** Durations are not compared, because each repeat moves their end. So does a timestamp that the caller computes from now. */
function hasSameExpiry({ expiry, asOf }: PutGrant, { grant, time }: GrantResult): boolean {
  const { since, expiresAt } = grant;
  if (expiry === undefined || expiresAt === undefined) return expiry === expiresAt;
  if (!("at" in expiry) || expiry.at === expiresAt) return true;
  const laterMs = expiry.at - expiresAt;
  const ageMs = time - since;
  if (asOf !== undefined)
    return isStoredAsOf(asOf, grant) && laterMs > 0 && laterMs <= ageMs + CLOCK_ERROR_MS;
  // After the expiry, the request may be a new purchase, which would get nothing.
  return isLive(grant, time) && Math.abs(laterMs - ageMs) <= CLOCK_ERROR_MS;
}

function explainConflict({ grant, time }: GrantResult): string {
  const newId = "For another expiry, void the grant, and use a new ID.";
  if (grant.expiresAt === undefined)
    return `This ID was granted without an expiry. To repeat the grant, omit expires. ${newId}`;
  const expiry = formatTimestamp(grant.expiresAt);
  const repeat = "To repeat the grant, send that time as expires, or a duration such as 90d.";
  return isLive(grant, time)
    ? `This ID was granted with another expiry: ${expiry}. ${repeat} ${newId}`
    : `The grant with this ID expired at ${expiry}. ${repeat} For a new purchase, use a new ID.`;
}

/** @throws {ProblemError} GRANT_CONFLICT. */
export function refuseOtherExpiry(repeat: PutGrant, stored: GrantResult): void {
  if (!hasSameExpiry(repeat, stored)) throw new ProblemError("GRANT_CONFLICT", explainConflict(stored));
}
