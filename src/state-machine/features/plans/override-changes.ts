/** Decides a change of one subject's override. A change of plan needs this too, because the override stores the plan's calendar. */

import { subjectSeries } from "../../storage/period-rows/row-ids.ts";
import type { ResolvedAnchor } from "../../storage/period-rows/types.ts";
import { type PeriodUnit, takesAnchor } from "../../storage/periods/periods.ts";
import type { AssignmentPatch } from "../../storage/rules/plan-types.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import {
  applyPatch,
  calendarSerial,
  overrideConflict,
  toCalendarChange,
  withCalendar,
} from "../../storage/rules/rules.ts";
import type {
  Calendar,
  NamedSubject,
  Override,
  OverrideSettings,
  Policy,
  PolicySettings,
  PolicySubject,
  RulePatch,
  Stamp,
} from "../../storage/rules/types.ts";
import type { CommandRefusal, Transaction } from "../../storage/transaction/transaction.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import { Customer } from "../books/customer.ts";
import { recordMax } from "../books/max-changes.ts";
import { endRunningPeriod, findChangeStart, keepsRunningPeriod } from "../books/period-writes.ts";
import { recordChange } from "../changes/records.ts";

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

export function decideOverride(
  workingSet: WorkingSet,
  stamp: Stamp,
  { policy, override, isDeleted }: CurrentRules,
  operation: OverrideChange,
): Decided<RuleResult> {
  const { subject, newPeriod, resolved } = operation;
  const rules = workingSet.rows(RULES);
  const owner = { policy, subject };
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
    new Customer(transaction, { policy: changed, subject }).changeFragments([totals.time]);
  };
  return { before, after: settings, overrides, startsPeriod, store };
}
