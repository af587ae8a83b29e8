/** Decides whether a resize may raise a hold in a policy's period. */

import type { IdState, OpenCounter } from "../../storage/transaction/open-counters.ts";
import type { CommandRefusal, Transaction } from "../../storage/transaction/transaction.ts";
import { EntryState } from "../books/entry-state.ts";
import { describeLeast, leftInBudget, meetBudgets } from "../budgets/met-budgets.ts";

/** See `CounterTransaction`. */
export function refuseGrowth(
  transaction: Transaction,
  { key, value }: OpenCounter,
  held: IdState,
  by: bigint,
): CommandRefusal | undefined {
  if (!transaction.isPeriod(key)) return undefined;
  const state = new EntryState(transaction);
  const owner = state.splitKey(key);
  if (!owner?.policy.hasBudgets) return undefined;
  const exceeded = meetBudgets(state, owner, key, held.event?.labels).filter((met) => by > leftInBudget(met));
  const budget = describeLeast(exceeded, true);
  if (budget === undefined) return undefined;
  const detail = `The hold cannot grow by ${by}, because that would exceed the budget ${budget.name} of ${budget.max}.`;
  return { code: "LIMIT_REACHED", detail, limit: { value, budget } };
}
