/** The options of an increment. To add one, give it a field in `Increment` and a row in `INCREMENT`. */

import { formatTime, type Int64, int64 } from "./checks.ts";
import type { Json } from "./json.ts";
import { BOOLEAN, CHECKED_LATER, EXPIRY, type FieldType, STRING } from "./shape.ts";

/** What an increment may carry. */
export interface Increment {
  /** 1 when left out; negative to count down. */
  readonly by?: Int64;
  /** Refused with LIMIT_REACHED if it would take the counter below this, or further below. */
  readonly min?: Int64;
  /** Refused with LIMIT_REACHED if it would take the counter above this, or further above. */
  readonly max?: Int64;
  /** Counts only the first time this member is seen for this key. 1 to 512 bytes of UTF-8. */
  readonly once?: string;
  /**
   * `saturate`: instead of being refused, adds only as much as `min` and `max` allow, down to nothing; `applied` of the
   * answer says how much that was. `reject` by default.
   */
  readonly onLimit?: "reject" | "saturate";
  /**
   * The counter ends after a duration, such as `1m` or `1h30m`, or at a moment: a `Date`, or text with a time zone. The next
   * increment then begins a new one. A counter that has an end keeps it.
   */
  readonly expires?: string | Date;
  /**
   * With `once`: the member goes then, as `expires` says it, and what it added is taken back, unless {@link
   * RaftallyClient.confirm} keeps it.
   */
  readonly hold?: string | Date;
  /** `expires` and `hold` also replace an end that is there. */
  readonly renew?: boolean;
  /**
   * Counts in a counter of its own for each hour, day or month, such as `visits:2026-12-24`; the answer has its key. `expires`
   * then counts from the end of the period.
   */
  readonly per?: PeriodUnit;
  /** With `per`: the time zone whose days and hours count, such as `Europe/Berlin`. `UTC` when left out. */
  readonly zone?: string;
}

export type PeriodUnit = "hour" | "day" | "month";

interface Option<Value> extends FieldType {
  /** Converts the value for the request body. Without it, the value is sent unchanged. @throws {Refused} */
  readonly encode?: (value: Value, name: string) => Json | undefined;
}

const AMOUNT: Option<Int64> = { ...CHECKED_LATER, encode: (value, name) => int64(name, value) };
const TIME: Option<string | Date> = { ...EXPIRY, encode: formatTime };

/** How each option is checked and sent, in `increment()` and in a batch. */
export const INCREMENT: { readonly [Name in keyof Increment]-?: Option<NonNullable<Increment[Name]>> } = {
  by: AMOUNT,
  min: AMOUNT,
  max: AMOUNT,
  once: STRING,
  onLimit: STRING,
  expires: TIME,
  hold: TIME,
  renew: BOOLEAN,
  per: STRING,
  zone: STRING,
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
