/** The credit that the holds of a subject's other periods will need. Without claims, each period could reserve the same credit. */

import { greater, lesser } from "../../../base/index.ts";
import type { LimitHistory } from "../../storage/period-rows/limit-history.ts";
import { closingTime } from "../../storage/rules/closing.ts";
import type { PolicySubject } from "../../storage/rules/types.ts";
import type { Balance } from "./balance.ts";
import { readBalance } from "./read-balance.ts";
import { periodKey } from "./subject-periods.ts";
import type { Claim } from "./types.ts";
import type { LimitView } from "./view.ts";

/** An account remembers the holds of this many periods. It must be the same on all nodes. */
const CLAIMS_MAX = 64;

function heldBeyond(view: LimitView, owner: PolicySubject, { name, room }: Claim): bigint {
  return greater(0n, (view.counter(periodKey(owner, name))?.held ?? 0n) - room);
}

/** @param paidFrom - skips the fragments of this paid period, whose holds the caller counts in full. */
export function claimedCredit(
  view: LimitView,
  history: LimitHistory,
  claim: Claim,
  paidFrom: number | undefined,
): bigint {
  const { owner } = history;
  const claimed = heldBeyond(view, owner, claim);
  if (claimed === 0n || !view.behavior.refreshesClaims) return claimed;
  // The period may have closed, or have got a higher allowance, since the claim was made.
  const period = view.periods.period(owner, claim.name);
  if (period === undefined || closingTime(owner.policy.closings, period.nominalUntil) <= view.time) return 0n;
  if (paidFrom !== undefined && period.paidFrom === paidFrom) return 0n;
  const { room } = readBalance(view, history, period);
  return lesser(claimed, heldBeyond(view, owner, { name: claim.name, room }));
}

/** Replaces the claim of the period `name`, which has this balance, and drops the claims whose holds have ended. */
export function updateClaims(view: LimitView, owner: PolicySubject, name: string, balance: Balance): void {
  const { account, room } = balance;
  const claims = [...account.claims.filter((claim) => claim.name !== name), { name, room }].filter(
    (claim) => heldBeyond(view, owner, claim) > 0n,
  );
  if (claims.length > 0 || account.claims.length > 0) account.claims = claims.slice(-CLAIMS_MAX);
}
