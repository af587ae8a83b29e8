import type { VNode } from "preact";
import type { SubjectUsage } from "../../client/index.ts";
import { isBudgetSpent } from "../limits/read-usage.ts";

/** Warns in a dialog that its change will not end the subject's refusals. */
export function SpentBudget(usage: SubjectUsage): VNode | null {
  if (!isBudgetSpent(usage)) return null;
  return <p class="change-caution">The total budget is spent, so calls stay refused until you raise it.</p>;
}
