/** The counters of the naive model, and the rules for events that increments and limit checks share. */

import { INT64_MAX, INT64_MIN } from "../../../src/base/index.ts";
import type {
  EventResult,
  ExpiryRow,
  Labels,
  ListedEvent,
  SmallValue,
} from "../../../src/state-machine/index.ts";

/** The rules for events, which the model reports when they decide an outcome. */
export const ADD_EVENT_CASES = [
  "events recorded",
  "events repeated",
  "events repeated with another amount",
  "events repeated in the previous period",
  "events whose ID once had recorded",
  "reservations repeated",
  "reservations of a recorded event",
  "holds settled for less",
  "holds settled for more",
  "holds settled in the previous period",
  "settlements refused by a limit",
  "events cut short by a limit",
  "allocations repeated",
  "allocations refused",
  "batches with a new and a repeated event",
  "batches with two amounts for one ID",
  "holds made permanent by once",
  "holds of events confirmed",
  "confirmations repeated with another amount",
] as const;

export const LIMIT_EVENT_CASES = [
  "checks that recorded an event",
  "checks that reserved",
  "checks that settled a hold",
  "checks that settled in an earlier period",
  "checks that were duplicates",
  "checks that were duplicates in a closed period",
  "checks with another amount",
  "checks refused by a closed period",
  "checks refused by a period that closed under a shorter lateEvents",
  "holds cut short by the closing of their period",
  "usage above the limit",
  "lateEvents refused because counters would expire first",
] as const;

/** These rules need payload format 13. */
export const SAFE_HOLD_CASES = [
  "renewals of a lost hold refused",
  "amounts with the other sign refused",
  "resizes stopped at 0",
] as const;

export type EventCase = (typeof ADD_EVENT_CASES | typeof LIMIT_EVENT_CASES | typeof SAFE_HOLD_CASES)[number];

/** `eventAt` is set if an event has made the hold. */
export type Hold = ExpiryRow & {
  readonly eventAt?: number;
  readonly label?: string;
  readonly labels?: Labels | undefined;
};

/** A check that has labels, but no event. */
export interface LabelledCheck {
  readonly labels: Labels;
  readonly by: bigint;
}

export interface Counter {
  readonly value: bigint;
  readonly revision: number;
  readonly ids: readonly string[];
  /** Set if the key holds a string or a hash. `value` is then 0. */
  readonly small?: SmallValue | undefined;
  /** In the cluster's time. */
  readonly expiry?: number | undefined;
  readonly holds?: readonly Hold[];
  /** The expired holds that a set has overridden. */
  readonly overridden?: readonly ExpiryRow[] | undefined;
  /** The statement. */
  readonly events?: readonly ListedEvent[];
  /** The number of lines at the start of the statement that `keepEvents` has dropped. */
  readonly dropped?: number;
  readonly checks?: readonly LabelledCheck[];
}

/** The state of an ID in one counter. An ID that `once` has recorded has neither a hold nor a line. */
export interface Id {
  readonly isKnown: boolean;
  readonly hold: Hold | undefined;
  readonly line: ListedEvent | undefined;
}

export function findId(counter: Counter | undefined, id: string): Id {
  return {
    isKnown: counter?.ids.includes(id) === true,
    hold: counter?.holds?.find(({ hold }) => hold?.id === id),
    line: counter?.events?.slice(counter.dropped).find((event) => event.id === id),
  };
}

export function sumHolds(counter: Pick<Counter, "holds"> | undefined): bigint {
  return (counter?.holds ?? []).reduce((sum, { hold }) => sum + (hold?.by ?? 0n), 0n);
}

export function heldField(held: bigint): { readonly held?: bigint } {
  return held === 0n ? {} : { held: clamped(held) };
}

export function clamped(value: bigint): bigint {
  return value > INT64_MAX ? INT64_MAX : value < INT64_MIN ? INT64_MIN : value;
}

/** Frees an ID, and leaves the value alone. */
export function withoutId(counter: Counter, id: string): Counter {
  const holds = (counter.holds ?? []).filter(({ hold }) => hold?.id !== id);
  return { ...counter, ids: counter.ids.filter((one) => one !== id), holds };
}

export function withoutEvents(counter: Counter): Counter {
  const ids = counter.ids.filter((id) => findId(counter, id).line === undefined);
  return { ...counter, ids, dropped: counter.events?.length ?? 0 };
}

/** Appends a line to the statement of a counter that has its new value and revision. */
export function withLine(
  counter: Counter,
  line: Pick<ListedEvent, "id" | "at" | "by" | "requested" | "reserved" | "time" | "label" | "labels">,
): Counter {
  const rest = withoutId(counter, line.id);
  const { value, revision, ids, events = [] } = rest;
  const label = line.label ?? findId(counter, line.id).hold?.label;
  const whole = {
    ...line,
    label,
    position: events.length + 1,
    value,
    revision,
    held: clamped(sumHolds(rest)),
  };
  return { ...rest, ids: [...ids, line.id], events: [...events, whole] };
}

/** Makes a hold permanent with the amount `by`. Only the hold of an event gets a line. */
export function confirmed(counter: Counter, held: Hold, by: bigint, time: number): Counter {
  const { id = "", by: reserved } = held.hold ?? {};
  if (held.eventAt === undefined) return { ...withoutId(counter, id), ids: counter.ids };
  return withLine(counter, { id, at: held.eventAt, labels: held.labels, by, requested: by, reserved, time });
}

/** An event has the first of its timestamp, its reservation's and the time, but never one after its period. */
export function timestamp(
  now: number,
  given: number | undefined,
  hold: Hold | undefined,
  end: number,
): number {
  const own = given !== undefined && given < end ? given : undefined;
  return own ?? Math.min(hold?.eventAt ?? given ?? now, end - 1);
}

/** The result of a request whose ID is held or recorded, and stays so. */
export function duplicate({ hold, line }: Id, at: number): EventResult {
  if (hold === undefined) return { isHeld: false, isDuplicate: true, by: line?.by, at: line?.at };
  return { isHeld: true, isDuplicate: true, by: hold.hold?.by, at: hold.eventAt ?? at };
}
