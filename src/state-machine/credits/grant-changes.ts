/** Makes or voids a grant. */

import { expiryTime } from "../apply/expiry.ts";
import type { CommandRefusal, Transaction } from "../apply/transaction.ts";
import { LimitHistory } from "../billing/limit-history.ts";
import { longestPeriodMs, withPast } from "../billing/past.ts";
import type { PolicySubject } from "../billing/period-rows.ts";
import { periodKey } from "../billing/subject-periods.ts";
import { closingTime } from "../limiter/closing.ts";
import { EntryState } from "../limiter/entry-state.ts";
import { isSubjectOutdated, isWideSubject } from "../limiter/ip-subjects.ts";
import { nextStamp } from "../limiter/rule-changes.ts";
import { RULES } from "../limiter/rule-rows.ts";
import { NO_POLICY, POLICY_CHANGED } from "../limiter/rules.ts";
import type { NamedSubject } from "../limiter/types.ts";
import { EXPIRY_MS_MAX } from "../operations/fields.ts";
import { CLOCK_SKEW } from "../periods/period-choice.ts";
import { catchUpSubject } from "../plans/assignments.ts";
import type { Expiry } from "../types.ts";
import { isLive, OpenAccount } from "./account.ts";
import { updateClaims } from "./claims.ts";
import { listSharing } from "./read-balance.ts";
import { openBalance } from "./stored-balances.ts";
import { type Grant, LIVE_GRANTS_MAX } from "./types.ts";

export interface PutGrant extends NamedSubject {
  readonly kind: "grant";
  readonly policy: string;
  readonly id: string;
  /** Undefined voids the grant. */
  readonly amount: bigint | undefined;
  readonly expiry?: Expiry | undefined;
}

export interface GrantResult {
  readonly grant: Grant;
  readonly hasChanged: boolean;
  /** The cluster time, ms since 1970. */
  readonly time: number;
}

function conflict(detail: string): CommandRefusal {
  return { code: "GRANT_CONFLICT", detail };
}

export function changeGrant(transaction: Transaction, operation: PutGrant): GrantResult | CommandRefusal {
  const { subject, id, amount, expiry } = operation;
  catchUpSubject(transaction, operation);
  const state = new EntryState(transaction);
  const { time } = state;
  const policy = transaction.workingSet.rows(RULES).policy(operation.policy);
  if (policy === undefined) return NO_POLICY;
  if (isSubjectOutdated(policy.settings, operation)) return POLICY_CHANGED;
  if (policy.settings.unit === undefined) return conflict("Grants need a policy with per.");
  if (isWideSubject(policy.settings, subject))
    return conflict(
      "A grant applies to one IPv4 address or one IPv6 /64 network, and this network is wider.",
    );
  if (time === 0) return CLOCK_SKEW;
  const account = new OpenAccount(state.periods, { policy, subject });
  const known = account.grant(id);
  if (amount === undefined) {
    if (known === undefined)
      return { code: "GRANT_NOT_FOUND", detail: "The subject has no grant with this ID." };
    const grant = { ...known, isVoided: true };
    account.putGrant(grant);
    account.store(state);
    return { grant, hasChanged: !known.isVoided, time };
  }
  if (known !== undefined)
    return known.amount === amount
      ? { grant: known, hasChanged: false, time }
      : conflict(`This ID was granted with the amount ${known.amount}.`);
  const expiresAt = expiry && Math.min(expiryTime(transaction, expiry), EXPIRY_MS_MAX);
  const grant = { id, amount, left: amount, ...nextStamp(transaction.totals), expiresAt, isVoided: false };
  if (!isLive(grant, time)) return { code: "EXPIRY_PASSED", detail: "The grant would expire in the past." };
  if (account.grants.filter((other) => isLive(other, time)).length >= LIVE_GRANTS_MAX)
    return conflict(`The subject has ${LIVE_GRANTS_MAX} grants with something left, the most possible.`);
  return { grant: addGrant(transaction, state, { policy, subject }, grant), hasChanged: true, time };
}

/** Returns the grant after it has paid the overage of the running paid period. */
function addGrant(
  { workingSet, totals }: Transaction,
  state: EntryState,
  { policy: before, subject }: PolicySubject,
  grant: Grant,
): Grant {
  const [rules, { time }] = [workingSet.rows(RULES), state];
  const policy = { ...withPast(before, time), hasGrants: true };
  if (!before.hasGrants) rules.putPolicy(totals, policy.name, policy);
  totals.ruleChanges = grant.serial;
  const owner = { policy, subject };
  const account = new OpenAccount(state.periods, owner);
  account.dropExpired(
    time,
    (expiresAt) => closingTime(policy.closings, expiresAt + longestPeriodMs(policy)) <= time,
  );
  account.putGrant(grant);
  account.isExhausted = false;
  account.store(state);
  const near = state.periods.near(owner, time);
  // Holds from before the policy's first grant have no claims.
  for (const period of state.behavior.refreshesClaims ? near : []) {
    if (!state.counter(periodKey(owner, period.name))?.held) continue;
    const balance = openBalance(workingSet, state, owner, period);
    updateClaims(state, owner, period.name, balance);
    balance.store(state, period);
  }
  const unspent = (): Grant => new OpenAccount(state.periods, owner).grant(grant.id) ?? grant;
  for (const period of listSharing(state, new LimitHistory(state, owner, undefined), [time]).reverse()) {
    const { until, paidUntil = 0, spillUntil = 0 } = period;
    if (until > time || Math.max(paidUntil, spillUntil) <= time) continue;
    const balance = openBalance(workingSet, state, owner, period);
    balance.payOverage(unspent(), paidUntil > time ? balance.overage : balance.spilledOverage);
    balance.store(state, period);
  }
  const running = near.findLast(({ from, until }) => from <= time && time < until);
  if (running === undefined) return unspent();
  const balance = openBalance(workingSet, state, owner, running);
  balance.payOverage(unspent());
  balance.forgetLowNotices();
  balance.store(state, running);
  return unspent();
}
