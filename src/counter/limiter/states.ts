/** Stores and removes the rows of limiter state, and the overrides of deleted policies. */

import { digestAdd, digestRemove } from "../../base/index.ts";
import type { Transaction } from "../apply/transaction.ts";
import { LIMIT_STATES } from "../working-set/limit-state-rows.ts";
import { overrideSet, RULES } from "../working-set/rule-rows.ts";
import type { WorkingSet } from "../working-set/working-set.ts";
import type { LimitState, Policy } from "./types.ts";

/** Begins the key of a row that schedules the removal of a set of overrides. No other key begins with a control character. */
const CLEANUP = "\u0001";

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

function removeState({ workingSet, totals }: Transaction, row: LimitState): void {
  workingSet.rows(LIMIT_STATES).delete(row);
  totals.digest = digestRemove(totals.digest, LIMIT_STATES.hash(row));
  totals.limitStates = (totals.limitStates ?? 0) - 1;
}

/** A policy can have a million overrides, so later entries remove them. Nothing can reach them in the meantime. */
export function scheduleCleanup(transaction: Transaction, policy: Policy): void {
  addState(transaction, { key: CLEANUP + overrideSet(policy), since: 0, used: 0n, rest: 0n, at: 0 });
}

/** Removes at most `budget` expired rows and as many overrides. Expired rows are invisible, so no entry is written for them. */
export function removeExpiredStates(transaction: Transaction, budget: number): void {
  const { workingSet, totals } = transaction;
  let overrides = budget;
  for (const row of workingSet.rows(LIMIT_STATES).upTo(totals.time, budget)) {
    if (row.key.startsWith(CLEANUP)) {
      overrides -= workingSet.rows(RULES).removeOverrides(totals, row.key.slice(CLEANUP.length), overrides);
      if (overrides === 0) continue;
    }
    removeState(transaction, row);
  }
}

export function hasExpiredStates({ workingSet, totals }: Transaction): boolean {
  return Boolean(totals.limitStates) && workingSet.rows(LIMIT_STATES).upTo(totals.time, 1).length > 0;
}
