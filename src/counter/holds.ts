/** Confirms, releases and resizes holds. A hold is a temporary add: add.ts creates it, and expiry.ts undoes it. */

import { defined } from "../base/index.ts";
import { limitReached, resolve } from "./add.ts";
import { expiryTime, releaseHold } from "./expiry.ts";
import { CLOCK_SKEW, candidateKeys } from "./period-choice.ts";
import { changedTo, EXPIRY_PASSED, nextRevision, overflow, unchanged, withHold } from "./results.ts";
import type { CommandRefusal, Transaction } from "./transaction.ts";
import type { Add, Changed, ExpiryRow, ResizeHold, ResolveHold } from "./types.ts";
import { clampToInt64 } from "./validate.ts";
import type { OpenCounter } from "./write-set.ts";

const NO_HOLD: CommandRefusal = {
  code: "HOLD_NOT_FOUND",
  detail: "There is no such hold: it has ended, was given back, or was never made.",
};
const NOT_RELEASABLE: CommandRefusal = {
  code: "HOLD_NOT_FOUND",
  detail: "This member was confirmed, or never held anything, so it cannot be given back.",
};

/** @param base - the latest revision before the command. */
export function tryResolveHold(
  transaction: Transaction,
  change: ResolveHold,
  base: number,
): Changed | CommandRefusal {
  const { id, confirms } = change;
  const counter = findCounter(transaction, change);
  if (counter === undefined) return CLOCK_SKEW;
  const { isPresent, hold } = transaction.writeSet.id(counter, id);
  // Repeating a confirm or release changes nothing.
  if (hold === undefined && isPresent === confirms) return unchanged(counter);
  if (hold === undefined) return confirms ? NO_HOLD : NOT_RELEASABLE;
  if (confirms && hold.at <= transaction.totals.time) return NO_HOLD;
  const held = heldAmount(hold);
  const kept = confirms ? (change.by ?? held) : 0n;
  if (held < 0n ? kept < held || kept > 0n : kept > held || kept < 0n)
    return { code: "HOLD_TOO_SMALL", detail: `The hold is for ${held}, so ${kept} cannot be confirmed.` };
  const revision = nextRevision(transaction, counter, base);
  if (confirms) {
    transaction.writeSet.write(counter, clampToInt64(counter.value - (held - kept)), revision);
    transaction.writeSet.putId(counter, id, { isPresent: true, hold: undefined });
  } else releaseHold(transaction, counter, hold, revision);
  return changedTo(transaction, counter);
}

/** @param base - the latest revision before the command. */
export function tryResizeHold(
  transaction: Transaction,
  change: ResizeHold,
  base: number,
): Changed | CommandRefusal {
  const { writeSet, totals } = transaction;
  const { id, by, expiry } = change;
  const counter = findCounter(transaction, change);
  if (counter === undefined) return CLOCK_SKEW;
  const { hold } = writeSet.id(counter, id);
  if (hold === undefined || hold.at <= totals.time) return NO_HOLD;
  const at = expiry === undefined ? hold.at : expiryTime(transaction, expiry);
  if (at <= totals.time) return EXPIRY_PASSED;
  const difference = by - heldAmount(hold);
  if (difference === 0n && at === hold.at) return withHold(transaction, counter, id, unchanged(counter));
  if (difference !== 0n) {
    const add: Add = { ...change, kind: "add", by: difference };
    const goal = resolve(counter, add, transaction.format);
    if (goal === "overflow") return overflow(counter.value, difference);
    // A hold stays in its period, so the refusal must not suggest waiting for the next period.
    if (typeof goal === "object")
      return limitReached(transaction, { counter, period: undefined }, add, goal.passed);
  }
  writeSet.write(counter, counter.value + difference, nextRevision(transaction, counter, base));
  writeSet.putId(counter, id, { isPresent: true, hold: { ...hold, at, hold: { id, by } } });
  return withHold(transaction, counter, id, changedTo(transaction, counter));
}

function heldAmount({ hold }: ExpiryRow): bigint {
  return defined(hold, "hold: the row describes a hold").by;
}

/**
 * Finds the counter that has the hold. With `per`, this prefers a period in which the ID is held, then a period in which
 * the ID is confirmed, so that a repeated confirmation succeeds. Undefined if the period is unknown (see CLOCK_SKEW).
 */
function findCounter(transaction: Transaction, change: ResolveHold | ResizeHold): OpenCounter | undefined {
  const { writeSet } = transaction;
  const counters = candidateKeys(transaction, change).map((key) => writeSet.at(key));
  if (counters.length < 2) return counters[0];
  return (
    counters.find((counter) => writeSet.id(counter, change.id).hold !== undefined) ??
    counters.find((counter) => writeSet.id(counter, change.id).isPresent) ??
    counters[0]
  );
}
