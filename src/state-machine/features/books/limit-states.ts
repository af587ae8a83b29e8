/** Stores and removes the rows of limiter state. */

import { digestAdd, digestRemove } from "../../../base/index.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";
import type { LimitState } from "../../storage/working-set/limit-state-rows.ts";
import { LIMIT_STATES } from "../../storage/working-set/limit-state-rows.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";

/* These begin the key of a row that schedules the removal of a set. No key of a counter begins with a control character. */
export const RULE_CLEANUP = "\u0001";
export const PERIOD_CLEANUP = "\u0003";
/** Begins the key of a sweep's cursor, which continues with `POLICY:LINEAGE:` and the ID of the last visited row. */
export const EXPIRY_SWEEP = "\u0005";

/** A set can have a million rows, so later entries remove them. Nothing can reach them in the meantime. */
export function scheduleCleanup(
  transaction: Transaction,
  table: typeof RULE_CLEANUP | typeof PERIOD_CLEANUP | typeof EXPIRY_SWEEP,
  set: string,
): void {
  const key = table + set;
  if (transaction.workingSet.rows(LIMIT_STATES).get(key) === undefined)
    addState(transaction, { key, since: 0, used: 0n, rest: 0n, at: 0 });
}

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

function addState({ workingSet, totals }: Transaction, row: LimitState): void {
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
