/** The options of an increment. A new option needs a field here and a row in `INCREMENT`. */

import { formatTime, type Int64, int64 } from "../encoding/checks.ts";
import type { Json } from "../encoding/json.ts";
import { BOOLEAN, CHECKED_LATER, DEFINED, EXPIRY, type FieldType, STRING } from "../encoding/shape.ts";
import { PERIOD, type PeriodOptions } from "./period.ts";

export interface Increment extends PeriodOptions {
  /** The amount to add: 1 by default, negative to decrement. */
  readonly by?: Int64;
  /** The increment is refused with LIMIT_REACHED if it would lower the counter to a value below this minimum. */
  readonly min?: Int64;
  /** The increment is refused with LIMIT_REACHED if it would raise the counter to a value above this maximum. */
  readonly max?: Int64;
  /** A deduplication ID of 1 to 512 bytes of UTF-8. The counter applies only the first increment with this ID. */
  readonly once?: string;
  /**
   * Instead of `once`: an ID that remembers its amount, time and result. A repeat returns that result with `duplicate: true`,
   * and another amount is refused with EVENT_CONFLICT. Recording an event settles its hold, whatever the amount.
   */
  readonly event?: string;
  /**
   * With `saturate`, the increment adds as much as `min` and `max` allow, possibly nothing, instead of being refused.
   * The result's `applied` is the amount added. The default is `reject`.
   */
  readonly onLimit?: "reject" | "saturate";
  /**
   * The counter's TTL, such as `1m` or `1h30m`, or its expiry time as a `Date` or a timestamp with a time zone. After
   * it expires, the next increment starts a new counter. A counter that already has an expiry keeps it.
   */
  readonly expires?: string | Date;
  /**
   * Makes the increment temporary, and requires `event` or `once`. At this time (in the format of `expires`) the increment is
   * undone and its ID forgotten, unless {@link RaftallyClient.confirm} was called. If the counter expires first,
   * the hold is deleted with it.
   */
  readonly hold?: string | Date;
  /** Makes `expires` and `hold` replace an existing expiry. With `event` and without `by`, a hold that has ended gets HOLD_NOT_FOUND. */
  readonly renew?: boolean;
}

interface Option<Value> extends FieldType {
  /** Converts the value for the request body. Without it, the value is sent unchanged. @throws {Refused} */
  readonly encode?: (value: Value, name: string) => Json | undefined;
}

const AMOUNT: Option<Int64> = { ...CHECKED_LATER, encode: (value, name) => int64(name, value) };
const TIME: Option<string | Date> = { ...EXPIRY, encode: formatTime };

/** How each option is checked and sent, in `increment()` and in a batch. */
export const INCREMENT: { readonly [Name in keyof Increment]-?: Option<NonNullable<Increment[Name]>> } = {
  by: { ...AMOUNT, ...DEFINED },
  min: AMOUNT,
  max: AMOUNT,
  once: STRING,
  event: STRING,
  onLimit: STRING,
  expires: TIME,
  // An increment that has lost its `hold` would be a permanent sale.
  hold: { ...TIME, expected: `${TIME.expected}, or be omitted`, refusesUndefined: true },
  renew: BOOLEAN,
  ...PERIOD,
};

const OPTIONS = Object.entries(INCREMENT) as readonly [keyof Increment, Option<unknown>][];

/** Returns the fields of the request body. @throws {Refused} INVALID_BODY. */
export function incrementBody(change: Increment): Readonly<Record<string, Json | undefined>> {
  const body: Record<string, Json | undefined> = {};
  for (const [name, { encode }] of OPTIONS) {
    const value = change[name];
    if (value !== undefined) body[name] = encode === undefined ? (value as Json) : encode(value, name);
  }
  return body;
}
