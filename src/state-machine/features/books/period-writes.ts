/**
 * Stores, ends and removes periods. A period that expires has a *timer*: a row of limiter state that is due when its counter
 * expires, and again one period later, when the period is removed.
 */

import { defined } from "../../../base/index.ts";
import { PERIODS } from "../../storage/period-rows/period-rows.ts";
import { periodSet } from "../../storage/period-rows/row-ids.ts";
import type { ResolvedAnchor, StoredPeriod } from "../../storage/period-rows/types.ts";
import { LONGEST_PERIOD_MS } from "../../storage/periods/periods.ts";
import { closingTime } from "../../storage/rules/closing.ts";
import { longestPeriodMs, readPast, withPast } from "../../storage/rules/past.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import type { Policy, PolicyPast, PolicySubject } from "../../storage/rules/types.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";
import type { LimitState } from "../../storage/working-set/limit-state-rows.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import { OpenAccount } from "./account.ts";
import { PERIOD_CLEANUP, putState, scheduleCleanup } from "./limit-states.ts";
import { periodKey } from "./subject-periods.ts";

/** Begins the key of a timer, which continues with `POLICY:LINEAGE:SUBJECT:NAME`. */
export const PERIOD_TIMER = "\u0002";

function setTimer(transaction: Transaction, owner: PolicySubject, name: string, at: number): void {
  const key = PERIOD_TIMER + periodSet(owner, name);
  putState(transaction, { key, since: 0, used: 0n, rest: 0n, at });
}

export function putPeriod(transaction: Transaction, owner: PolicySubject, period: StoredPeriod): void {
  const { workingSet, totals } = transaction;
  const rows = workingSet.rows(PERIODS);
  const before = rows.period(owner, period.name);
  rows.put(totals, owner, period);
  if (owner.policy.past === undefined) changePast(transaction, owner.policy, {});
  const { name, expiresAt } = period;
  if (expiresAt !== before?.expiresAt || before?.hasExpired === true)
    setTimer(transaction, owner, name, expiresAt === undefined ? 0 : Math.max(expiresAt, totals.time + 1));
}

/** @param known - the policy, which the same entry may have changed since. */
function changePast({ workingSet, totals }: Transaction, known: Policy, changes: Partial<PolicyPast>): void {
  const rules = workingSet.rows(RULES);
  const policy = defined(
    rules.lineage(known.name, readPast(known).lineage),
    "periods: a period has a policy",
  );
  const changed = withPast(policy, totals.time, changes);
  if (rules.policy(policy.name) === policy) rules.putPolicy(totals, policy.name, changed);
  else rules.putDeletedPolicy(totals, changed);
}

/**
 * How far a client's clock may be ahead. `newPeriod` cannot end a period before its latest event, which such a client dates in
 * the future. Within this limit, a new `max` waits for that end, so that it does not apply to the period that is ending.
 */
export const CLOCK_ERROR_MS = 300_000;

/**
 * Ends a subject's running period as soon as possible, without leaving a counted timestamp outside it.
 * @returns the time from which the history of limits has the `max` that comes with the new period.
 */
export function endRunningPeriod(transaction: Transaction, owner: PolicySubject): number {
  const { workingSet, totals, behavior } = transaction;
  endPaidPeriod(transaction, owner, totals.time + 1);
  const { time, clockResets = 0 } = totals;
  let since = time + 1;
  const rows = workingSet.rows(PERIODS);
  for (const period of rows.near(owner, time)) {
    const until = Math.max(time, period.latestAt) + 1;
    if (period.from > time || until >= period.until) continue;
    const knowsTimestamps = !period.isInferred && period.clockResets === clockResets;
    const searchUntil = knowsTimestamps ? until : period.searchUntil;
    const isSoon = until <= time + CLOCK_ERROR_MS;
    const ending = isSoon && behavior.remembersEnding ? ([time, until] as const) : undefined;
    rows.put(totals, owner, { ...period, until, nominalUntil: until, searchUntil, ending });
    if (isSoon) since = Math.max(since, until);
  }
  return since;
}

/**
 * The time from which a subject's plan or override that is dated `time` applies. Between a `newPeriod` request and the end that it
 * has set, the change waits for that end, or it would cover the overage of the period that is ending.
 */
export function findChangeStart(workingSet: WorkingSet, owner: PolicySubject, time: number): number {
  const periods = workingSet.rows(PERIODS).near(owner, time);
  return Math.max(time, ...periods.flatMap(({ ending }) => (ending && ending[0] <= time ? ending[1] : [])));
}

/**
 * When a new paid period starts at `end`, its plan must not cover the overage in the fragments of the old one.
 * @returns whether it has changed a period.
 */
function endPaidPeriod({ workingSet, totals }: Transaction, owner: PolicySubject, end: number): boolean {
  const rows = workingSet.rows(PERIODS);
  let hasChanged = false;
  for (const period of rows.near(owner, end)) {
    const { from, until, paidUntil = 0, spillUntil = 0 } = period;
    if (closingTime(owner.policy.closings, period.nominalUntil) <= totals.time) continue;
    if (from < end && end < paidUntil) rows.put(totals, owner, { ...period, paidUntil: end });
    else if (until < end && end < spillUntil) rows.put(totals, owner, { ...period, spillUntil: end });
    else continue;
    hasChanged = true;
  }
  return hasChanged;
}

/** Whether a new anchor leaves the running period alone, because that period belongs to the anchor's calendar. */
export function keepsRunningPeriod(
  {
    workingSet,
    totals: { time },
  }: Pick<Transaction, "workingSet"> & { readonly totals: { readonly time: number } },
  owner: PolicySubject,
  { start }: ResolvedAnchor,
  isAligned: boolean,
): boolean {
  const running = workingSet
    .rows(PERIODS)
    .near(owner, time)
    .find(({ from, until }) => from <= time && time < until);
  if (running === undefined) return isAligned;
  // Calendars have whole seconds, but a scheduled change can start a period within one.
  return running.from >= start && (isAligned || running.from < start + 1_000);
}

/**
 * Ends the open period that contains `end`, which may have passed. Its usage stays in it, and is still found there. The period
 * closes as if it had ended now at the earliest, because an invoice job may have moved past any earlier closing time.
 * @param isScheduled - keeps the nominal end, so that {@link resumePeriod} can undo the change.
 * @returns whether it has changed a period.
 */
export function endPeriodAt(
  transaction: Transaction,
  owner: PolicySubject,
  end: number,
  isScheduled = false,
): boolean {
  const { workingSet, totals } = transaction;
  let hasChanged = endPaidPeriod(transaction, owner, end);
  const { time, clockResets = 0 } = totals;
  const rows = workingSet.rows(PERIODS);
  for (const period of rows.near(owner, end)) {
    if (period.from >= end || period.until < end) continue;
    if (closingTime(owner.policy.closings, period.nominalUntil) <= time) continue;
    const nominalUntil = isScheduled
      ? period.nominalUntil
      : Math.min(period.nominalUntil, Math.max(end, time + 1));
    if (period.until === end && period.nominalUntil === nominalUntil) continue;
    const knowsTimestamps = !period.isInferred && period.clockResets === clockResets;
    const counted = knowsTimestamps ? Math.max(end, time + 1, period.latestAt + 1) : period.searchUntil;
    rows.put(totals, owner, {
      ...period,
      until: end,
      nominalUntil,
      searchUntil: Math.min(period.searchUntil, counted),
    });
    hasChanged = true;
  }
  return hasChanged;
}

/**
 * Makes the stored periods end where the anchor's running period begins and ends. The periods within those bounds become its
 * fragments. The last fragment continues, even if it has ended, like a trial whose extension arrives late.
 */
export function fitPeriods(
  transaction: Transaction,
  owner: PolicySubject,
  { from, until }: ResolvedAnchor,
): void {
  const { workingSet, totals } = transaction;
  const rows = workingSet.rows(PERIODS);
  const { closings, settings } = owner.policy;
  for (const end of [from, until]) endPeriodAt(transaction, owner, end);
  for (const period of rows.near(owner, from)) {
    const isOpen = closingTime(closings, period.nominalUntil) > totals.time;
    if (from <= period.from && period.from < until)
      rows.put(totals, owner, {
        ...period,
        paidFrom: from,
        ...(isOpen && { paidUntil: until, spillUntil: undefined }),
      });
    else if (isOpen && period.until === from && period.searchUntil > from)
      rows.put(totals, owner, { ...period, paidUntil: undefined, spillUntil: until });
  }
  const fragments = rows.near(owner, from).filter((period) => from <= period.from && period.from < until);
  const [last] = fragments.sort((a, b) => b.from - a.from);
  if (last === undefined || last.until >= until || last.isInferred) return;
  const outlastsEnd = last.expiresAt === undefined || last.expiresAt >= until + (settings.keepMs ?? 0);
  if (!outlastsEnd || closingTime(closings, last.nominalUntil) <= totals.time) return;
  const nominalUntil = Math.max(last.nominalUntil, until);
  const searchUntil = Math.max(last.searchUntil, until);
  rows.put(totals, owner, { ...last, until, nominalUntil, searchUntil });
}

/** Lets a period continue whose scheduled end is cancelled. The subject would otherwise get a second allowance at that time. */
export function resumePeriod({ workingSet, totals }: Transaction, owner: PolicySubject, end: number): void {
  const rows = workingSet.rows(PERIODS);
  const near = rows.near(owner, end);
  for (const period of near) {
    const until = Math.min(
      period.nominalUntil,
      ...near.map(({ from }) => from).filter((from) => from >= end),
    );
    if (period.until === end && until > end)
      rows.put(totals, owner, { ...period, until, searchUntil: Math.max(period.searchUntil, until) });
  }
}

/** Removing a period deletes this many of its referrals, draws and ledger rows at once. Later entries delete the rest. */
const ROWS_REMOVED = 16;

/** @param timer - a timer that is due, and has been removed. */
export function expirePeriod(transaction: Transaction, timer: Pick<LimitState, "key">): void {
  const { workingSet, totals, writeSet } = transaction;
  const rules = workingSet.rows(RULES);
  const rows = workingSet.rows(PERIODS);
  const set = timer.key.slice(PERIOD_TIMER.length);
  const [policyName = "", lineage, subject = "", name = ""] = set.split(":");
  const policy = rules.lineage(policyName, Number(lineage));
  const removeSet = (): void => {
    if (rows.removeLowest(totals, set, ROWS_REMOVED) === ROWS_REMOVED)
      scheduleCleanup(transaction, PERIOD_CLEANUP, set);
  };
  if (policy === undefined) return removeSet();
  const owner = { policy, subject };
  const period = defined(rows.period(owner, name), "periods: a timer has a period");
  const counter = writeSet.at(periodKey(owner, name));
  // A direct request has extended the counter's TTL, or created the counter again.
  if (counter.exists)
    return setTimer(transaction, owner, name, counter.expiry ?? totals.time + LONGEST_PERIOD_MS.month);
  const { firstExpired, lastExpired, removedUntil } = readPast(policy);
  const { nominalUntil: end, searchUntil } = period;
  if (period.hadCounter && (end < firstExpired || end > lastExpired))
    changePast(transaction, policy, {
      firstExpired: Math.min(firstExpired || end, end),
      lastExpired: Math.max(lastExpired, end),
    });
  // The row stays for one period after the timer has first run, so that one forward jump of the clock cannot remove it.
  const expiredAt = period.hasExpired ? (period.expiresAt ?? 0) : totals.time;
  const removalAt = Math.max(expiredAt, searchUntil) + longestPeriodMs(policy);
  if (removalAt > totals.time) {
    rows.put(totals, owner, { ...period, hasExpired: true });
    return setTimer(transaction, owner, name, removalAt);
  }
  removePeriod(transaction, owner, period);
  if (period.hasReferrals || period.hasLedger) removeSet();
  if (searchUntil > removedUntil) changePast(transaction, policy, { removedUntil: searchUntil });
}

/** Runs the timer of a stored period, even if it is not due. */
export function expirePeriodNow(transaction: Transaction, owner: PolicySubject, name: string): void {
  setTimer(transaction, owner, name, 0);
  expirePeriod(transaction, { key: PERIOD_TIMER + periodSet(owner, name) });
}

/** Removes a period with its timer, and with the account's copy of its ledger. The caller removes its counter and its set. */
export function removePeriod(transaction: Transaction, owner: PolicySubject, period: StoredPeriod): void {
  const { totals } = transaction;
  const rows = transaction.workingSet.rows(PERIODS);
  setTimer(transaction, owner, period.name, 0);
  rows.remove(totals, owner, period);
  const account = period.hasLedger ? new OpenAccount(rows, owner) : undefined;
  if (account?.ledger?.name === period.name) account.ledger = undefined;
  account?.store({ putRow: (...row) => rows.replace(totals, ...row) });
}
