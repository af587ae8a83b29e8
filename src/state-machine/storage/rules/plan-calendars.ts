/** The calendars that a subject gets from its plan without a write to its own rows. */

import type { Behavior } from "../../behavior.ts";
import { takesAnchor } from "../periods/periods.ts";
import type { PlanRows } from "./plan-rows.ts";
import type { RuleRows } from "./rule-rows.ts";
import { calendarSerial, withCalendar } from "./rules.ts";
import type { Calendar, Override, Policy, PolicySubject, Stamp } from "./types.ts";

/** Whether the subject has an anchor or a zone, and the copy in its override for a policy is missing or different. */
export function lacksCalendar(override: Override | undefined, { zone, anchor }: Calendar): boolean {
  return (
    (zone ?? anchor) !== undefined &&
    (override?.assigned?.zone !== zone || override?.assigned?.anchor !== anchor)
  );
}

/**
 * Returns the stored override with two more calendars. One edit of a plan can give a quota to a million subjects, whose anchors
 * then apply to it. And the anchor of a scheduled change applies from its time on, even before its timer has run.
 */
export function findOverride(
  rules: RuleRows,
  plans: PlanRows,
  { policy, subject }: PolicySubject,
): Override | undefined {
  let override = rules.override(policy, subject);
  if (!policy.plans || !policy.hasSubjectCalendars || !takesAnchor(policy.settings.unit)) return override;
  const { replanned } = policy;
  const isGained = replanned !== undefined && replanned.serial > (override?.calendars.at(-1)?.serial ?? 0);
  if (!isGained && plans.scheduled(subject)?.anchor === undefined) return override;
  const { plan, next, serial = 0, ...assigned } = plans.assignment(subject);
  const names = (name: string | undefined): boolean => plans.plan(name)?.limits.has(policy.name) === true;
  const { zone = assigned.zone, anchor = assigned.anchor } = override?.settings ?? {};
  if (isGained && names(plan) && lacksCalendar(override, assigned)) {
    const calendars = [...(override?.calendars ?? []), { ...replanned, zone, anchor }];
    override = { ...override, calendars, assigned: { zone: assigned.zone, anchor: assigned.anchor } };
  }
  if (next?.anchor === undefined || !names(next.plan ?? plan)) return override;
  return { calendars: [], ...override, scheduled: { since: next.from, serial, zone, anchor: next.anchor } };
}

/** The stamp of the calendar that a scheduled change brings. It does not depend on when the timer runs. */
export function scheduledStamp(policy: Policy, override: Override | undefined, since: number): Stamp {
  return { since, serial: calendarSerial(policy, override) + 1 };
}

export interface RulesTime {
  readonly time: number;
  readonly behavior: Behavior;
}

/** Like {@link findOverride}, with the calendar that `storeScheduledChange` would store at this time. A read cannot store it. */
export function findOverrideAt(
  rules: RuleRows,
  plans: PlanRows,
  owner: PolicySubject,
  { time, behavior }: RulesTime,
): Override | undefined {
  const { policy, subject } = owner;
  const override = findOverride(rules, plans, owner);
  if (!policy.plans || !policy.hasSubjectCalendars || !takesAnchor(policy.settings.unit)) return override;
  const next = plans.scheduled(subject);
  if (next === undefined || next.from > time || !behavior.toleratesLateTimers) return override;
  const { plan, zone, anchor } = plans.assignment(subject);
  const [had, has] = [plan, next.plan ?? plan].map((name) => plans.plan(name)?.limits.has(policy.name));
  const assigned = { zone, anchor: next.anchor ?? anchor };
  if (!has || (next.anchor === undefined && (had || !lacksCalendar(override, assigned)))) return override;
  const { scheduled: _, ...stored }: Override = override ?? { calendars: [] };
  const settings = stored.settings && { ...stored.settings, ...(next.anchor && { anchor: undefined }) };
  const calendars = withCalendar(stored.calendars, {
    ...scheduledStamp(policy, override, next.from),
    zone: settings?.zone ?? zone,
    anchor: settings?.anchor ?? assigned.anchor,
  });
  return "code" in calendars ? stored : { ...stored, settings, calendars, assigned };
}
