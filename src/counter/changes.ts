/** Applies one change to a counter: set, delete or expire. Adds are in add.ts, and changes to holds in holds.ts. */

import { assert, assertNever } from "../base/index.ts";
import { tryAdd } from "./add.ts";
import { expiryTime, NEVER } from "./expiry.ts";
import { tryResizeHold, tryResolveHold } from "./holds.ts";
import { changedTo, currentRevision, mismatch, nextRevision, unchanged } from "./results.ts";
import type { CommandRefusal, Transaction } from "./transaction.ts";
import type { Change, Changed, Delete, ExpectedRevision, SetExpiry, SetValue } from "./types.ts";
import { isInt64 } from "./validate.ts";
import type { OpenCounter } from "./write-set.ts";

/**
 * Applies a change, or returns why it is refused.
 * @param base - the latest revision before the command. A command gives each counter at most one new revision.
 */
export function tryChange(transaction: Transaction, change: Change, base: number): Changed | CommandRefusal {
  switch (change.kind) {
    case "add":
      return tryAdd(transaction, change, base);
    case "set":
      return trySet(transaction, change, base);
    case "delete":
      return tryDelete(transaction, change, base);
    case "expire":
      return trySetExpiry(transaction, change, base);
    case "resolveHold":
      return tryResolveHold(transaction, change, base);
    case "resizeHold":
      return tryResizeHold(transaction, change, base);
    default:
      return assertNever(change);
  }
}

function trySet(
  transaction: Transaction,
  { key, value, ifRevision, expiry, keepExpiry }: SetValue,
  base: number,
): Changed | CommandRefusal {
  assert(isInt64(value), "set: the value is in the range of a counter");
  const counter = transaction.writeSet.at(key);
  if (ifRevision !== undefined && !isAt(counter, ifRevision)) return mismatch(counter, ifRevision);
  const kept = keepExpiry === true ? counter.expiry : undefined;
  const expiresAt = expiry === undefined ? kept : expiryTime(transaction, expiry);
  if (counter.exists && counter.value === value && counter.expiry === expiresAt) return unchanged(counter);
  transaction.writeSet.write(counter, value, nextRevision(transaction, counter, base));
  if (counter.expiry !== expiresAt) transaction.writeSet.setExpiry(counter, expiresAt);
  return changedTo(transaction, counter);
}

function tryDelete(
  transaction: Transaction,
  { key, ifRevision }: Delete,
  base: number,
): Changed | CommandRefusal {
  const counter = transaction.writeSet.at(key);
  if (ifRevision !== undefined && !isAt(counter, ifRevision)) return mismatch(counter, ifRevision);
  if (!counter.exists) return unchanged(counter);
  transaction.writeSet.remove(counter, nextRevision(transaction, counter, base));
  return changedTo(transaction, counter);
}

function trySetExpiry(
  transaction: Transaction,
  { key, expiry, ifRevision, ifExpiry }: SetExpiry,
  base: number,
): Changed | CommandRefusal {
  const counter = transaction.writeSet.at(key);
  if (ifRevision !== undefined && !isAt(counter, ifRevision)) return mismatch(counter, ifRevision);
  if (!counter.exists) return { code: "COUNTER_NOT_FOUND", detail: "There is no such counter." };
  const expiresAt = expiry === undefined ? undefined : expiryTime(transaction, expiry);
  if (ifExpiry !== undefined && !meetsCondition(counter.expiry, ifExpiry, expiresAt)) {
    return { code: "REVISION_MISMATCH", detail: "The counter has another end than was expected." };
  }
  if (counter.expiry === expiresAt) return unchanged(counter);
  transaction.writeSet.write(counter, counter.value, nextRevision(transaction, counter, base));
  transaction.writeSet.setExpiry(counter, expiresAt);
  return changedTo(transaction, counter);
}

function meetsCondition(
  before: number | undefined,
  condition: NonNullable<SetExpiry["ifExpiry"]>,
  after: number = NEVER,
): boolean {
  if (condition === "none") return before === undefined;
  if (condition === "some") return before !== undefined;
  if (condition === "sooner") return before !== undefined && after < before;
  return condition === "later" ? after > (before ?? NEVER) : after < (before ?? NEVER);
}

function isAt(counter: OpenCounter, expected: ExpectedRevision): boolean {
  return expected === "any" ? counter.exists : expected === currentRevision(counter);
}
