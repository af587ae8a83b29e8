/** The batch that reserves the lines of a cart. */

import { type Int64, int64 } from "../encoding/checks.ts";
import { Refused } from "../errors.ts";
import type { Operation } from "../types.ts";
import type { EventHoldOperation } from "./hold-changes.ts";

export interface Cart {
  /** The ID of the order. Create a new one for each checkout. */
  readonly event: string;
  /** The quantity for each counter of stock. A product that was removed from the cart needs the quantity 0. */
  readonly items: Readonly<Record<string, Int64>>;
  /** The TTL of the holds, such as "15m", or a timestamp. */
  readonly hold: string | Date;
}

/** An event's increments must be all new or all repeats, so the batch first releases every line. @throws {Refused} INVALID_BODY. */
export function cartOperations({ event, items, hold }: Cart): (Operation | EventHoldOperation)[] {
  // Without a TTL, the increments would record the sale.
  if (!hold || !items) throw new Refused("INVALID_BODY", "a cart needs items, and hold, such as 15m", []);
  const lines = Object.entries(items).map(([key, quantity]) => ({
    key,
    by: -BigInt(int64("a quantity", quantity)),
  }));
  if (lines.some(({ by }) => by > 0n))
    throw new Refused("INVALID_BODY", "a quantity must not be negative", []);
  return [
    ...lines.map(({ key }) => ({ op: "release", key, event }) as const),
    ...lines.filter(({ by }) => by < 0n).map((line) => ({ ...line, min: 0, event, hold })),
  ];
}

/** Makes the refusal of an operation name its product, because the caller does not see the batch. */
export function toCartError(
  error: unknown,
  { items }: Cart,
  operations: readonly { key: string }[],
): unknown {
  if (!(error instanceof Refused)) return error;
  const { code, message, attempts, position = -1, limit, prefixes, expired, state } = error;
  const key = operations[position]?.key;
  if (key === undefined) return error;
  const index = Object.keys(items).indexOf(key);
  return new Refused(code, `${key}: ${message}`, attempts, index, limit, prefixes, expired, state);
}
