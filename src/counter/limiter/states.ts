/** Stores and removes the rows of limiter state. */

import { digestAdd, digestRemove } from "../../base/index.ts";
import type { Transaction } from "../apply/transaction.ts";
import { LIMIT_STATES } from "../working-set/limit-state-rows.ts";
import type { WorkingSet } from "../working-set/working-set.ts";
import type { LimitState } from "./types.ts";

/** Returns a row unless it has expired by `time`. */
export function liveState(workingSet: WorkingSet, key: string, time: number): LimitState | undefined {
  const row = workingSet.rows(LIMIT_STATES).get(key);
  return row !== undefined && row.at > time ? row : undefined;
}

/** Stores a row, or deletes it if it is already due. */
export function putState(transaction: Transaction, row: LimitState): void {
  const before = transaction.workingSet.rows(LIMIT_STATES).get(row.key);
  if (before !== undefined) removeState(transaction, before);
  if (row.at > transaction.totals.time) addState(transaction, row);
}

export function addState({ workingSet, totals }: Transaction, row: LimitState): void {
  workingSet.rows(LIMIT_STATES).put(row);
  totals.digest = digestAdd(totals.digest, LIMIT_STATES.hash(row));
  totals.limitStates = (totals.limitStates ?? 0) + 1;
}

export function removeState({ workingSet, totals }: Transaction, row: LimitState): void {
  workingSet.rows(LIMIT_STATES).delete(row);
  totals.digest = digestRemove(totals.digest, LIMIT_STATES.hash(row));
  totals.limitStates = (totals.limitStates ?? 0) - 1;
}

export function hasExpiredStates({
  workingSet,
  totals,
}: Pick<Transaction, "workingSet" | "totals">): boolean {
  return Boolean(totals.limitStates) && workingSet.rows(LIMIT_STATES).upTo(totals.time, 1).length > 0;
}
