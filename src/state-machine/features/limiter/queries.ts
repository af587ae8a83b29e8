/** Reads of policies and overrides, and dry runs of their changes. */

import { findBehavior } from "../../behavior.ts";
import { PERIODS } from "../../storage/period-rows/period-rows.ts";
import { findOverrideAt } from "../../storage/rules/plan-calendars.ts";
import { PLANS } from "../../storage/rules/plan-rows.ts";
import type { PlanLimit } from "../../storage/rules/plan-types.ts";
import { type OverridePage, RULES } from "../../storage/rules/rule-rows.ts";
import { nextStamp } from "../../storage/rules/rules.ts";
import type { Override, Policy } from "../../storage/rules/types.ts";
import { refused } from "../../storage/transaction/transaction.ts";
import type { LimitState } from "../../storage/working-set/limit-state-rows.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import type { AsEntry, Outcome } from "../../types.ts";
import { liveState } from "../books/limit-states.ts";
import { decideBudget, type PutBudget } from "../budgets/budget-changes.ts";
import { toBudgetOutcome } from "../budgets/operation.ts";
import { isStray } from "../direct-writes/estimated-periods.ts";
import { splitPeriodKey } from "../direct-writes/guards.ts";
import type { PutOverride } from "../plans/override-changes.ts";
import { stateKey } from "./meters.ts";
import { toRuleOutcome } from "./operations/policy.ts";
import { decideRuleChange, type PutPolicy } from "./rule-changes.ts";

export type LimiterQuery =
  | {
      readonly kind: "rules";
      readonly subjects: readonly { readonly policy: string; readonly subject?: string }[];
    }
  | { readonly kind: "ruleChange"; readonly operation: PutPolicy | PutOverride | PutBudget }
  /** `withDeleted` appends the deleted policies whose periods are still stored. */
  | { readonly kind: "policies"; readonly withDeleted?: true }
  /** Reads the claims of counters (see period-target.ts). `skipsStored` leaves out the counters with a stored period. */
  | { readonly kind: "claims"; readonly keys: readonly string[]; readonly skipsStored?: true }
  | {
      readonly kind: "overrides";
      readonly policy: string;
      readonly after?: string | undefined;
      readonly limit: number;
    };

export interface SubjectRules {
  readonly policy: Policy | undefined;
  readonly override: Override | undefined;
  readonly planned?: PlanLimit | undefined;
}

export type LimiterAnswer =
  | { readonly kind: "ruleChange"; readonly outcome: Outcome }
  /** No later entry has a time before `appliedTime`, unless the clock is reset. */
  | {
      readonly kind: "rules";
      readonly rules: readonly SubjectRules[];
      readonly time: number;
      readonly appliedTime: number;
    }
  /** Has only the counters that exist, and are no strays. */
  | { readonly kind: "claims"; readonly claims: ReadonlyMap<string, LimitState | undefined> }
  | { readonly kind: "policies"; readonly policies: readonly Policy[] }
  /** `page` is undefined if there is no such policy. */
  | { readonly kind: "overrides"; readonly page: OverridePage | undefined };

type Query<Kind> = AsEntry & Extract<LimiterQuery, { readonly kind: Kind }>;
type Answer<Kind> = Extract<LimiterAnswer, { readonly kind: Kind }>;

export function readPolicies(
  workingSet: WorkingSet,
  { kind, withDeleted }: Query<"policies">,
): Answer<"policies"> {
  const rules = workingSet.rows(RULES);
  return {
    kind,
    policies: withDeleted ? [...rules.policies(), ...rules.deletedPolicies()] : rules.policies(),
  };
}

export function readOverrides(workingSet: WorkingSet, query: Query<"overrides">): Answer<"overrides"> {
  const rules = workingSet.rows(RULES);
  const policy = rules.policy(query.policy);
  return { kind: "overrides", page: policy && rules.overrides(policy, query.after, query.limit) };
}

export function readClaims(workingSet: WorkingSet, query: Query<"claims">, time: number): Answer<"claims"> {
  const now = { time, behavior: findBehavior(query.format) };
  const isSkipped = (key: string): boolean => {
    const split = splitPeriodKey(workingSet, key);
    if (split === undefined) return false;
    if (isStray(workingSet, now, split)) return true;
    return (
      query.skipsStored === true && workingSet.rows(PERIODS).exactPeriod(split, split.name) !== undefined
    );
  };
  const keys = query.keys.filter((key) => workingSet.read(key) !== undefined && !isSkipped(key));
  const claim = (key: string): LimitState | undefined => liveState(workingSet, stateKey(key, "claim"), time);
  return { kind: "claims", claims: new Map(keys.map((key) => [key, claim(key)])) };
}

export function readRules(workingSet: WorkingSet, query: Query<"rules">, time: number): Answer<"rules"> {
  const rows = workingSet.rows(RULES);
  const behavior = findBehavior(query.format);
  const rules = query.subjects.map(({ policy: name, subject }) => {
    const policy = rows.policy(name);
    if (policy === undefined || subject === undefined)
      return { policy, override: undefined, planned: undefined };
    const planned = policy.plans ? workingSet.rows(PLANS).limit(policy, subject, time) : undefined;
    return {
      policy,
      override: findOverrideAt(rows, workingSet.rows(PLANS), { policy, subject }, { time, behavior }),
      planned,
    };
  });
  return {
    kind: "rules",
    rules,
    time,
    appliedTime: workingSet.totals().time,
  };
}

export function previewRuleChange(
  workingSet: WorkingSet,
  query: Query<"ruleChange">,
  time: number,
): Answer<"ruleChange"> {
  const { operation, format } = query;
  if (operation.kind === "budget")
    return { kind: query.kind, outcome: toBudgetOutcome(decideBudget(workingSet, operation)) };
  const decision = decideRuleChange(
    workingSet,
    nextStamp({ ...workingSet.totals(), time }),
    operation,
    findBehavior(format),
  );
  return { kind: query.kind, outcome: "code" in decision ? refused(decision) : toRuleOutcome(decision) };
}
