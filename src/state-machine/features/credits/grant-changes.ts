/** Makes or voids a grant. */

import type { Behavior } from "../../behavior.ts";
import { EXPIRY_MS_MAX } from "../../storage/encoding/fields.ts";
import { LimitHistory } from "../../storage/period-rows/limit-history.ts";
import type { StoredPeriod } from "../../storage/period-rows/types.ts";
import { closingTime } from "../../storage/rules/closing.ts";
import { isSubjectOutdated, isWideSubject } from "../../storage/rules/ip-subjects.ts";
import { longestPeriodMs, withPast } from "../../storage/rules/past.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import { NO_POLICY, nextStamp, POLICY_CHANGED } from "../../storage/rules/rules.ts";
import type { NamedSubject, PolicySubject } from "../../storage/rules/types.ts";
import type { CommandRefusal, Transaction } from "../../storage/transaction/transaction.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import type { Expiry } from "../../types.ts";
import { isLive, OpenAccount } from "../books/account.ts";
import { Customer, LEDGER_ONLY, WITH_CLAIMS } from "../books/customer.ts";
import { EntryState } from "../books/entry-state.ts";
import { type BalanceView, listEndedFragments } from "../books/read-balance.ts";
import { Backdating, EventReader } from "../books/stored-balances.ts";
import { periodKey } from "../books/subject-periods.ts";
import { type Clawback, type Grant, LIVE_GRANTS_MAX } from "../books/types.ts";
import { recordChange } from "../changes/records.ts";
import { CLOCK_SKEW } from "../counters/period-choice.ts";
import { catchUpSubject } from "../plans/assignments.ts";
import { clawBack, type PlannedClawback, planClawback } from "./clawback.ts";

export interface PutGrant extends NamedSubject {
  readonly kind: "grant";
  readonly policy: string;
  readonly id: string;
  /** Undefined voids the grant. */
  readonly amount: bigint | undefined;
  readonly expiry?: Expiry | undefined;
  /** When the credit was bought, ms since 1970. A later time than now means now. */
  readonly asOf?: number | undefined;
  /** For a void: see clawback.ts. */
  readonly clawsBack?: boolean;
}

export interface GrantResult {
  readonly grant: Grant;
  readonly hasChanged: boolean;
  /** The cluster time, ms since 1970. */
  readonly time: number;
  readonly clawback?: Clawback | undefined;
}

type VoidDecision = GrantResult & {
  readonly limits: LimitHistory;
  readonly clawback: PlannedClawback | undefined;
};

/** A dated grant pays overage up to this many periods after its `asOf`. It must be the same on all nodes. */
const DATED_PERIODS_MAX = 64;

const RECIPE =
  "Void it without rebill, refund the usage, and record it again: see /docs/how-to/billing#refund-or-correct.";

const REMEDIES = {
  noPeriods: "Grant the credit in a quota's policy, or give the subject an override with a higher max.",
  wideNetwork: "Grant the credit to each address or /64 network.",
  otherAmount: "To repeat the grant, send that amount. For further credit, use a new ID.",
  tooManyGrants: "To make room, void small grants, and grant their sum.",
} as const;

function conflict(detail: string): CommandRefusal {
  return { code: "GRANT_CONFLICT", detail };
}

/** A refusal is remembered with its detail, so old entries keep their text. */
function conflictWithRemedy(behavior: Behavior, detail: string, remedy: string): CommandRefusal {
  return conflict(behavior.namesGrantRemedies ? `${detail} ${remedy}` : detail);
}

function findOwner(
  workingSet: WorkingSet,
  operation: PutGrant,
  { time, behavior }: Pick<BalanceView, "time" | "behavior">,
): PolicySubject | CommandRefusal {
  const policy = workingSet.rows(RULES).policy(operation.policy);
  const { subject } = operation;
  if (policy === undefined) return NO_POLICY;
  if (isSubjectOutdated(policy.settings, operation)) return POLICY_CHANGED;
  if (policy.settings.unit === undefined)
    return conflictWithRemedy(behavior, "Grants need a policy with per.", REMEDIES.noPeriods);
  if (isWideSubject(policy.settings, subject))
    return conflictWithRemedy(
      behavior,
      "A grant applies to one IPv4 address or one IPv6 /64 network, and this network is wider.",
      REMEDIES.wideNetwork,
    );
  return time === 0 ? CLOCK_SKEW : { policy, subject };
}

/** Changes nothing, so that a log entry and a dry run get the same result. */
export function decideVoid(
  workingSet: WorkingSet,
  view: BalanceView & LimitHistory["view"],
  operation: PutGrant,
): VoidDecision | CommandRefusal {
  const owner = findOwner(workingSet, operation, view);
  if ("code" in owner) return owner;
  const known = new OpenAccount(view.periods, owner).grant(operation.id);
  if (known === undefined)
    return { code: "GRANT_NOT_FOUND", detail: "The subject has no grant with this ID." };
  const limits = new LimitHistory(view, owner, workingSet.rows(RULES).override(owner.policy, owner.subject));
  const clawback = operation.clawsBack ? planClawback(view, limits, known) : undefined;
  if (typeof clawback === "string") return conflict(`${clawback} ${RECIPE}`);
  const grant = { ...known, left: known.left + (clawback?.amount ?? 0n), isVoided: true };
  return { grant, hasChanged: !known.isVoided || grant.left > known.left, time: view.time, limits, clawback };
}

export function changeGrant(transaction: Transaction, operation: PutGrant): GrantResult | CommandRefusal {
  const { id, amount, expiry, subject } = operation;
  const policies = [operation.policy];
  catchUpSubject(transaction, operation);
  const state = new EntryState(transaction);
  const { time, behavior } = state;
  if (amount === undefined) {
    const decision = decideVoid(transaction.workingSet, state, operation);
    if ("code" in decision) return decision;
    const account = new OpenAccount(state.periods, decision.limits.owner);
    const before = account.grant(id);
    recordChange(transaction, { kind: "void", policies, subject, before, after: decision.grant });
    account.putGrant(decision.grant);
    account.store(state);
    if (decision.clawback?.amount)
      clawBack(new Customer(transaction, decision.limits.owner, state), decision.clawback);
    return decision;
  }
  const owner = findOwner(transaction.workingSet, operation, state);
  if ("code" in owner) return owner;
  const account = new OpenAccount(state.periods, owner);
  const known = account.grant(id);
  if (known !== undefined)
    return known.amount === amount
      ? { grant: known, hasChanged: false, time }
      : conflictWithRemedy(
          behavior,
          `This ID was granted with the amount ${known.amount}.`,
          REMEDIES.otherAmount,
        );
  const since = Math.min(operation.asOf ?? time, time);
  const expiresAt = expiry && Math.min("at" in expiry ? expiry.at : since + expiry.afterMs, EXPIRY_MS_MAX);
  const grant = {
    id,
    amount,
    left: amount,
    ...nextStamp(transaction.totals),
    since,
    expiresAt,
    isVoided: false,
  };
  if (!isLive(grant, behavior.paysWithExpiredGrants ? since : time))
    return { code: "EXPIRY_PASSED", detail: "The grant would expire in the past." };
  if (isLive(grant, time) && account.grants.filter((other) => isLive(other, time)).length >= LIVE_GRANTS_MAX)
    return conflictWithRemedy(
      behavior,
      `The subject has ${LIVE_GRANTS_MAX} grants with something left, the most possible.`,
      REMEDIES.tooManyGrants,
    );
  const after = addGrant(transaction, state, owner, grant);
  recordChange(transaction, { kind: "grant", policies, subject, after });
  return { grant: after, hasChanged: true, time };
}

/** The open periods that have ended, but can have usage of a paid period that was running at `since` or later, oldest first. */
function listEndedSince(state: EntryState, owner: PolicySubject, since: number): StoredPeriod[] {
  const { time } = state;
  const stepMs = longestPeriodMs(owner.policy);
  if (since === time) return listEndedFragments(state, new LimitHistory(state, owner, undefined));
  const length = Math.min(Math.ceil((time - since) / stepMs), DATED_PERIODS_MAX);
  const times = Array.from({ length }, (_, step) => since + step * stepMs);
  const isPayable = ({ name, until, paidUntil = 0, spillUntil = 0, nominalUntil }: StoredPeriod): boolean =>
    until <= time &&
    since < Math.max(until, paidUntil, spillUntil) &&
    time < closingTime(owner.policy.closings, nominalUntil) &&
    state.counter(periodKey(owner, name)) !== undefined;
  const near = state.periods.nearAny(owner, [...times, time]);
  return near.filter(isPayable).sort((a, b) => a.from - b.from);
}

/** Returns the grant after it has paid the overage of the open paid periods since it was bought. */
function addGrant(
  transaction: Transaction,
  state: EntryState,
  { policy: before, subject }: PolicySubject,
  grant: Grant,
): Grant {
  const { workingSet, totals } = transaction;
  const rules = workingSet.rows(RULES);
  const { time } = state;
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
  const customer = new Customer(transaction, owner, state);
  const near = state.periods.near(owner, time);
  // A policy without grants stores no claims. Holds from that time get theirs now, or two periods could reserve this grant.
  for (const period of state.behavior.refreshesClaims ? near : []) {
    if (!state.counter(periodKey(owner, period.name))?.held) continue;
    customer.change(period, customer.balance(period), WITH_CLAIMS);
  }
  const unspent = (): Grant => new OpenAccount(state.periods, owner).grant(grant.id) ?? grant;
  const { expiresAt = Infinity } = grant;
  const hasExpired = expiresAt <= time;
  if (hasExpired)
    new Backdating(transaction, new EventReader(transaction)).prepare(owner, [
      { time: expiresAt, isRaise: false },
    ]);
  for (const period of listEndedSince(state, owner, grant.since)) {
    const isWhole = Math.max(period.until, period.paidUntil ?? 0) > grant.since;
    const balance = customer.balance(period);
    if (hasExpired) balance.payOverageBeforeExpiry(unspent(), isWhole ? 0 : period.until);
    else balance.payOverage(unspent(), isWhole ? balance.overage : balance.spilledOverage);
    customer.change(period, balance, LEDGER_ONLY);
  }
  const isRunning = ({ from, until }: StoredPeriod): boolean => from <= time && time < until;
  const running = near.findLast(isRunning) ?? state.periods.estimatesNear(owner, time).findLast(isRunning);
  if (running === undefined) return unspent();
  const balance = customer.balance(running);
  if (hasExpired) balance.payOverageBeforeExpiry(unspent(), 0);
  else {
    balance.payOverage(unspent());
    balance.forgetShortages();
  }
  customer.change(running, balance, LEDGER_ONLY);
  return unspent();
}
