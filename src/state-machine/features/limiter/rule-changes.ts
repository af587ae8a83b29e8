/** Decides a change of a policy or an override. A log entry and a dry run share this code. */

import { fieldNames, POLICY_FIELDS } from "../../../base/index.ts";
import type { Behavior } from "../../behavior.ts";
import { PERIODS, type PolicySubject } from "../../storage/period-rows/period-rows.ts";
import { DELETION_SERIES, POLICY_SERIES, subjectSeries } from "../../storage/period-rows/row-ids.ts";
import { Series } from "../../storage/period-rows/series.ts";
import type { MaxChange, ResolvedAnchor } from "../../storage/period-rows/types.ts";
import { type PeriodUnit, takesAnchor } from "../../storage/periods/periods.ts";
import { withClosing } from "../../storage/rules/closing.ts";
import { isSubjectOutdated } from "../../storage/rules/ip-subjects.ts";
import { lineageSet, withMaxChange, withPast } from "../../storage/rules/past.ts";
import { findOverrideAt } from "../../storage/rules/plan-calendars.ts";
import { PLANS } from "../../storage/rules/plan-rows.ts";
import type { AssignmentPatch } from "../../storage/rules/plan-types.ts";
import { mayHaveOverrideRows, RULES, type RuleRows } from "../../storage/rules/rule-rows.ts";
import {
  CALENDARS_MAX,
  calendarSerial,
  NO_POLICY,
  OTHER_SUBJECTS,
  overrideConflict,
  POLICY_CHANGED,
  policyConflict,
  policyProblem,
  withCalendar,
} from "../../storage/rules/rules.ts";
import type { CommandRefusal, Transaction } from "../../storage/transaction/transaction.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import type { OpenTotals } from "../../types.ts";
import { startExpirySweep } from "../billing/expiry-changes.ts";
import { hasLiveGrants } from "../books/account.ts";
import { PERIOD_CLEANUP, RULE_CLEANUP, scheduleCleanup } from "../books/limit-states.ts";
import { endRunningPeriod, findChangeStart, keepsRunningPeriod } from "../books/period-writes.ts";
import { storeSubjectFragments } from "../books/stored-balances.ts";
import { recordChange } from "../changes/records.ts";
import { beginAdoption, findDeletion } from "./adoption.ts";
import type {
  Calendar,
  CalendarChange,
  NamedSubject,
  Override,
  OverrideSettings,
  Policy,
  PolicySettings,
  RulePatch,
  Stamp,
} from "./types.ts";

export interface PutPolicy {
  readonly kind: "policy";
  readonly name: string;
  /** Without `settings` and `patch`, the policy and its overrides are deleted. */
  readonly settings: PolicySettings | undefined;
  readonly patch?: RulePatch;
  /** `settings` without the fields that a PUT has kept, which may differ in a retry. Only the fingerprint uses it. */
  readonly requested?: PolicySettings;
  /** See `policyConflict`. Like `adopts`, this is not part of the fingerprint, because it may differ in a retry. */
  readonly mayCreate: boolean;
  /** A new policy continues the periods, calendars, closings and limits of a deleted one with its name and `per`. */
  readonly adopts?: true;
}

export interface PutOverride extends NamedSubject {
  readonly kind: "override";
  readonly policy: string;
  /** Undefined deletes the override. With `patch`, only `fullSubject` is used. */
  readonly settings: OverrideSettings | undefined;
  readonly patch?: RulePatch;
  /** As in {@link PutPolicy}. Its `fullSubject` is that of `settings`, and is not encoded. */
  readonly requested?: OverrideSettings;
  /** The anchor, ms since 1970. Ends the running period, or voids the whole change unless it is the latest such anchor. */
  readonly newPeriod?: number;
  /** With `newPeriod`, from cluster version 7. */
  readonly resolved?: ResolvedAnchor;
  /**
   * If the policy does not exist, restores the override in the deleted policy with this unit (see adoption.ts). Never with
   * `newPeriod`. It may differ in a retry, so it is not part of the fingerprint.
   */
  readonly deletedUnit?: PeriodUnit;
}

export interface RuleResult {
  readonly before: PolicySettings | OverrideSettings | undefined;
  readonly after: PolicySettings | OverrideSettings | undefined;
  /** The number of the policy's overrides before the change. */
  readonly overrides: number;
  readonly startsPeriod: boolean;
}

export type Decided<Result> = (Result & { store(transaction: Transaction): void }) | CommandRefusal;

export function nextStamp({ time, ruleChanges = 0 }: Pick<OpenTotals, "time" | "ruleChanges">): Stamp {
  return { since: time, serial: ruleChanges + 1 };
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

export function applyPatch<Settings extends object>(settings: Settings, patch: RulePatch): Settings {
  const changes = fieldNames("policy").flatMap((name) =>
    patch[name] === undefined ? [] : [[POLICY_FIELDS[name].stored ?? name, patch[name] ?? undefined]],
  );
  return { ...settings, ...Object.fromEntries(changes) };
}

function toCalendarChange(stamp: Stamp, { zone, anchor }: Calendar = {}): CalendarChange {
  return { ...stamp, zone, anchor };
}

function decidePolicy(rules: RuleRows, stamp: Stamp, operation: PutPolicy): Decided<RuleResult> {
  const { name, patch, mayCreate } = operation;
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
  const problem = policyProblem(settings);
  if (problem !== undefined)
    return { code: "POLICY_CONFLICT", detail: `The change does not fit its policy: ${problem}.` };
  const deleted =
    before === undefined ? settings.unit && rules.deletedPolicy(name, settings.unit) : undefined;
  // Once its counters have expired, nothing asks for `adopt`, but their events may still be redelivered.
  const adopts = operation.adopts ?? Boolean(deleted?.past?.lastExpired);
  const adopted = adopts ? deleted : undefined;
  if (adopted !== undefined && adopted.settings.subjects !== settings.subjects) return OTHER_SUBJECTS;
  const conflict = policyConflict(
    { before, policies: rules.policyCount, time: stamp.since },
    { settings, mayCreate },
  );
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

/** Ended periods and the refill of buckets depend on earlier limits. */
export function keepsPast({ behavior }: Transaction, { settings }: Policy): boolean {
  return behavior.keepsLimitHistory && (settings.unit !== undefined || settings.algorithm === "bucket");
}

/** Returns the policy that the caller must store. */
export function recordMax(
  transaction: Transaction,
  policy: Policy,
  series: string,
  change: MaxChange,
): Policy {
  if (!keepsPast(transaction, policy)) return policy;
  const { workingSet, totals } = transaction;
  if (change.before === change.after) return withPast(policy, totals.time);
  new Series(workingSet.rows(PERIODS), lineageSet(policy), series, policy).append(totals, change);
  return withMaxChange(policy, totals.time, change.since);
}

/** A patch that leaves no field deletes the override. */
function patchOverride(
  before: OverrideSettings | undefined,
  { settings, patch }: OverrideChange,
): OverrideSettings | undefined {
  if (patch === undefined) return settings;
  const patched = applyPatch({ ...before, fullSubject: undefined }, patch);
  if (Object.values(patched).every((value) => value === undefined)) return undefined;
  return { ...patched, fullSubject: settings?.fullSubject };
}

type OverrideChange = Pick<PutOverride, "subject" | "settings" | "patch" | "newPeriod" | "resolved"> & {
  readonly assigned?: Calendar;
};

interface CurrentRules {
  readonly policy: Policy;
  readonly override: Override | undefined;
  readonly isDeleted?: true;
}

/** Stores the calendar that comes with a subject's plan. A field that the patch sets replaces that of the override. */
export function decideAssignedCalendar(
  workingSet: WorkingSet,
  stamp: Stamp,
  { policy, subject, override }: PolicySubject & CurrentRules,
  { patch, calendar }: { readonly patch: AssignmentPatch; readonly calendar: Calendar },
): Decided<RuleResult> {
  return decideOverride(
    workingSet,
    stamp,
    { policy, override },
    {
      subject,
      settings: workingSet.rows(RULES).override(policy, subject)?.settings,
      patch: { ...(patch.zone && { zone: null }), ...(patch.anchor && { anchor: null }) },
      assigned: calendar,
    },
  );
}

function decideOverride(
  workingSet: WorkingSet,
  stamp: Stamp,
  { policy, override, isDeleted }: CurrentRules,
  operation: OverrideChange,
): Decided<RuleResult> {
  const { subject, newPeriod, resolved } = operation;
  const [rules, owner] = [workingSet.rows(RULES), { policy, subject }];
  const before = override?.settings;
  const { overrides } = policy;
  if (newPeriod !== undefined && newPeriod <= (override?.newPeriod ?? -1))
    return { before, after: before, overrides, startsPeriod: false, store: () => undefined };
  const isAligned = resolved?.alignedWith === calendarSerial(policy, override);
  const patched = patchOverride(before, operation);
  const running = before?.anchor ?? override?.assigned?.anchor ?? policy.settings.anchor;
  // 28 February is a boundary for a subscriber of the 31st, who must not move to the 28th.
  const settings = patched && isAligned ? { ...patched, anchor: running ?? patched.anchor } : patched;
  const conflict = settings && overrideConflict(policy, subject, settings);
  if (conflict !== undefined) return conflict;
  const { assigned = override?.assigned } = operation;
  const { zone = assigned?.zone, anchor = assigned?.anchor } = settings ?? {};
  const calendars = withCalendar(override?.calendars ?? [], toCalendarChange(stamp, { zone, anchor }));
  if ("code" in calendars) return calendars;
  const startsPeriod = newPeriod !== undefined;
  const store = (transaction: Transaction): void => {
    const { totals } = transaction;
    const isEmpty = settings === undefined && calendars.length === 0;
    const after = { settings, calendars, assigned, newPeriod: newPeriod ?? override?.newPeriod };
    rules.putOverride(totals, owner, isEmpty ? undefined : after);
    const endsPeriod =
      startsPeriod && !(resolved && keepsRunningPeriod(transaction, owner, resolved, isAligned));
    const end = endsPeriod ? endRunningPeriod(transaction, owner) : stamp.since;
    const mayWait = before?.max !== settings?.max && takesAnchor(policy.settings.unit);
    const since = mayWait ? Math.max(end, findChangeStart(workingSet, owner, stamp.since)) : end;
    // The row that is replaced may have the only record of a `max` from cluster version 5.
    recordMax(transaction, policy, subjectSeries(subject), {
      ...stamp,
      before: override?.endedMax,
      after: undefined,
    });
    const change = { ...stamp, since, before: before?.max, after: settings?.max };
    const changed: Policy = {
      ...recordMax(transaction, policy, subjectSeries(subject), change),
      overrides: overrides + Number(settings !== undefined) - Number(before !== undefined),
      hasSubjectCalendars: policy.hasSubjectCalendars || calendars.length > 0,
    };
    if (isDeleted) rules.putDeletedPolicy(totals, changed);
    else rules.putPolicy(totals, policy.name, changed);
    totals.ruleChanges = stamp.serial;
    // An assignment has its own record, even if it removes the override's anchor or zone.
    if (operation.assigned === undefined)
      recordChange(transaction, {
        kind: "override",
        policies: [policy.name],
        subject,
        before,
        after: settings,
        newPeriod: startsPeriod || undefined,
      });
    if (isDeleted || before?.max === settings?.max || !takesAnchor(policy.settings.unit)) return;
    storeSubjectFragments(transaction, { policy: changed, subject }, [totals.time]);
  };
  return { before, after: settings, overrides, startsPeriod, store };
}
