/** The events of a limit check: which counter has the ID, and whether the call is new, a settlement or a duplicate. */

import type { CommandRefusal } from "../../storage/transaction/transaction.ts";
import type { LimitView } from "../books/view.ts";
import { eventTime, otherAmount } from "../events/events.ts";
import type { CounterTarget, EventStep, OpenEvent } from "./meters.ts";
import type { Limit } from "./types.ts";

/**
 * Returns the first of the counters in which the ID is held or recorded, or else the chosen counter.
 * @param closesAt - the closing time of the period that ends at `until`.
 */
export function findEvent<Target extends Pick<CounterTarget, "key" | "period">>(
  view: LimitView,
  { id, given }: { readonly id: string; readonly given: number | undefined },
  targets: readonly [Target, ...Target[]],
  closesAt: (until: number) => number,
): { readonly target: Target; readonly event: OpenEvent } {
  const open = (target: Target): { readonly target: Target; readonly event: OpenEvent } => {
    const { key, period } = target;
    const known = view.id(key, id);
    const closing =
      period === undefined ? Number.POSITIVE_INFINITY : closesAt(period.nominalUntil ?? period.until);
    const isHeld = known.hold !== undefined && Math.min(known.hold.at, closing) > view.time;
    const state = isHeld ? "held" : known.isPresent && known.hold === undefined ? "recorded" : "free";
    const at = eventTime(view.time, { given, reserved: isHeld ? known.event?.at : undefined }, period?.until);
    const { isPresent, hold, event } = known;
    return {
      target,
      event: { isPresent, hold, event, id, state, at, closesAt: closing, hasPeriod: period !== undefined },
    };
  };
  const first = open(targets[0]);
  if (first.event.state !== "free" || targets.length === 1) return first;
  return (
    targets
      .slice(1)
      .map(open)
      .find(({ event }) => event.state !== "free") ?? first
  );
}

export const NO_COUNTER: CommandRefusal = {
  code: "INVALID_BODY",
  detail: "Sliding windows and buckets have no events or holds. Add a limit with a period or a fixed window.",
};

/** The limits with periods decide. Without any, those with counters do. */
export function classifyCall(
  charges: readonly { readonly limit: Limit; readonly event?: OpenEvent | undefined }[],
  isReservation: boolean,
): EventStep | { readonly refusal: CommandRefusal; readonly position: number } {
  if (charges.every(({ limit }) => limit.event === undefined)) return "new";
  if (charges.every(({ event }) => event === undefined)) return { refusal: NO_COUNTER, position: 0 };
  const hasPeriods = charges.some(({ event }) => event?.hasPeriod === true);
  let call: EventStep = "new";
  for (const charge of charges) {
    const { limit, event } = charge;
    if (event?.hasPeriod !== hasPeriods || event.state === "free") continue;
    const record = event.event?.record;
    if (!isReservation && record !== undefined && record.requested !== limit.cost)
      return { refusal: otherAmount(record.requested), position: charges.indexOf(charge) };
    if (isReservation || event.state === "recorded") call = "duplicate";
    else if (call === "new") call = "settlement";
  }
  return call;
}
