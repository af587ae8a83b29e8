/** Compares the expiry of a repeated grant with the stored one. The state machine compares only the amounts. */

import type { GrantResult, PutGrant } from "../../../state-machine/index.ts";
import { ProblemError } from "../../http/problem.ts";
import { formatTimestamp } from "../../steps/response-bodies.ts";

/** Allows for the clock of a caller that computes "90 days from now", and for the time that its request takes. */
const LIFETIME_ERROR_MS = 60_000;

const NEW_ID = "For another expiry, void the grant, and use a new ID.";

/** Durations are not compared, because each repeat moves their end. */
function hasSameExpiry(
  { expiry, asOf }: PutGrant,
  { grant: { since, expiresAt }, time }: GrantResult,
): boolean {
  if (expiry === undefined || expiresAt === undefined) return expiry === expiresAt;
  if (!("at" in expiry) || expiry.at === expiresAt) return true;
  return asOf === undefined && Math.abs(expiry.at - time - (expiresAt - since)) <= LIFETIME_ERROR_MS;
}

/** @throws {ProblemError} GRANT_CONFLICT. */
export function refuseOtherExpiry(repeat: PutGrant, stored: GrantResult): void {
  if (hasSameExpiry(repeat, stored)) return;
  const { expiresAt } = stored.grant;
  const detail =
    expiresAt === undefined
      ? "This ID was granted without an expiry. To repeat the grant, omit expires."
      : `This ID was granted with another expiry: ${formatTimestamp(expiresAt)}. To repeat the grant, send that time as expires, or a duration such as 90d.`;
  throw new ProblemError("GRANT_CONFLICT", `${detail} ${NEW_ID}`);
}
