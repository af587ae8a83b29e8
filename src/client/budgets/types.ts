/** The arguments and results of `client.budgets`. */

import type { Int64 } from "../encoding/checks.ts";
import type * as wire from "../encoding/wire.ts";
import type { CallOptions } from "../types.ts";

export interface BudgetSettings {
  /** The most that may be recorded and reserved in one period. */
  readonly max: Int64;
  /**
   * Up to 10 percentages of `max`. Recorded usage that reaches one stores a notice. If this is omitted, the budget keeps its
   * percentages. Null removes them.
   */
  readonly notifyAt?: readonly number[] | null | undefined;
}

export interface PolicyBudgetsOptions extends CallOptions {
  /** The page size: 1 to 1,000, 100 by default. */
  readonly limit?: number;
  /** The `cursor` of the previous page. */
  readonly cursor?: string | undefined;
}

export interface BudgetsOptions extends PolicyBudgetsOptions {
  /** Reads only the budget with this name. */
  readonly name?: string | undefined;
}

export type Budget = wire.Budget;
export type BudgetChange = wire.BudgetChange;
export type CallBudget = wire.CallBudget;
export type PolicyBudget = wire.PolicyBudget;

export interface BudgetPage<Item = Budget> {
  readonly budgets: readonly Item[];
  /** Pass this as the option `cursor` to get the next page. Undefined on the last page. */
  readonly cursor: string | undefined;
}
