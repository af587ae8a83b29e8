/** Reads pages of budgets. */

import { PERIODS } from "../../storage/period-rows/period-rows.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import type { BudgetSettings } from "../../storage/rules/types.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import type { LabelSum } from "../../types.ts";

interface PageQuery {
  readonly policy: string;
  /** The `next` of the previous page. */
  readonly after?: string | undefined;
  readonly limit: number;
}

export type BudgetQuery =
  /** One subject's budgets, with their usage in the counter `key`. `name` selects one budget. */
  | (PageQuery & {
      readonly kind: "budgets";
      readonly subject: string;
      readonly key: string;
      readonly name?: string | undefined;
    })
  | (PageQuery & { readonly kind: "policyBudgets" });

/** Undefined if there is no such policy. */
type Page<Fields> =
  | {
      readonly budgets: readonly (BudgetSettings & { readonly name: string } & Fields)[];
      readonly next: string | undefined;
    }
  | undefined;

export type BudgetAnswer =
  | { readonly kind: "budgets"; readonly page: Page<LabelSum> }
  | { readonly kind: "policyBudgets"; readonly page: Page<{ readonly subject: string }> };

type Query<Kind> = Extract<BudgetQuery, { readonly kind: Kind }>;
type Answer<Kind> = Extract<BudgetAnswer, { readonly kind: Kind }>;

export function readBudgets(workingSet: WorkingSet, query: Query<"budgets">): Answer<"budgets"> {
  const { kind, subject, key, after = "", limit } = query;
  const policy = workingSet.rows(RULES).policy(query.policy);
  if (policy === undefined) return { kind, page: undefined };
  const rows = workingSet.rows(PERIODS).budgets;
  const owner = { policy, subject };
  const found =
    query.name === undefined
      ? rows.list(owner, after, limit + 1)
      : [rows.open(owner).get(query.name) ?? []].flat();
  const budgets = found
    .slice(0, limit)
    .map(({ name, settings }) => ({ name, ...settings, ...workingSet.budgetUsage(key, name) }));
  return { kind, page: { budgets, next: found.length > limit ? budgets.at(-1)?.name : undefined } };
}

export function readPolicyBudgets(
  workingSet: WorkingSet,
  { kind, policy: policyName, after = "", limit }: Query<"policyBudgets">,
): Answer<"policyBudgets"> {
  const policy = workingSet.rows(RULES).policy(policyName);
  if (policy === undefined) return { kind, page: undefined };
  const found = workingSet.rows(PERIODS).budgets.listAll(policy, after, limit + 1);
  const budgets = found
    .slice(0, limit)
    .map(({ subject, name, settings }) => ({ subject, name, ...settings }));
  const last = found.length > limit ? budgets.at(-1) : undefined;
  return { kind, page: { budgets, next: last && `${last.subject}:${last.name}` } };
}
