/**
 * The encoding of an add.
 *
 *     [0, key, by, min?, max?, id?]
 *     [5, key, by, min?, max?, id?]                               saturating
 *     [7, key, by, min?, max?, id?, expiry?, flags, per?]         extended
 *     [14, key, by, min?, max?, id?, expiry?, flags, ...period]   the front end has resolved the period
 *     [21, key, by, min?, max?, id, expiry, flags, counterExpiry, ...period]   a hold that sets its counter's expiry
 *     [25, key, by, min?, max?, id, expiry?, flags, [counterExpiry?, at?], ...period]   an event
 */

import { decodeExpiry, decodeMs, encodeExpiry } from "../../../storage/encoding/fields.ts";
import * as wire from "../../../storage/encoding/wire.ts";
import { type Draft, isSet, MalformedBytes } from "../../../storage/encoding/wire.ts";
import type { WireWriter } from "../../../storage/encoding/wire-writer.ts";
import { decodePeriodChoice, encodePeriodChoice } from "../../../storage/periods/period-codec.ts";
import type { Expiry, PeriodChoice } from "../../../types.ts";
import type { Add } from "./add-options.ts";

const BASIC_TAG = 0;
const SATURATING_TAG = 5;
const EXTENDED_TAG = 7;
const RESOLVED_TAG = 14;
const COUNTER_EXPIRY_TAG = 21;
const EVENT_TAG = 25;
export const ADD_TAGS: readonly number[] = [
  BASIC_TAG,
  SATURATING_TAG,
  EXTENDED_TAG,
  RESOLVED_TAG,
  COUNTER_EXPIRY_TAG,
  EVENT_TAG,
];

/* The bits of `flags`. */
const SATURATES = 1;
const RENEWS = 2;
const HOLDS = 4;
const STRICT = 8;
/* Only for an event. */
const ALLOCATES = 16;
const LACKS_AMOUNT = 32;

/** Adds are too frequent for `tupleCodec`, so they are written and checked without an array of their fields. */
export function writeAdd(out: WireWriter, add: Add): void {
  const { min, max, once, expiry, counterExpiry, per, event } = add;
  const tail = encodeTail(add);
  const isExtended =
    expiry !== undefined || per !== undefined || tail !== undefined || add.strict !== undefined;
  // Absent fields at the end are left out.
  const basicLength = once !== undefined ? 6 : max !== undefined ? 5 : min !== undefined ? 4 : 3;
  const length = tail !== undefined ? 8 + tail.length : per !== undefined ? 9 : isExtended ? 8 : basicLength;
  const basicTag = add.saturate === true ? SATURATING_TAG : BASIC_TAG;
  const tailTag =
    event !== undefined ? EVENT_TAG : counterExpiry === undefined ? RESOLVED_TAG : COUNTER_EXPIRY_TAG;
  out.array(length);
  out.number(tail !== undefined ? tailTag : isExtended ? EXTENDED_TAG : basicTag);
  out.string(add.key);
  out.int64(add.by);
  if (length > 3) out.int64(min);
  if (length > 4) out.int64(max);
  if (length > 5) out.string(once);
  if (!isExtended) return;
  out.value(encodeExpiry(expiry));
  out.number(encodeFlags(add));
  if (tail !== undefined) for (const field of tail) out.value(field);
  else if (per !== undefined) out.value(per);
}

function encodeFlags({ saturate, expiry, strict, event }: Add): number {
  return (
    (saturate === true ? SATURATES : 0) +
    (expiry?.renews === true ? RENEWS : 0) +
    (expiry?.holds === true ? HOLDS : 0) +
    (strict === true ? STRICT : 0) +
    (event?.allocates === true ? ALLOCATES : 0) +
    (event?.lacksAmount === true ? LACKS_AMOUNT : 0)
  );
}

/** The fields after `flags`, except for a `per` that stands alone. */
function encodeTail(add: Add): readonly wire.Wire[] | undefined {
  const { counterExpiry, event } = add;
  if (event !== undefined)
    return [wire.wireTuple([encodeExpiry(counterExpiry), event.at]), ...encodePeriodChoice(add)];
  if (counterExpiry !== undefined) return [encodeExpiry(counterExpiry), ...encodePeriodChoice(add)];
  return isResolved(add) ? encodePeriodChoice(add) : undefined;
}

export function checkAdd(add: Add): void {
  const { by, min, max, expiry, counterExpiry, event } = add;
  if (event === undefined) {
    if (counterExpiry !== undefined) decodeCounterExpiry(encodeExpiry(counterExpiry), expiry?.holds === true);
    if (isResolved(add)) decodeResolvedPeriod(encodePeriodChoice(add));
  }
  wire.decodeInt64(by);
  if (min !== undefined) wire.decodeInt64(min);
  if (max !== undefined) wire.decodeInt64(max);
  checkSaturation(add);
  if (expiry !== undefined) decodeMs("at" in expiry ? expiry.at : expiry.afterMs);
  checkHold(add);
  if (event !== undefined) decodeEvent(add, encodeFlags(add), encodeTail(add) ?? []);
}

function isResolved({ at, resolved }: Add): boolean {
  return at !== undefined || resolved !== undefined;
}

function checkSaturation({ saturate, strict, min, max }: Add): void {
  if (saturate === true && strict !== true && min === undefined && max === undefined)
    throw new MalformedBytes("a saturating add lacks a limit");
}

function checkHold({ expiry, once }: Add): void {
  if (expiry?.holds === true && once === undefined) throw new MalformedBytes("a hold lacks its once ID");
}

export function decodeAdd(fields: readonly unknown[]): Add {
  const tag = fields[0];
  if (tag === EXTENDED_TAG) return decodeExtendedAdd(fields);
  if (tag === RESOLVED_TAG)
    return Object.assign(decodeResolvedPeriod(fields.slice(8)), decodeExtendedAdd(fields));
  if (tag === EVENT_TAG) {
    const add = decodeExtendedAdd(fields.slice(0, 8), true);
    return Object.assign(add, decodeEvent(add, wire.decodeCount(fields[7]), fields.slice(8)));
  }
  if (tag === COUNTER_EXPIRY_TAG) {
    const counterExpiry = decodeCounterExpiry(fields[8], (wire.decodeCount(fields[7]) & HOLDS) !== 0);
    return {
      ...decodePeriodChoice(fields.slice(9)),
      ...decodeExtendedAdd(fields.slice(0, 8)),
      counterExpiry,
    };
  }
  const add = decodeBasicAdd(fields);
  if (tag === SATURATING_TAG) {
    add.saturate = true;
    checkSaturation(add);
  }
  return add;
}

function decodeBasicAdd(fields: readonly unknown[]): Draft<Add> {
  const min = isSet(fields[3]) ? wire.decodeInt64(fields[3]) : undefined;
  const max = isSet(fields[4]) ? wire.decodeInt64(fields[4]) : undefined;
  const once = isSet(fields[5]) ? wire.decodeString(fields[5]) : undefined;
  const add: Draft<Add> = { kind: "add", key: wire.decodeString(fields[1]), by: wire.decodeInt64(fields[2]) };
  if (min !== undefined) add.min = min;
  if (max !== undefined) add.max = max;
  if (once !== undefined) add.once = once;
  return add;
}

function decodeExtendedAdd(fields: readonly unknown[], isEvent: boolean = false): Add {
  const flags = wire.decodeCount(fields[7]);
  const add = decodeBasicAdd(fields);
  if ((flags & SATURATES) !== 0) add.saturate = true;
  if ((flags & STRICT) !== 0) add.strict = true;
  checkSaturation(add);
  if (isSet(fields[8])) add.per = wire.decodeString(fields[8]);
  if (!isSet(fields[6])) {
    const isOther = isEvent || add.per !== undefined || add.strict === true;
    if (!isOther || (flags & (RENEWS | HOLDS)) !== 0)
      throw new MalformedBytes("an extended add lacks its expiry");
    return add;
  }
  const expiry: Draft<NonNullable<Add["expiry"]>> = decodeExpiry(fields[6]);
  if ((flags & RENEWS) !== 0) expiry.renews = true;
  if ((flags & HOLDS) !== 0) expiry.holds = true;
  add.expiry = expiry;
  checkHold(add);
  return add;
}

type EventFields = PeriodChoice & Pick<Add, "event" | "counterExpiry">;

function decodeEvent({ once, strict }: Add, flags: number, tail: readonly unknown[]): EventFields {
  if (once === undefined || strict === true) throw new MalformedBytes("an event lacks its ID");
  const [counterExpiry, at] = wire.decodeArray(tail[0]);
  const fields: Draft<EventFields> = decodePeriodChoice(tail.slice(1), 2);
  if (isSet(counterExpiry)) fields.counterExpiry = decodeCounterExpiry(counterExpiry, (flags & HOLDS) !== 0);
  const event: Draft<NonNullable<Add["event"]>> = isSet(at) ? { at: decodeMs(at) } : {};
  if ((flags & ALLOCATES) !== 0) event.allocates = true;
  if ((flags & LACKS_AMOUNT) !== 0) event.lacksAmount = true;
  fields.event = event;
  return fields;
}

function decodeCounterExpiry(value: unknown, isHold: boolean): Expiry {
  if (!isHold) throw new MalformedBytes("only a hold has a second expiry");
  return decodeExpiry(value);
}

function decodeResolvedPeriod(fields: readonly unknown[]): PeriodChoice {
  const choice = decodePeriodChoice(fields);
  if (choice.resolved === undefined) throw new MalformedBytes("an add lacks its resolved periods");
  return choice;
}
