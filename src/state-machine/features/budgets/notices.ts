/** The notices of budgets. A budget sends each threshold and its first refusal once in the running period. */

import { greater } from "../../../base/index.ts";
import type { Notified } from "../../storage/period-rows/budget-rows.ts";
import type { StoredPeriod } from "../../storage/period-rows/types.ts";
import type { PolicySubject } from "../../storage/rules/types.ts";
import type { Change } from "../books/view.ts";
import type { MetBudget } from "./met-budgets.ts";

export interface BudgetedPeriod {
  readonly owner: PolicySubject;
  readonly period: Pick<StoredPeriod, "name" | "from" | "until">;
}

/**
 * Returns undefined if no notice is due. The usage need not cross a threshold itself, because a new or lowered budget may have done so.
 * @param refused - the cost of a call that this budget has refused.
 */
export function findBudgetNotices(
  time: number,
  { owner, period }: BudgetedPeriod,
  met: MetBudget,
  refused?: bigint,
): Change | undefined {
  const { budget, used } = met;
  const { max } = budget.settings;
  const mayNotify =
    refused !== undefined || (budget.notifiesFrom !== undefined && used >= budget.notifiesFrom);
  if (!mayNotify || time < period.from || time >= period.until) return undefined;
  const before = budget.notified?.period === period.name ? budget.notified : undefined;
  const reportsRefusal = refused !== undefined && before?.hasRefused !== true && isSpent(met, refused);
  if (refused !== undefined && !reportsRefusal) return undefined;
  const reached = listReached(met, before?.percent ?? 0);
  if (reached.length === 0 && !reportsRefusal) return undefined;
  const notified: Notified = {
    period: period.name,
    percent: reached.at(-1) ?? before?.percent ?? 0,
    hasRefused: reportsRefusal || before?.hasRefused,
  };
  const { policy, subject } = owner;
  const notice = { time, policy: policy.name, subject, name: period.name, used, max, budget: budget.name };
  return {
    store(writer) {
      for (const percent of reached) writer.putNotice({ ...notice, percent });
      if (reportsRefusal)
        writer.putNotice({ ...notice, percent: undefined, left: greater(0n, max - used), cost: refused });
      writer.putBudget(owner, { ...budget, notified });
    },
  };
}

/** The thresholds above `notified` that the usage has reached. */
function listReached({ budget: { settings }, used }: MetBudget, notified: number): readonly number[] {
  const { max, notifyAt = [] } = settings;
  const reached: number[] = [];
  for (const percent of notifyAt) {
    if (percent <= notified) continue;
    if (100n * used < BigInt(percent) * max || max === 0n) break;
    reached.push(percent);
  }
  return reached;
}

/** As for a quota, a refusal is not reported if only holds cause it, or if the call exceeds the whole budget while smaller calls pass. */
function isSpent({ budget: { settings }, used }: MetBudget, cost: bigint): boolean {
  const left = greater(0n, settings.max - used);
  return cost > left && (left === 0n || cost <= settings.max);
}
