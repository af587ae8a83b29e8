/**
 * Builds the results and refusals that all kinds of changes share. The texts of refusals are stored for retries and
 * must be equal on all nodes, so do not reword them.
 */

import type { Changed, ExpectedRevision, MetLimit, Period } from "../../types.ts";
import { clampToInt64 } from "../../validate.ts";
import type { OpenCounter } from "./open-counters.ts";
import type { CommandRefusal, CounterTransaction } from "./transaction.ts";

/**
 * The revision for a change to `counter`. A command gives each counter at most one new revision.
 * @param base - the latest revision before the command.
 */
export function nextRevision(transaction: CounterTransaction, counter: OpenCounter, base: number): number {
  if (counter.revision > base) return counter.revision;
  transaction.totals.revision++;
  return transaction.totals.revision;
}

/** The revision that clients see: 0 if the counter does not exist. */
export function currentRevision(counter: OpenCounter): number {
  return counter.exists ? counter.revision : 0;
}

/** The result of a change. If the change set an expiry that has already passed, this also removes the counter. */
export function changedTo({ writeSet, totals }: CounterTransaction, counter: OpenCounter): Changed {
  const { revision, expiry } = counter;
  const result = toResult(counter, revision, true);
  if (expiry !== undefined && expiry <= totals.time) writeSet.expire(counter, revision);
  return result;
}

export function unchanged(counter: OpenCounter): Changed {
  return toResult(counter, currentRevision(counter), false);
}

function toResult({ key, value, expiry }: OpenCounter, revision: number, changed: boolean): Changed {
  return expiry === undefined
    ? { key, value, revision, changed }
    : { key, value, revision, changed, expiresAt: expiry };
}

export function withHold(
  { writeSet }: CounterTransaction,
  counter: OpenCounter,
  id: string,
  result: Changed,
): Changed {
  const row = writeSet.id(counter, id).hold;
  return row?.hold === undefined ? result : { ...result, hold: { by: row.hold.by, expiresAt: row.at } };
}

/** Adds the counter's current `held` to a result, unless that is 0. */
export function withHeld({ behavior, writeSet, totals }: CounterTransaction, result: Changed): Changed {
  if (!behavior.sumsHolds || (!totals.heldCounters && !writeSet.hasChangedHolds)) return result;
  const held = writeSet.held(writeSet.at(result.key));
  return held === 0n ? result : { ...result, held: clampToInt64(held) };
}

export const EXPIRY_PASSED: CommandRefusal = {
  code: "EXPIRY_PASSED",
  detail: "The expiry is in the past, so the count would be lost at once.",
};

/** The condition of a set protects a value that its caller has read, and the release of expired holds would change that value. */
export const HOLDS_PENDING: CommandRefusal = {
  code: "REVISION_MISMATCH",
  detail: "Expired holds are being released, and may change the counter. Read it again.",
};

export function eventTooLate({ name }: Period): CommandRefusal {
  return { code: "EVENT_TOO_LATE", detail: `The counter of the period ${name} has expired.` };
}

export function eventsDropped(key: string): CommandRefusal {
  const name = key.slice(key.lastIndexOf(":") + 1);
  const detail = `The period ${name} has dropped its events, because its keepEvents has expired.`;
  return { code: "EVENT_TOO_LATE", detail };
}

/** Whether a refusal comes from {@link eventTooLate} or {@link eventsDropped}, whose texts never change. */
export function isExpiredPeriod({
  code,
  detail,
}: {
  readonly code: string;
  readonly detail: string;
}): boolean {
  return code === "EVENT_TOO_LATE" && detail.endsWith(" has expired.");
}

/** Whether a policy's budget or quota has refused a resize, and not the request's `min` or `max`. */
export function isRefusedByPolicy({ budget, leftInQuota }: MetLimit): boolean {
  return budget !== undefined || leftInQuota !== undefined;
}

export function overflow(value: bigint, by: bigint): CommandRefusal {
  const detail = `The counter is at ${value}; adding ${by} would leave the signed 64-bit range.`;
  return { code: "COUNTER_OVERFLOW", detail };
}

export function isAt(counter: OpenCounter, expected: ExpectedRevision): boolean {
  return expected === "any" ? counter.exists : expected === currentRevision(counter);
}

export function mismatch(counter: OpenCounter, expected: ExpectedRevision): CommandRefusal {
  const code = "REVISION_MISMATCH";
  if (expected === "any") return { code, detail: "The counter does not exist, but was expected to." };
  if (!counter.exists) {
    return { code, detail: `The counter does not exist, but was expected at revision ${expected}.` };
  }
  if (expected === 0) {
    return {
      code,
      detail: `The counter exists at revision ${counter.revision}, but was expected not to exist.`,
    };
  }
  return { code, detail: `The counter is at revision ${counter.revision}, but was expected at ${expected}.` };
}
