/** Changes the expiries of stored periods. After a raise of `expires`, a *sweep* visits a policy's rows, and only lengthens. */

import { PERIODS } from "../../storage/period-rows/period-rows.ts";
import type { StoredPeriod } from "../../storage/period-rows/types.ts";
import { lineageSet, periodExpiry } from "../../storage/rules/past.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import type { Policy, PolicySubject } from "../../storage/rules/types.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";
import { EXPIRY_SWEEP, scheduleCleanup } from "../books/limit-states.ts";
import { expirePeriodNow, putPeriod } from "../books/period-writes.ts";
import { periodKey } from "../books/subject-periods.ts";

/* These must be the same on all nodes. A visit costs as much as the removal of `VISIT_COST` rows of a set. */
const FIRST_ROWS = 500;
const VISIT_COST = 8;

/** The change's own entry visits the first rows, because a jump of the clock could overtake the background work. */
export function startExpirySweep(transaction: Transaction, before: Policy, after: Policy): void {
  const isRaised = (after.settings.keepMs ?? Infinity) > (before.settings.keepMs ?? Infinity);
  if (isRaised && transaction.behavior.extendsExpiries)
    sweepExpiries(transaction, `${lineageSet(after)}:`, FIRST_ROWS * VISIT_COST);
}

/** Applies the policy's current `expires`, even if it is deleted, since it may be adopted. Returns the cost. */
export function sweepExpiries(transaction: Transaction, cursor: string, workLimit: number): number {
  const { workingSet, writeSet, totals } = transaction;
  const [name = "", lineage, ...after] = cursor.split(":");
  const policy = workingSet.rows(RULES).lineage(name, Number(lineage));
  const rows = workingSet.rows(PERIODS);
  if (policy === undefined) return 0;
  const limit = Math.max(1, Math.ceil(workLimit / VISIT_COST));
  const page = rows.page(lineageSet(policy), after.join(":"), limit);
  const readExpiry = (key: string): number => {
    const counter = writeSet.at(key);
    return counter.exists ? (counter.expiry ?? Infinity) : 0;
  };
  for (const { id } of page) {
    const [subject = "", slot = ""] = id.split(":");
    const owner = { policy, subject };
    const period = slot.startsWith("=") ? rows.period(owner, slot.slice(1)) : undefined;
    if (period && isExtendable(owner, period, totals.time, readExpiry))
      changeExpiry(transaction, owner, period);
  }
  const last = page[limit - 1];
  if (last !== undefined) scheduleCleanup(transaction, EXPIRY_SWEEP, `${lineageSet(policy)}:${last.id}`);
  return page.length * VISIT_COST;
}

/**
 * Whether the policy's current `expires` would keep the period longer.
 * @param readExpiry - returns the expiry of a counter, or 0 if it does not exist.
 */
export function isExtendable(
  owner: PolicySubject,
  period: StoredPeriod,
  time: number,
  readExpiry: (key: string) => number,
): boolean {
  const { expiresAt = 0 } = period;
  if (expiresAt <= time) return false;
  // A direct write may have given the counter a longer TTL than its period has.
  const keptUntil = Math.max(expiresAt, readExpiry(periodKey(owner, period.name)));
  return keptUntil < (periodExpiry(owner.policy, period.nominalUntil) ?? Infinity);
}

/** Returns what has happened to the period's counter. */
export function changeExpiry(
  transaction: Transaction,
  owner: PolicySubject,
  period: StoredPeriod,
): "updated" | "removed" | undefined {
  const { writeSet, totals } = transaction;
  const counter = writeSet.at(periodKey(owner, period.name));
  const hasCounter = counter.exists && counter.small === undefined;
  // A period that has expired has lost the IDs of its events, so it must stay expired, even if its timer has yet to run.
  if (!hasCounter && (period.hasExpired || (period.expiresAt ?? totals.time + 1) <= totals.time))
    return undefined;
  const expiresAt = periodExpiry(owner.policy, period.nominalUntil);
  putPeriod(transaction, owner, {
    ...period,
    expiresAt,
    hasExpired: false,
    hadCounter: period.hadCounter || hasCounter,
  });
  if (expiresAt !== undefined && expiresAt <= totals.time) {
    if (hasCounter) writeSet.expire(counter, ++totals.revision);
    // Reports must warn from this entry on. They would not search for this timer, which is older than the policy's `expires`.
    expirePeriodNow(transaction, owner, period.name);
    return hasCounter ? "removed" : undefined;
  }
  if (!hasCounter || counter.expiry === expiresAt) return undefined;
  writeSet.write(counter, counter.value, ++totals.revision);
  writeSet.setExpiry(counter, expiresAt);
  return "updated";
}
