/** A budget as the responses to checks, usage events and resizes show it. */

import { INT64_MAX, printString } from "../../base/index.ts";
import type { ResponseBody } from "../../node/schemas/index.ts";
import { availableInBudget, type BudgetVerdict } from "../../state-machine/index.ts";
import { formatValue } from "./response-bodies.ts";

export function remainingInBudget(budget: Pick<BudgetVerdict, "max" | "used" | "held">): bigint {
  return toRemaining(availableInBudget(budget));
}

/** Limits an available amount to what a response can have as `remaining`. */
export function toRemaining(available: bigint): bigint {
  return available < 0n ? 0n : available > INT64_MAX ? INT64_MAX : available;
}

export function describeBudget(budget: BudgetVerdict): ResponseBody<"CallBudget"> {
  const { name, isExceeded, max, used, held } = budget;
  return { name, allowed: !isExceeded, max, used, held, remaining: remainingInBudget(budget) };
}

/** Like {@link describeBudget}, as a JSON field that starts with a comma. */
export function budgetField(
  budget: BudgetVerdict | undefined,
  field: "budget" | "totalBudget" = "budget",
): string {
  if (budget === undefined) return "";
  const { name, isExceeded, max, used, held } = budget;
  const amounts = `"max":${formatValue(max)},"used":${formatValue(used)},"held":${formatValue(held)}`;
  return `,"${field}":{"name":${printString(name)},"allowed":${!isExceeded},${amounts},"remaining":${formatValue(remainingInBudget(budget))}}`;
}
