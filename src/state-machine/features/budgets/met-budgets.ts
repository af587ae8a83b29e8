/** Finds the budgets that a call meets, and how much each has left. Checks and resizes share this code. */

import { TOTAL_BUDGET } from "../../../base/index.ts";
import type { Labels } from "../../labels.ts";
import type { Budget } from "../../storage/period-rows/budget-rows.ts";
import type { PolicySubject } from "../../storage/rules/types.ts";
import type { BudgetVerdict } from "../../types.ts";
import { clampToInt64 } from "../../validate.ts";
import type { LimitView } from "../books/view.ts";

/** A budget, with its usage in one period. */
export interface MetBudget {
  readonly budget: Budget;
  used: bigint;
  held: bigint;
}

const NONE: readonly MetBudget[] = [];

/** `total` comes first, and the others are sorted by name. @param key - the period's counter. */
export function meetBudgets(
  view: LimitView,
  owner: PolicySubject,
  key: string,
  labels: Labels | undefined,
): readonly MetBudget[] {
  if (!view.periods.mayHaveBudgets(owner)) return NONE;
  const budgets = view.periods.budgets.open(owner);
  const met: MetBudget[] = [];
  for (let at = -1; at < (labels?.length ?? 0); at++) {
    const name = at < 0 ? TOTAL_BUDGET : (labels?.[at] as string);
    const budget = budgets.get(name);
    if (budget === undefined) continue;
    const { used, held } = view.budgetUsage(key, name);
    met.push({ budget, used, held });
  }
  return met;
}

/** Negative if the budget is overdrawn. */
export function leftInBudget({ budget, used, held }: MetBudget): bigint {
  return budget.settings.max - used - held;
}

/** Describes the first of the budgets with the least left. */
export function describeLeast(budgets: readonly MetBudget[], isExceeded: boolean): BudgetVerdict | undefined {
  let least: MetBudget | undefined;
  let leastLeft = 0n;
  for (const met of budgets) {
    const left = leftInBudget(met);
    if (least !== undefined && left >= leastLeft) continue;
    least = met;
    leastLeft = left;
  }
  if (least === undefined) return undefined;
  const { name, settings } = least.budget;
  return {
    name,
    max: settings.max,
    used: clampToInt64(least.used),
    held: clampToInt64(least.held),
    isExceeded,
  };
}
