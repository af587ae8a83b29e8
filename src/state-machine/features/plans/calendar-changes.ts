/** Moves a subject's calendars and ends its periods, in each policy that a change of its assignment reaches. */

import { PERIODS } from "../../storage/period-rows/period-rows.ts";
import type { ResolvedAnchor } from "../../storage/period-rows/types.ts";
import { takesAnchor } from "../../storage/periods/periods.ts";
import {
  findOverride,
  findOverrideAt,
  lacksCalendar,
  type RulesTime,
  scheduledStamp,
} from "../../storage/rules/plan-calendars.ts";
import { PLANS } from "../../storage/rules/plan-rows.ts";
import type { Assignment, AssignmentPatch } from "../../storage/rules/plan-types.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import { CALENDARS_MAX, calendarSerial } from "../../storage/rules/rules.ts";
import type { Policy, Stamp } from "../../storage/rules/types.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import { endPeriodAt, resumePeriod } from "../books/period-writes.ts";
import { type Decided, decideAssignedCalendar, type RuleResult } from "./override-changes.ts";
import { listPolicies } from "./plan-changes.ts";

/** The policies of these plans that have weeks, months or years. */
export function listAnchored(workingSet: WorkingSet, plans: readonly (string | undefined)[]): Policy[] {
  const limits = plans.map((name) => workingSet.rows(PLANS).plan(name)?.limits);
  return listAnchoredPolicies(workingSet, listPolicies(...limits));
}

export function listAnchoredPolicies(workingSet: WorkingSet, names: readonly string[]): Policy[] {
  return names
    .flatMap((name) => workingSet.rows(RULES).policy(name) ?? [])
    .filter(({ settings }) => takesAnchor(settings.unit));
}

/** Returns the names of the policies in which the anchor is still a boundary of the running calendar. */
export function listAligned(
  workingSet: WorkingSet,
  subject: string,
  anchors: readonly ResolvedAnchor[],
  at: RulesTime,
): string[] {
  const rules = workingSet.rows(RULES);
  const plans = workingSet.rows(PLANS);
  return anchors.flatMap(({ policy: name, alignedWith }) => {
    const policy = rules.policy(name);
    return policy &&
      calendarSerial(policy, findOverrideAt(rules, plans, { policy, subject }, at)) === alignedWith
      ? [name]
      : [];
  });
}

export interface CalendarMove {
  readonly subject: string;
  readonly after: Assignment;
  /** The fields that the change sets or removes. */
  readonly patch: Pick<AssignmentPatch, "zone" | "anchor">;
  /** The policies that get the calendar of `after` if the patch has a field, unless they are `aligned`. */
  readonly reached: readonly Policy[];
  readonly aligned: readonly string[];
  /** With `calendarsFollowPlans`: the old plan's policies. A policy that only the new plan has gets the calendar even without a patch. */
  readonly earlier: readonly Policy[] | undefined;
}

/**
 * Returns the changes of overrides, or their refusals.
 * @param scheduledAt - dates the calendars at the time of a scheduled change, in place of `stamp`.
 */
export function decideCalendars(
  workingSet: WorkingSet,
  stamp: Stamp,
  { subject, after, patch, reached, aligned, earlier }: CalendarMove,
  scheduledAt?: number,
): Decided<RuleResult>[] {
  const rules = workingSet.rows(RULES);
  const plans = workingSet.rows(PLANS);
  const hasPatch = patch.anchor !== undefined || patch.zone !== undefined;
  return [...new Set([...reached, ...(earlier ?? [])])].flatMap((policy) => {
    const override = findOverride(rules, plans, { policy, subject });
    const owner = { policy, subject, override };
    const dated = scheduledAt === undefined ? stamp : scheduledStamp(policy, override, scheduledAt);
    const isGained = earlier?.includes(policy) === false && lacksCalendar(override, after);
    if (reached.includes(policy) && (hasPatch || isGained) && !aligned.includes(policy.name))
      return [decideAssignedCalendar(workingSet, dated, owner, { patch, calendar: after })];
    // If an edit of the old plan added this quota, its calendar is only derived from that plan. Store it before the subject leaves.
    const calendar = override?.assigned;
    if (calendar === undefined || !lacksCalendar(rules.override(policy, subject), calendar)) return [];
    return [decideAssignedCalendar(workingSet, dated, owner, { patch: {}, calendar })];
  });
}

/** The policies whose calendars the scheduled change moves. */
function listScheduled(workingSet: WorkingSet, { plan, next }: Assignment): Policy[] {
  return next?.anchor === undefined ? [] : listAnchored(workingSet, [next.plan ?? plan]);
}

/**
 * A text that changes with the subject's calendars, which a request can move although it leaves the assignment as it is. It can take the
 * anchor or the zone from an override, give an earlier plan's quotas the current calendar, or resume a period at a scheduled change.
 */
export function summarizeCalendars(
  { workingSet, totals, behavior }: Transaction,
  { subject, reached, before }: Pick<CalendarMove, "subject" | "reached"> & { readonly before: Assignment },
): string {
  const at = { time: totals.time, behavior };
  const calendars = reached.map((policy) => {
    const override = findOverrideAt(workingSet.rows(RULES), workingSet.rows(PLANS), { policy, subject }, at);
    return [override?.settings, override?.assigned].map((one) => [one?.zone, one?.anchor]);
  });
  const ends = listScheduled(workingSet, before)
    .flatMap((policy) => workingSet.rows(PERIODS).near({ policy, subject }, before.next?.from ?? 0))
    .map(({ until }) => until);
  return JSON.stringify([calendars, ends]);
}

/** Undoes {@link scheduleCalendars} for a scheduled change that `after` replaces. */
export function unscheduleCalendars(
  transaction: Transaction,
  stamp: Stamp,
  { subject, before, after }: Pick<CalendarMove, "subject" | "after"> & { readonly before: Assignment },
): void {
  const { workingSet, totals } = transaction;
  const rules = workingSet.rows(RULES);
  const kept = listScheduled(workingSet, after);
  for (const policy of listScheduled(workingSet, before)) {
    const owner = { policy, subject };
    resumePeriod(transaction, owner, before.next?.from ?? 0);
    const override = findOverride(rules, workingSet.rows(PLANS), owner);
    const calendars = override?.calendars ?? [];
    if (
      kept.includes(policy) ||
      calendars.length >= CALENDARS_MAX ||
      calendars.at(-1)?.serial === stamp.serial
    )
      continue;
    // Front ends learn only from a new serial that the scheduled calendar is gone.
    rules.putOverride(totals, owner, {
      ...override,
      calendars: [...calendars, { ...calendars.at(-1), ...stamp }],
    });
  }
}

/** Ends the subject's stored periods in advance at a scheduled `newPeriod`. */
export function scheduleCalendars(transaction: Transaction, subject: string, after: Assignment): void {
  const { workingSet, totals } = transaction;
  const { plan, next, zone, anchor } = after;
  // The next plan's quotas will get this subject's calendar, so front ends must stop caching one schedule for all their subjects.
  const hasCalendar =
    next !== undefined && (zone ?? anchor) !== undefined && transaction.behavior.toleratesLateTimers;
  const reached = hasCalendar
    ? listAnchored(workingSet, [next.plan ?? plan])
    : listScheduled(workingSet, after);
  for (const policy of reached) {
    if (after.next?.newPeriod) endPeriodAt(transaction, { policy, subject }, after.next.from, true);
    if (!policy.hasSubjectCalendars)
      workingSet.rows(RULES).putPolicy(totals, policy.name, { ...policy, hasSubjectCalendars: true });
  }
}
