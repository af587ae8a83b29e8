/** Keeps operations on counters from changing the invoices of a live policy. */

import type { Behavior } from "../../behavior.ts";
import { PERIODS, type PeriodKey } from "../../storage/period-rows/period-rows.ts";
import { isPeriodName, parseUtcPeriod } from "../../storage/periods/period-names.ts";
import { closingTime } from "../../storage/rules/closing.ts";
import { periodExpiry } from "../../storage/rules/past.ts";
import type { RulesTime } from "../../storage/rules/plan-calendars.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import type { PolicySubject } from "../../storage/rules/types.ts";
import type { DirectWrite, WrittenCounter } from "../../storage/transaction/transaction.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import type { Measure } from "../../types.ts";
import { estimateBounds, isStray, isUnbilled } from "./estimated-periods.ts";

interface Conflict {
  readonly code: "POLICY_CONFLICT";
  readonly detail: string;
}

/** The only refusal before `ownsNamedPeriods`. */
const STORED_PERIOD: Conflict = {
  code: "POLICY_CONFLICT",
  detail:
    "The counter is a period of a policy. Record usage or a refund, reset or erase the subject, or delete the policy first.",
};

const REFUSALS: Readonly<Record<DirectWrite, Conflict>> = {
  count: {
    code: "POLICY_CONFLICT",
    detail:
      "The counter is a closed period of a policy. Record late usage as an event with ifClosed, and import counters before you create the policy with --adopt.",
  },
  set: {
    code: "POLICY_CONFLICT",
    detail:
      "The counter is a period of a policy, so it cannot be set. Increment it, record a refund, or import counters before you create the policy with --adopt.",
  },
  expire: {
    code: "POLICY_CONFLICT",
    detail:
      "The counter is a period of a policy, so its TTL cannot be changed. Set the policy's expires, and run raftally policy apply-expiry.",
  },
  delete: {
    code: "POLICY_CONFLICT",
    detail:
      "The counter is a period of a policy, so it cannot be deleted. Record a refund, reset or erase the subject, or delete the policy first.",
  },
};

const MEASURED_PERIOD: Conflict = {
  code: "POLICY_CONFLICT",
  detail:
    "The counter is a period of a policy with a measure, so only that policy can change it. Record usage or a refund, erase the subject, or delete the policy first.",
};

export const DECREMENTED_PERIOD: Conflict = {
  code: "POLICY_CONFLICT",
  detail:
    "The counter is a period of a policy, so it cannot be decremented. Record a refund as usage with a negative amount.",
};

export const SCRIPTED_PERIOD: Conflict = {
  code: "POLICY_CONFLICT",
  detail:
    "The counter is a period of a policy, so a script can only read it. Send INCRBY outside the script.",
};

/** Splits `POLICY:SUBJECT:NAME` if the policy is live and has periods. NAME can be any text without a colon. */
export function splitPeriodKey(workingSet: WorkingSet, key: string): PeriodKey | undefined {
  const first = key.indexOf(":");
  const second = first < 0 ? -1 : key.indexOf(":", first + 1);
  const policy = second < 0 ? undefined : workingSet.rows(RULES).policy(key.slice(0, first));
  if (policy?.settings.unit === undefined || key.includes(":", second + 1)) return undefined;
  return { policy, subject: key.slice(first + 1, second), name: key.slice(second + 1) };
}

function hasPeriodName({ policy: { settings }, name }: PeriodKey): boolean {
  return settings.unit !== undefined && isPeriodName(settings.unit, name);
}

/** Whether the key names a period of a live policy, even one without usage. False without `paysIncrements`. */
export function namesPeriod(workingSet: WorkingSet, behavior: Behavior, key: string): boolean {
  const split = behavior.paysIncrements ? splitPeriodKey(workingSet, key) : undefined;
  return split !== undefined && hasPeriodName(split);
}

/** The measure of the live policy whose period the key names. */
export function findMeasure(workingSet: WorkingSet, key: string): Measure | undefined {
  const split = splitPeriodKey(workingSet, key);
  return split !== undefined && hasPeriodName(split) ? split.policy.settings.measure : undefined;
}

/** Returns undefined if no policy objects to the write. */
export function refuseDirectWrite(
  workingSet: WorkingSet,
  now: RulesTime,
  counter: WrittenCounter,
  write: DirectWrite,
): Conflict | undefined {
  const split = now.behavior.guardsPeriods ? splitPeriodKey(workingSet, counter.key) : undefined;
  if (split === undefined) return undefined;
  if (!now.behavior.ownsNamedPeriods) {
    const stored = workingSet.rows(PERIODS).period(split, split.name);
    const isRefused =
      stored !== undefined && (write !== "count" || isClosed(split, stored.nominalUntil, now));
    return isRefused ? STORED_PERIOD : undefined;
  }
  const hasMeasure = split.policy.settings.measure !== undefined;
  if (write === "count" && !hasMeasure)
    return hasClosed(workingSet, now, split, counter) ? REFUSALS.count : undefined;
  // A string or a hash from before the policy has no usage, and makes the checks of its period fail until it is deleted.
  if (write === "delete" && counter.small !== undefined) return undefined;
  if (!hasPeriodName(split)) return undefined;
  if (write === "delete" && isUnbilled(workingSet, now, split)) return undefined;
  return hasMeasure && write !== "expire" ? MEASURED_PERIOD : REFUSALS[write];
}

/** A counter on another calendar than its subject's is on no invoice, so it never closes. */
function hasClosed(
  workingSet: WorkingSet,
  now: RulesTime,
  split: PeriodKey,
  counter: WrittenCounter,
): boolean {
  if (split.policy.closings.every(({ lateMs }) => lateMs === undefined)) return false;
  const stored = workingSet.rows(PERIODS).period(split, split.name);
  if (stored !== undefined)
    return isClosed(split, stored.nominalUntil, now) && !isStray(workingSet, now, split);
  // No estimate ends before the period does in UTC, so most increments need not read the subject's calendars.
  const { unit } = split.policy.settings;
  const utc = unit && parseUtcPeriod(unit, split.name);
  if (utc === undefined || !isClosed(split, utc.until, now)) return false;
  const bounds = estimateBounds(workingSet, now, split);
  return (
    bounds !== undefined &&
    (counter.exists === true || !bounds.isReplaced) &&
    isClosed(split, bounds.until, now)
  );
}

function isClosed({ policy }: PolicySubject, until: number, { time }: RulesTime): boolean {
  return closingTime(policy.closings, until) <= time;
}

/**
 * The expiry of a period's counter that an increment creates. Undefined if the policy has no `expires`, if that time has passed, or
 * if none of the subject's calendars has the period.
 */
export function findNewExpiry(workingSet: WorkingSet, now: RulesTime, key: string): number | undefined {
  const split = splitPeriodKey(workingSet, key);
  if (split?.policy.settings.keepMs === undefined) return undefined;
  const stored = workingSet.rows(PERIODS).period(split, split.name);
  const end = stored?.nominalUntil ?? estimateBounds(workingSet, now, split)?.until;
  const expiresAt = end === undefined ? undefined : periodExpiry(split.policy, end);
  return expiresAt !== undefined && expiresAt > now.time ? expiresAt : undefined;
}
