/** The expiry of counters with a TTL, and of holds. */

import { defined } from "../../../base/index.ts";
import type { Expiry, ExpiryRow, Period } from "../../types.ts";
import { clampToInt64 } from "../../validate.ts";
import { ownerOf } from "../tables/id-sets.ts";
import type { OpenCounter } from "./open-counters.ts";
import type { CounterTransaction, Transaction } from "./transaction.ts";

export const NEVER: number = Number.POSITIVE_INFINITY;

/**
 * Converts an expiry to a timestamp, ms since 1970. A TTL starts at the end of `period`, or else at the time of the
 * current log entry.
 */
export function expiryTime({ totals }: CounterTransaction, expiry: Expiry, period?: Period): number {
  return "at" in expiry ? expiry.at : (period?.until ?? totals.time) + expiry.afterMs;
}

/**
 * Removes at most `rowsMax` expired counters and holds. Expired counters that remain are hidden from
 * reads. They are removed by a later log entry, or as soon as a command uses them.
 */
export function removeExpired(transaction: Transaction, rowsMax: number): void {
  const { workingSet, totals } = transaction;
  if (totals.ends === 0 || totals.nextEnd > totals.time) return;
  for (const row of workingSet.expiryRows.upTo(totals.time, rowsMax)) expireRow(transaction, row);
}

export function expireRow(transaction: Transaction, row: ExpiryRow): void {
  const { totals, writeSet } = transaction;
  if (row.generation !== undefined) writeSet.removeEarlierIds(row);
  else if (row.hold === undefined) writeSet.at(row.key);
  else {
    const counter = writeSet.at(ownerOf(row.key));
    const hold = writeSet.heldBy(counter, row);
    if (hold === undefined) return;
    totals.revision++;
    releaseHold(transaction, counter, hold, totals.revision);
  }
}

/**
 * Undoes a hold: subtracts its amount from the counter and forgets its `once` ID. The `min`
 * and `max` of the original add do not apply, and the new value is clamped to 64 bits. A hold that a set has
 * overridden is only forgotten.
 */
export function releaseHold(
  { writeSet, totals }: CounterTransaction,
  counter: OpenCounter,
  { at, hold }: ExpiryRow,
  revision: number,
): void {
  const { id, by } = defined(hold, "hold: the row describes a hold");
  // Before cluster version 4, a hold could have the expiry 0.
  const isOverridden = Math.max(1, at) <= writeSet.overriddenUntil(counter);
  writeSet.write(counter, isOverridden ? counter.value : clampToInt64(counter.value - by), revision);
  writeSet.putId(counter, id, { isPresent: false, hold: undefined });
  totals.holdsEnded++;
}
