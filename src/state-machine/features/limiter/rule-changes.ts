/** Decides a change of a policy or an override. A log entry and a dry run share this code. */

import type { Behavior } from "../../behavior.ts";
import { PERIODS } from "../../storage/period-rows/period-rows.ts";
import { DELETION_SERIES, POLICY_SERIES } from "../../storage/period-rows/row-ids.ts";
import { keepEventsProblem, withClosing } from "../../storage/rules/closing.ts";
import { isSubjectOutdated } from "../../storage/rules/ip-subjects.ts";
import { lineageSet, withListings, withPast } from "../../storage/rules/past.ts";
import { findOverrideAt } from "../../storage/rules/plan-calendars.ts";
import { PLANS } from "../../storage/rules/plan-rows.ts";
import { mayHaveOverrideRows, RULES, type RuleRows } from "../../storage/rules/rule-rows.ts";
import {
  ADOPTED_SUMS,
  applyPatch,
  CALENDARS_MAX,
  NO_POLICY,
  OTHER_SUBJECTS,
  POLICY_CHANGED,
  policyConflict,
  policyProblem,
  refuseOtherMeasure,
  toCalendarChange,
  withCalendar,
} from "../../storage/rules/rules.ts";
import type { Policy, PolicySettings, RulePatch, Stamp } from "../../storage/rules/types.ts";
import type { CommandRefusal, Transaction } from "../../storage/transaction/transaction.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import type { OpenTotals } from "../../types.ts";
import { startExpirySweep } from "../billing/expiry-changes.ts";
import { hasLiveGrants } from "../books/account.ts";
import { PERIOD_CLEANUP, RULE_CLEANUP, scheduleCleanup } from "../books/limit-states.ts";
import { keepsPast, recordMax } from "../books/max-changes.ts";
import { recordChange } from "../changes/records.ts";
import {
  type Decided,
  decideOverride,
  type PutOverride,
  type RuleResult,
} from "../plans/override-changes.ts";
import { beginAdoption, findDeletion } from "./adoption.ts";

export interface PutPolicy {
  readonly kind: "policy";
  readonly name: string;
  /** Without `settings` and `patch`, the policy and its overrides are deleted. */
  readonly settings: PolicySettings | undefined;
  readonly patch?: RulePatch;
  /** `settings` without the fields that a PUT has kept, which may differ in a retry. Only the fingerprint uses it. */
  readonly requested?: PolicySettings;
  /**
   * See `policyConflict`. With a measure, it is false whenever counters have the prefix, even with `adopts`. Like `adopts`, this is
   * not part of the fingerprint, because it may differ in a retry.
   */
  readonly mayCreate: boolean;
  /** A new policy continues the periods, calendars, closings and limits of a deleted one with its name and `per`. */
  readonly adopts?: true;
}

export function decideRuleChange(
  workingSet: WorkingSet,
  stamp: Stamp,
  operation: PutPolicy | PutOverride,
  behavior: Behavior,
): Decided<RuleResult> {
  const rules = workingSet.rows(RULES);
  if (operation.kind === "override") {
    const policy = rules.policy(operation.policy);
    if (policy === undefined) return decideRestoredOverride(workingSet, stamp, operation);
    const owner = { policy, subject: operation.subject };
    const override = findOverrideAt(rules, workingSet.rows(PLANS), owner, { time: stamp.since, behavior });
    return isSubjectOutdated(policy.settings, operation)
      ? POLICY_CHANGED
      : decideOverride(workingSet, stamp, { policy, override }, operation);
  }
  const deleted = (operation.settings ?? operation.patch) ? undefined : rules.policy(operation.name);
  if (deleted?.plans)
    return { code: "POLICY_CONFLICT", detail: "A plan names this policy. Change or delete the plan first." };
  if (deleted !== undefined && hasLiveGrants(workingSet.rows(PERIODS), deleted, stamp.since))
    return { code: "POLICY_CONFLICT", detail: "Subjects have live grants in this policy. Void them first." };
  return decidePolicy(rules, stamp, operation);
}

/** The override applies from the deletion on. No period of the policy has been written or invoiced since then. */
function decideRestoredOverride(
  workingSet: WorkingSet,
  stamp: Stamp,
  operation: PutOverride,
): Decided<RuleResult> {
  const rules = workingSet.rows(RULES);
  const periods = workingSet.rows(PERIODS);
  const deleted = operation.deletedUnit && rules.deletedPolicy(operation.policy, operation.deletedUnit);
  if (deleted === undefined) return NO_POLICY;
  if (isSubjectOutdated(deleted.settings, operation)) return POLICY_CHANGED;
  // `afterMissedReset` must notice a later reset to any time before this change, but not the same reset for each override.
  const policy = withPast(beginAdoption(periods, deleted, stamp), stamp.since, { maxChangedAt: stamp.since });
  const since = Math.min(findDeletion(periods, policy).since, stamp.since);
  const override = rules.override(policy, operation.subject);
  return decideOverride(workingSet, { ...stamp, since }, { policy, override, isDeleted: true }, operation);
}

function decidePolicy(rules: RuleRows, stamp: Stamp, operation: PutPolicy): Decided<RuleResult> {
  const { name, patch } = operation;
  const before = rules.policy(name);
  if (patch !== undefined && before === undefined) return NO_POLICY;
  const settings = patch && before ? applyPatch(before.settings, patch) : operation.settings;
  const result = {
    before: before?.settings,
    after: settings,
    overrides: before?.overrides ?? 0,
    startsPeriod: false,
  };
  if (settings === undefined)
    return { ...result, store: (transaction) => before && deletePolicy(transaction, stamp, before) };
  const problem = policyProblem(settings) ?? keepEventsProblem(settings);
  if (problem !== undefined)
    return { code: "POLICY_CONFLICT", detail: `The change does not fit its policy: ${problem}.` };
  const deleted =
    before === undefined ? settings.unit && rules.deletedPolicy(name, settings.unit) : undefined;
  // Once its counters have expired, nothing asks for `adopt`, but their events may still be redelivered.
  const adopts = operation.adopts ?? Boolean(deleted?.past?.lastExpired);
  const adopted = adopts ? deleted : undefined;
  const mayCreate = operation.mayCreate || (operation.adopts === true && settings.measure !== undefined);
  const conflict =
    (before === undefined ? refuseAdoption(operation, settings, deleted, adopted) : undefined) ??
    policyConflict({ before, policies: rules.policyCount, time: stamp.since }, { settings, mayCreate });
  if (conflict !== undefined) return conflict;
  const change = toCalendarChange(stamp, settings);
  const history = before?.calendars ?? adopted?.calendars.slice(1 - CALENDARS_MAX);
  const calendars = history === undefined ? [change] : withCalendar(history, change);
  if ("code" in calendars) return calendars;
  const store = (transaction: Transaction): void => {
    const { workingSet, totals } = transaction;
    const earlier = before ?? (adopted && beginAdoption(workingSet.rows(PERIODS), adopted, stamp));
    const { id = stamp.serial, overrides = 0, hasSubjectCalendars = false } = earlier ?? {};
    const closings = withClosing(earlier?.closings ?? [], settings, totals.time);
    let policy: Policy = {
      ...earlier,
      name,
      id,
      settings,
      calendars,
      overrides,
      hasSubjectCalendars,
      closings,
    };
    if (transaction.behavior.needsListedLabels) policy = withListings(policy, totals.time);
    if (earlier !== undefined)
      policy = recordMax(transaction, policy, POLICY_SERIES, {
        ...stamp,
        before: earlier.settings.max,
        after: settings.max,
      });
    else if (keepsPast(transaction, policy)) {
      // Subjects may have got their plans under a wrong clock.
      const resets = totals.clockResets ? [{ time: stamp.since, serial: stamp.serial }] : [];
      policy = withPast(policy, operation.adopts ? totals.time : 0, { resets });
    }
    if (deleted !== undefined) rules.removeDeletedPolicy(totals, deleted);
    if (deleted !== undefined && adopted === undefined) discardRows(transaction, deleted);
    rules.putPolicy(totals, name, policy);
    countClosing(totals, before?.settings, settings);
    totals.ruleChanges = stamp.serial;
    recordChange(transaction, {
      kind: "policy",
      policies: [name],
      before: before?.settings,
      after: settings,
    });
    if (earlier !== undefined) startExpirySweep(transaction, earlier, policy);
  };
  return { ...result, store };
}

/** Why a new policy cannot continue the deleted policy, or count in the counters that have its prefix. */
function refuseAdoption(
  { mayCreate }: PutPolicy,
  { subjects, measure }: PolicySettings,
  deleted: Policy | undefined,
  adopted: Policy | undefined,
): CommandRefusal | undefined {
  if (adopted !== undefined && adopted.settings.subjects !== subjects) return OTHER_SUBJECTS;
  if (adopted !== undefined && adopted.settings.measure !== measure)
    return refuseOtherMeasure(adopted.settings);
  const hasSums = !mayCreate && deleted?.settings.measure === undefined;
  return hasSums && measure !== undefined ? ADOPTED_SUMS : undefined;
}

function discardRows(transaction: Transaction, policy: Policy): void {
  if (mayHaveOverrideRows(policy)) scheduleCleanup(transaction, RULE_CLEANUP, lineageSet(policy));
  if (keepsPast(transaction, policy)) scheduleCleanup(transaction, PERIOD_CLEANUP, lineageSet(policy));
}

function deletePolicy(transaction: Transaction, stamp: Stamp, policy: Policy): void {
  const { workingSet, totals } = transaction;
  const rules = workingSet.rows(RULES);
  const { name, settings } = policy;
  rules.putPolicy(totals, name, undefined);
  countClosing(totals, settings, undefined);
  recordChange(transaction, {
    kind: "policy",
    policies: [name],
    before: settings,
    subjects: policy.overrides,
  });
  if (!keepsPast(transaction, policy) || settings.unit === undefined) return discardRows(transaction, policy);
  const deletion = { ...stamp, before: settings.max, after: undefined };
  rules.putDeletedPolicy(totals, recordMax(transaction, policy, DELETION_SERIES, deletion));
}

function countClosing(totals: OpenTotals, before?: PolicySettings, after?: PolicySettings): void {
  const change = Number(after?.lateMs !== undefined) - Number(before?.lateMs !== undefined);
  if (change !== 0) totals.closingPolicies = (totals.closingPolicies ?? 0) + change;
}
