import { lesser } from "../../../base/index.ts";
import type { BudgetVerdict, Verdict } from "../../types.ts";

type Amounts = Pick<Verdict, "capacity" | "extra" | "used" | "blockedUntil">;

/** The largest cost that fits the limit and the call's budgets. It is negative if one of them is exceeded. */
export function availableAmount(verdict: Amounts & Pick<Verdict, "budget">): bigint {
  const inQuota = availableInQuota(verdict);
  return verdict.budget === undefined ? inQuota : lesser(inQuota, availableInBudget(verdict.budget));
}

export function availableInQuota({ capacity, extra = 0n, used, blockedUntil }: Amounts): bigint {
  return blockedUntil === undefined ? capacity + extra - used : 0n;
}

export function availableInBudget({ max, used, held }: Pick<BudgetVerdict, "max" | "used" | "held">): bigint {
  return max - used - held;
}

export function isRefusal({ isExceeded, isEnforced }: Verdict): boolean {
  return isExceeded && isEnforced;
}
