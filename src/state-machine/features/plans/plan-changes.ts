/** Decides a change of a plan. A log entry and a dry run share this code. */

import { defined } from "../../../base/index.ts";
import { planSeries } from "../../storage/period-rows/row-ids.ts";
import { takesAnchor } from "../../storage/periods/periods.ts";
import { PLANS } from "../../storage/rules/plan-rows.ts";
import { PLANS_MAX, type PlanLimits } from "../../storage/rules/plan-types.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import { limitProblem, POLICY_CHANGED } from "../../storage/rules/rules.ts";
import type { Stamp } from "../../storage/rules/types.ts";
import type { CommandRefusal, Transaction } from "../../storage/transaction/transaction.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import { recordMax } from "../books/max-changes.ts";
import { recordChange } from "../changes/records.ts";
import type { Decided } from "./override-changes.ts";

/** The part of a change of a plan or a subject that lets the state machine enforce the caller's permissions. */
export interface Authorized {
  /**
   * The policies for which the front end has checked the caller's permission. The change is refused with POLICY_CHANGED if it
   * concerns any other. This list is not part of the fingerprint.
   */
  readonly policies: readonly string[];
}

export interface PutPlan extends Authorized {
  readonly kind: "plan";
  readonly name: string;
  /** Undefined deletes the plan. */
  readonly limits: PlanLimits | undefined;
}

export interface PlanResult {
  readonly before: PlanLimits | undefined;
  readonly subjects: number;
}

export function listPolicies(...plans: readonly (PlanLimits | undefined)[]): string[] {
  return [...new Set(plans.flatMap((limits) => [...(limits?.keys() ?? [])]))];
}

export function planConflict(detail: string): CommandRefusal {
  return { code: "PLAN_CONFLICT", detail };
}

export function decidePlan(
  workingSet: WorkingSet,
  stamp: Stamp,
  { name, limits, policies }: PutPlan,
): Decided<PlanResult> {
  const plans = workingSet.rows(PLANS);
  const rules = workingSet.rows(RULES);
  const { id = stamp.serial, limits: before, subjects = 0 } = plans.plan(name) ?? {};
  const concerned = listPolicies(before, limits);
  if (concerned.some((policy) => !policies.includes(policy))) return POLICY_CHANGED;
  if (limits === undefined && subjects > 0)
    return planConflict("Subjects have this plan, or are scheduled to. Give them another plan first.");
  if (before === undefined && limits !== undefined && plans.plans().length >= PLANS_MAX)
    return planConflict(`There are ${PLANS_MAX} plans, the most possible.`);
  for (const [policy, limit] of limits ?? []) {
    const settings = rules.policy(policy)?.settings;
    if (settings === undefined) return { code: "POLICY_NOT_FOUND", detail: `There is no policy ${policy}.` };
    const problem = limitProblem(settings, limit);
    if (problem !== undefined)
      return planConflict(`The limit does not fit the policy ${policy}: ${problem}.`);
  }
  const store = (transaction: Transaction): void => {
    const { totals } = transaction;
    for (const policyName of concerned) {
      const policy = defined(rules.policy(policyName), "plans: the policies of a plan exist");
      const old = before?.get(policyName);
      const current = limits?.get(policyName);
      const movesCalendars =
        (old === undefined || current === undefined) &&
        subjects > 0 &&
        takesAnchor(policy.settings.unit) &&
        transaction.behavior.calendarsFollowPlans;
      rules.putPolicy(totals, policyName, {
        ...recordMax(transaction, policy, planSeries(id), {
          ...stamp,
          before: old?.max,
          after: current?.max,
        }),
        ...(movesCalendars && { replanned: stamp, hasSubjectCalendars: true }),
        plans: (policy.plans ?? 0) + Number(current !== undefined) - Number(old !== undefined),
      });
    }
    plans.putPlan(totals, name, limits && { name, id, limits, subjects });
    totals.ruleChanges = stamp.serial;
    recordChange(transaction, { kind: "plan", name, policies: concerned, before, after: limits, subjects });
  };
  return { before, subjects, store };
}
