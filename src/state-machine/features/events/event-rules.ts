/** The rules for an event's amount, time and subject. Checks, usage and increments share them. */

import { DAY_MS } from "../../../base/index.ts";
import type { Behavior } from "../../behavior.ts";
import type { CommandRefusal } from "../../storage/transaction/transaction.ts";

/** An event that is about to be held or recorded. A duplicate is recognized before these rules apply. */
interface IncomingEvent {
  readonly source: "check" | "usage" | "increment";
  /** False if the event settles or resizes a hold. */
  readonly isNew: boolean;
  readonly hasPeriod: boolean;
  readonly amount: bigint;
  /** The request has no amount, so `amount` is 1. */
  readonly lacksAmount: boolean;
  /** The amount that the event's ID holds. */
  readonly reserved: bigint | undefined;
  /** Whether the event is a refund of more than its period has recorded. */
  readonly exceedsUsage: boolean;
  /** The event's timestamp minus the cluster time. */
  readonly aheadMs: number;
  /** Absent unless a policy counts the event. */
  readonly subject: string | undefined;
}

const conflict = (detail: string): CommandRefusal => ({ code: "EVENT_CONFLICT", detail });

/** A hold of -2 that became 2 would create stock. An amount of 0 has no sign, so it passes. */
export function refuseOtherSign(
  behavior: Behavior,
  held: bigint,
  amount: bigint,
): CommandRefusal | undefined {
  if (!behavior.keepsSignOfHold || held * amount >= 0n) return undefined;
  return conflict(
    `The ID holds ${held}, but ${amount} has the other sign. Send ${-amount}, or release the hold.`,
  );
}

export function refuseNameless(subject: string): CommandRefusal | undefined {
  if (subject !== "" && subject !== "." && subject !== "..") return undefined;
  return conflict('The subject cannot be empty, "." or "..", because no URL could show or erase it.');
}

/** Refuses an event that would bill a wrong amount, or that no invoice or erasure would reach. */
export function refuseEvent(behavior: Behavior, event: IncomingEvent): CommandRefusal | undefined {
  const { source, isNew, subject, reserved = 1n } = event;
  if (event.lacksAmount && reserved !== 1n && behavior.refusesMissingAmount)
    return conflict(
      source === "increment"
        ? `The ID holds ${reserved}, so its event needs an amount.`
        : `The event has no amount, but its ID holds ${reserved}. Send the amount that was used.`,
    );
  if (source === "increment") return refuseOtherSign(behavior, event.reserved ?? 0n, event.amount);
  const isBilled = source === "usage" || (subject !== undefined && behavior.checksLikeUsage);
  if (!isBilled || !event.hasPeriod || !behavior.refusesImplausibleUsage) return undefined;
  // A check may book a later period, and may count an anonymous pool in a quota that is not invoiced.
  if (source === "usage" && isNew) {
    const nameless = subject === undefined ? undefined : refuseNameless(subject);
    if (nameless !== undefined) return nameless;
    if (event.amount > 0n && event.aheadMs > DAY_MS)
      return conflict("The event's timestamp is more than a day ahead of the cluster's time.");
  }
  if (!event.exceedsUsage) return undefined;
  return conflict("The refund exceeds its period's recorded usage. Record the refunded event first.");
}
