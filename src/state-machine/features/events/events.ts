/** Events: `once` IDs that remember their amount, their time and their result. An ID is free, held or recorded. */

import { mergeLabels } from "../../labels.ts";
import type { IdState, OpenCounter } from "../../storage/transaction/open-counters.ts";
import type { CommandRefusal, CounterTransaction } from "../../storage/transaction/transaction.ts";
import type { EventRecord, EventResult, EventState } from "../../types.ts";
import { clampToInt64 } from "../../validate.ts";

export function otherAmount(recorded: bigint): CommandRefusal {
  return { code: "EVENT_CONFLICT", detail: `The event was recorded with the amount ${recorded}.` };
}

export const NOT_RESERVABLE: CommandRefusal = {
  code: "EVENT_CONFLICT",
  detail: "This ID is recorded, so it cannot be reserved again. Use a new ID.",
};

/** @param held - the amount that the ID holds; undefined if it is recorded. */
export function usedId(held: bigint | undefined): CommandRefusal {
  if (held === undefined) return NOT_RESERVABLE;
  return { code: "EVENT_CONFLICT", detail: `This ID holds ${held}. Send that amount, or resize the hold.` };
}

export function heldUnder(label: string): CommandRefusal {
  return {
    code: "EVENT_CONFLICT",
    detail: `This ID is held with the label ${label}. Send that label, or release the hold first.`,
  };
}

export function recordedUnder(label: string): CommandRefusal {
  return {
    code: "EVENT_CONFLICT",
    detail: `The event was recorded with the label ${label}, and stays billed. Give another event its own ID.`,
  };
}

export const NOT_ALLOCATED: CommandRefusal = {
  code: "EVENT_CONFLICT",
  detail: "This ID is held, or was counted without allocating numbers.",
};

type NewEvent = Pick<EventRecord, "by" | "requested"> & Pick<EventState, "at" | "label" | "labels">;

/** Appends an event to the statement, and ends its hold. The counter must have its new value and revision already. */
export function recordEvent(
  { writeSet, totals }: CounterTransaction,
  counter: OpenCounter,
  id: string,
  { at, label, labels, by, requested }: NewEvent,
): void {
  const { hold, event } = writeSet.id(counter, id);
  const record = {
    position: writeSet.sum(counter, "events").count + 1,
    by,
    requested,
    reserved: hold?.hold?.by,
    time: totals.time,
    value: counter.value,
    held: clampToInt64(writeSet.held(counter) - (hold?.hold?.by ?? 0n)),
    revision: counter.revision,
  };
  writeSet.putId(counter, id, {
    isPresent: true,
    hold: undefined,
    event: { at, label: label ?? event?.label, labels: mergeLabels(event?.labels, labels), record },
  });
}

/** Makes a hold permanent with the amount `by`. The hold of an event is recorded in the statement. */
export function keepHold(
  transaction: CounterTransaction,
  counter: OpenCounter,
  id: string,
  by: bigint,
): void {
  const { event } = transaction.writeSet.id(counter, id);
  if (event === undefined) transaction.writeSet.putId(counter, id, { isPresent: true, hold: undefined });
  else recordEvent(transaction, counter, id, { at: event.at, by, requested: by });
  transaction.writeSet.noteUsage(counter, by, event?.at, by, event?.labels);
}

/** The result of a request that repeats an ID. @param at - a timestamp in the period, for a hold that `once` has made. */
export function repeatedEvent({ hold, event }: Pick<IdState, "hold" | "event">, at: number): EventResult {
  if (hold !== undefined) return { isHeld: true, isDuplicate: true, by: hold.hold?.by, at: event?.at ?? at };
  return { isHeld: false, isDuplicate: true, by: event?.record?.by, at: event?.at };
}

/**
 * The timestamp of an event, which lies in the period in which the event counts.
 * @param given - the timestamp in the request.
 * @param until - the end of that period, which may be the one before the request's period.
 */
export function eventTime(
  time: number,
  { given, reserved }: Readonly<Record<"given" | "reserved", number | undefined>>,
  until: number = Number.POSITIVE_INFINITY,
): number {
  return given !== undefined && given < until ? given : Math.min(reserved ?? given ?? time, until - 1);
}
