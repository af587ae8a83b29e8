/** Reads of plans and assignments, and dry runs of their changes. */

import { findBehavior } from "../../behavior.ts";
import { PLANS } from "../../storage/rules/plan-rows.ts";
import { type Assignment, assignmentAt, type Plan } from "../../storage/rules/plan-types.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import { nextStamp } from "../../storage/rules/rules.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import type { AsEntry, Outcome } from "../../types.ts";
import { estimateEventsRead } from "../books/stored-balances.ts";
import type { Assign } from "./assignments.ts";
import { runPlanChange } from "./operations.ts";
import { listPolicies, type PutPlan } from "./plan-changes.ts";
import { PlanHistory } from "./plan-history.ts";

export type PlanQuery =
  /** Reads the named plans and those of the subject. Without `names`, reads all plans. */
  | {
      readonly kind: "plans";
      readonly names?: readonly string[];
      readonly subject?: string;
      /** Adds `calendarOwners`, and the plan that has these policies. */
      readonly withOwners?: true;
      /** Adds the plans that the subject has had from this time on, ms since 1970. */
      readonly since?: number | undefined;
    }
  | { readonly kind: "planChange"; readonly operation: PutPlan | Assign };

export type PlanAnswer =
  | {
      readonly kind: "plans";
      readonly plans: readonly Plan[];
      readonly assignment: Assignment;
      /** If the subject has an anchor or a zone but no plan: the policies to which these fields belong. */
      readonly calendarOwners?: readonly string[];
      /** With `since`: about how many events a change from that time can read. */
      readonly events: number | undefined;
      readonly time: number;
    }
  | { readonly kind: "planChange"; readonly outcome: Outcome };

type Query<Kind> = AsEntry & Extract<PlanQuery, { readonly kind: Kind }>;
type Answer<Kind> = Extract<PlanAnswer, { readonly kind: Kind }>;

export function previewPlanChange(
  workingSet: WorkingSet,
  { kind, operation, format }: Query<"planChange">,
  time: number,
): Answer<"planChange"> {
  return {
    kind,
    outcome: runPlanChange(
      workingSet,
      nextStamp({ ...workingSet.totals(), time }),
      operation,
      findBehavior(format),
    ),
  };
}

export function readPlans(workingSet: WorkingSet, query: Query<"plans">, time: number): Answer<"plans"> {
  const rows = workingSet.rows(PLANS);
  const { kind, names, subject, since } = query;
  const assignment = subject === undefined ? {} : assignmentAt(rows.assignment(subject), time);
  const earlier =
    subject === undefined || since === undefined
      ? []
      : new PlanHistory(workingSet, subject).plansSince(Math.min(since, time));
  const wanted = names && [
    ...new Set([...names, assignment.plan, assignment.next?.plan, ...earlier.map(({ name }) => name)]),
  ];
  const plans = wanted?.flatMap((name) => rows.plan(name) ?? []) ?? rows.plans();
  const events = countEvents(workingSet, query, plans, time);
  const { plan, anchor, zone } = assignment;
  if (!query.withOwners || subject === undefined || plan !== undefined || (anchor ?? zone) === undefined)
    return { kind, plans, assignment, events, time };
  const left = new PlanHistory(workingSet, subject).calendarPlan(assignment) ?? [];
  return {
    kind,
    plans: plans.concat(left),
    assignment,
    events,
    time,
    calendarOwners: listCalendarOwners(workingSet, subject),
  };
}

function countEvents(
  workingSet: WorkingSet,
  { subject, since }: Query<"plans">,
  plans: readonly Plan[],
  time: number,
): number | undefined {
  if (subject === undefined || since === undefined) return undefined;
  const owners = listPolicies(...plans.map(({ limits }) => limits)).flatMap((name) => {
    const policy = workingSet.rows(RULES).policy(name);
    return policy?.settings.unit === undefined ? [] : { policy, subject };
  });
  return estimateEventsRead(workingSet, owners, [since, time]);
}

/** Returns the policies of the subject's last plan. If that plan is deleted, returns those with a copy of the calendar, or else all. */
function listCalendarOwners(workingSet: WorkingSet, subject: string): string[] {
  const last = new PlanHistory(workingSet, subject).lastPlan();
  if (last?.plan !== undefined) return listPolicies(last.plan.limits);
  const rules = workingSet.rows(RULES);
  const all = rules.policies();
  const withCopy = all.filter((policy) => rules.override(policy, subject)?.assigned !== undefined);
  // A cancellation can bring an anchor to a subject that has never had a plan.
  return (withCopy.length > 0 || last === undefined ? withCopy : all).map(({ name }) => name);
}
