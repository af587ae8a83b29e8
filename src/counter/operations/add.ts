/**
 * Adds to a counter.
 *
 *     [0, key, by, min?, max?, id?]
 *     [5, key, by, min?, max?, id?]                               saturating
 *     [7, key, by, min?, max?, id?, expiry?, flags, per?]         extended
 *     [14, key, by, min?, max?, id?, expiry?, flags, ...period]   the front end has resolved the period
 */

import {
  assert,
  FIRST_VERSION,
  INT64_MAX,
  INT64_MIN,
  METERING_VERSION,
  TIMED_VERSION,
} from "../../base/index.ts";
import { expiryTime, NEVER, releaseHold } from "../expiry.ts";
import type { OpenCounter } from "../open-counters.ts";
import { CLOCK_SKEW, currentPeriod, perBytes, perVersion, resolvedBytes } from "../period-choice.ts";
import { decodePeriodChoice, encodePeriodChoice } from "../period-codec.ts";
import { keyInPeriod } from "../periods.ts";
import {
  changedTo,
  EXPIRY_PASSED,
  eventTooLate,
  nextRevision,
  overflow,
  unchanged,
  withHold,
} from "../results.ts";
import type { CommandRefusal, CounterTransaction } from "../transaction.ts";
import type { Changed, Expiry, Period, PeriodChoice } from "../types.ts";
import { isInt64, utf8Bytes } from "../validate.ts";
import * as wire from "../wire.ts";
import { type Draft, isSet, MalformedBytes, wireInt64 } from "../wire.ts";
import type { WireWriter } from "../wire-writer.ts";
import { type ChangeDefinition, defineChange, type Parts } from "./definition.ts";
import { badId, badKey, decodeExpiry, decodeMs, encodeExpiry, expiryParts, keyBytes } from "./fields.ts";

/** An absent counter counts as 0. With `per`, a TTL starts at the end of the period. */
export interface Add extends PeriodChoice {
  readonly kind: "add";
  readonly key: string;
  readonly by: bigint;
  /** The add is refused with LIMIT_REACHED if the result would be lower than this. */
  readonly min?: bigint;
  /** The add is refused with LIMIT_REACHED if the result would be higher than this. */
  readonly max?: bigint;
  /**
   * Adds as much as `min` and `max` allow, possibly nothing, instead of refusing. At least one of these limits must be
   * set. A counter outside the limits changes only if the add brings it back inside. The add can still overflow if no
   * limit is set in the direction that it moves.
   */
  readonly saturate?: true;
  /**
   * A deduplication ID of 1 to 512 bytes of UTF-8: the counter applies only the first add with this ID. An add with a
   * new ID creates the counter even if `by` is 0, so that an ID never exists without its counter. If a saturating add
   * adds nothing, the ID is not recorded and may count later.
   */
  readonly once?: string;
  /**
   * Sets the counter's expiry if the counter has none. With `renews`, replaces an existing expiry too.
   *
   * With `holds`, the add itself expires instead of the counter, and is called a hold. On expiry, its amount is
   * subtracted again and its `once` ID is forgotten. If a hold with this ID exists, `renews` moves that hold's expiry.
   */
  readonly expiry?: Expiry & { readonly renews?: true; readonly holds?: true };
  /**
   * Follows Redis's INCREX. An ordinary add checks only the limit that it moves towards; a strict add checks both. Adding 0
   * creates the counter. With `saturate`, the counter is set to the limit that the result would exceed. `once` is ignored.
   */
  readonly strict?: true;
}

const BASIC_TAG = 0;
const SATURATING_TAG = 5;
const EXTENDED_TAG = 7;
const RESOLVED_TAG = 14;

/* The bits of `flags`. */
const SATURATES = 1;
const RENEWS = 2;
const HOLDS = 4;
const STRICT = 8;

export const ADD: ChangeDefinition<Add> = defineChange({
  tags: [BASIC_TAG, SATURATING_TAG, EXTENDED_TAG, RESOLVED_TAG],
  version: addVersion,
  permission: "count",
  addsData: true,
  bytes: (add) => keyBytes(add) + optionBytes(add),
  textProblem: (add) => badKey(add) ?? badId(add.once),
  write: writeAdd,
  decode: decodeAdd,
  check: checkAdd,
  fingerprint: addParts,
  effect: tryAdd,
});

type OptionName = Exclude<keyof Add, "kind" | "key" | "by">;

interface Option<Value> {
  /** The first cluster version whose nodes understand the option, or this value of it. */
  readonly version: number | { of(value: Value): number };
  /** An upper bound for the encoded size of the value. Omitted if `ITEM_BYTES` covers it. */
  bytes?(value: Value): number;
  /**
   * "always": the option is hashed even if it is not set. "never": a retry may have another value. `wrap` adds parts at
   * both ends. It is called only if the option is set, so requests without the option keep their fingerprints.
   */
  readonly fingerprint: "always" | "never" | { wrap(parts: Parts, value: Value): Parts };
}

/** Fingerprints are replicated state and depend on the order of these rows, so a new option goes at the end. */
const OPTIONS: { readonly [Name in OptionName]: Option<NonNullable<Add[Name]>> } = {
  min: { version: FIRST_VERSION, fingerprint: "always" },
  max: { version: FIRST_VERSION, fingerprint: "always" },
  saturate: { version: FIRST_VERSION, fingerprint: "always" },
  once: { version: FIRST_VERSION, bytes: utf8Bytes, fingerprint: "always" },
  per: {
    version: { of: perVersion },
    bytes: perBytes,
    fingerprint: { wrap: (parts, per) => ["in a period", ...parts, per] },
  },
  strict: { version: TIMED_VERSION, fingerprint: { wrap: (parts) => ["strict", ...parts] } },
  expiry: {
    version: TIMED_VERSION,
    fingerprint: {
      wrap: (parts, expiry) => [
        expiry.holds === true ? "holding" : "ending",
        ...parts,
        ...expiryParts(expiry),
        expiry.renews === true ? "renewed" : "once",
      ],
    },
  },
  at: { version: METERING_VERSION, fingerprint: { wrap: (parts, at) => ["at a time", ...parts, at] } },
  resolved: { version: METERING_VERSION, bytes: resolvedBytes, fingerprint: "never" },
};

const WRAPPERS = Object.keys(OPTIONS)
  .filter(isOption)
  .flatMap((name) => {
    const { fingerprint }: Option<unknown> = OPTIONS[name];
    return typeof fingerprint === "string" ? [] : [{ name, wrap: fingerprint.wrap }];
  });

/**
 * Whether a field of an add is an option. The functions below visit the fields of an add with `for...in`, which is much
 * faster than looking up each option of the table in the add.
 */
function isOption(field: string): field is OptionName {
  // The comparisons spare most fields the slower lookup.
  return field !== "kind" && field !== "key" && field !== "by" && field in OPTIONS;
}

/**
 * Whether this is a plain add: an add without options, which only an overflow can refuse. An add of 0 is not plain,
 * because it changes nothing and so gets no new revision.
 */
export function isPlain(add: Add): boolean {
  for (const field in add) if (isOption(field) && add[field] !== undefined) return false;
  return add.by !== 0n;
}

function addVersion(add: Add): number {
  let version = FIRST_VERSION;
  for (const field in add) {
    if (!isOption(field) || add[field] === undefined) continue;
    const { version: needed }: Option<unknown> = OPTIONS[field];
    version = Math.max(version, typeof needed === "number" ? needed : needed.of(add[field]));
  }
  return version;
}

function optionBytes(add: Add): number {
  let bytes = 0;
  for (const field in add) {
    if (!isOption(field) || add[field] === undefined) continue;
    const option: Option<unknown> = OPTIONS[field];
    bytes += option.bytes?.(add[field]) ?? 0;
  }
  return bytes;
}

function addParts(add: Add): Parts {
  const { key, by, min, max, once = "", saturate } = add;
  const kind = saturate === true ? "add, saturating" : "add";
  let parts: Parts = [kind, key, amountPart(by), amountPart(min), amountPart(max), once];
  for (const { name, wrap } of WRAPPERS) {
    const value = add[name];
    if (value !== undefined) parts = wrap(parts, value);
  }
  return parts;
}

function amountPart(amount: bigint | undefined): string {
  return amount === undefined ? "none" : digits(amount);
}

/** The decimal digits of an integer. Converting a number takes half as long as converting a bigint. */
function digits(value: bigint): string {
  return `${wireInt64(value)}`;
}

/** Adds are too frequent for `tupleCodec`, so they are written and checked without an array of their fields. */
function writeAdd(out: WireWriter, add: Add): void {
  const { min, max, once, expiry, per } = add;
  const period = isResolved(add) ? encodePeriodChoice(add) : undefined;
  const isExtended =
    expiry !== undefined || per !== undefined || period !== undefined || add.strict !== undefined;
  // Absent fields at the end are left out.
  const basicLength = once !== undefined ? 6 : max !== undefined ? 5 : min !== undefined ? 4 : 3;
  const length =
    period !== undefined ? 8 + period.length : per !== undefined ? 9 : isExtended ? 8 : basicLength;
  out.array(length);
  out.number(
    period !== undefined
      ? RESOLVED_TAG
      : isExtended
        ? EXTENDED_TAG
        : add.saturate === true
          ? SATURATING_TAG
          : BASIC_TAG,
  );
  out.string(add.key);
  out.int64(add.by);
  if (length > 3) out.int64(min);
  if (length > 4) out.int64(max);
  if (length > 5) out.string(once);
  if (!isExtended) return;
  out.value(encodeExpiry(expiry));
  out.number(
    (add.saturate === true ? SATURATES : 0) +
      (expiry?.renews === true ? RENEWS : 0) +
      (expiry?.holds === true ? HOLDS : 0) +
      (add.strict === true ? STRICT : 0),
  );
  if (period !== undefined) for (const field of period) out.value(field);
  else if (per !== undefined) out.value(per);
}

function checkAdd(add: Add): void {
  const { by, min, max, expiry } = add;
  if (isResolved(add)) decodeResolvedPeriod(encodePeriodChoice(add));
  wire.decodeInt64(by);
  if (min !== undefined) wire.decodeInt64(min);
  if (max !== undefined) wire.decodeInt64(max);
  checkSaturation(add);
  if (expiry !== undefined) decodeMs("at" in expiry ? expiry.at : expiry.afterMs);
  checkHold(add);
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

function decodeAdd(fields: readonly unknown[]): Add {
  const tag = fields[0];
  if (tag === EXTENDED_TAG) return decodeExtendedAdd(fields);
  if (tag === RESOLVED_TAG)
    return Object.assign(decodeResolvedPeriod(fields.slice(8)), decodeExtendedAdd(fields));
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

function decodeExtendedAdd(fields: readonly unknown[]): Add {
  const flags = wire.decodeCount(fields[7]);
  const add = decodeBasicAdd(fields);
  if ((flags & SATURATES) !== 0) add.saturate = true;
  if ((flags & STRICT) !== 0) add.strict = true;
  checkSaturation(add);
  if (isSet(fields[8])) add.per = wire.decodeString(fields[8]);
  if (!isSet(fields[6])) {
    const isOther = add.per !== undefined || add.strict === true;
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

function decodeResolvedPeriod(fields: readonly unknown[]): PeriodChoice {
  const choice = decodePeriodChoice(fields);
  if (choice.resolved === undefined) throw new MalformedBytes("an add lacks its resolved periods");
  return choice;
}

function tryAdd(transaction: CounterTransaction, add: Add, base: number): Changed | CommandRefusal {
  const period = currentPeriod(transaction, add);
  if (period === undefined && add.per !== undefined) return CLOCK_SKEW;
  const counter = transaction.writeSet.at(period === undefined ? add.key : keyInPeriod(add.key, period));
  const result = addTo(transaction, { counter, period }, add, base);
  if (add.expiry?.holds !== true || transaction.format < 3 || "code" in result) return result;
  return withHold(transaction, counter, add.once ?? "", result);
}

/** The counter that a change affects, and its period if the change has `per`. */
interface Target {
  readonly counter: OpenCounter;
  readonly period: Period | undefined;
}

function addTo(
  transaction: CounterTransaction,
  target: Target,
  add: Add,
  base: number,
): Changed | CommandRefusal {
  const { counter, period } = target;
  const { time } = transaction.totals;
  const id = add.strict === true ? undefined : add.once;
  if (id !== undefined && isCounted(transaction, counter, id, base))
    return updateHold(transaction, counter, id, add) ?? report(add, unchanged(counter), 0n);
  const expiresAt = requestedExpiry(transaction, add, period);
  if (add.at !== undefined && period !== undefined && hasTtl(add) && expiresAt <= time)
    return eventTooLate(period);
  const goal = resolve(counter, add, transaction.format);
  if (goal === "unchanged") return report(add, unchanged(counter), 0n);
  if (goal === "overflow") return overflow(counter.value, add.by);
  if (typeof goal !== "bigint") return limitReached(transaction, target, add, goal.passed);

  const isHold = add.expiry?.holds === true;
  const setsExpiry =
    add.expiry !== undefined && !isHold && (counter.expiry === undefined || add.expiry.renews === true);
  if ((isHold || setsExpiry) && isRefusedAsPast(transaction, add)) return EXPIRY_PASSED;
  const applied = goal - counter.value;
  transaction.writeSet.write(counter, goal, nextRevision(transaction, counter, base));
  if (id !== undefined) {
    const hold = isHold ? { key: counter.key, at: expiresAt, hold: { id, by: applied } } : undefined;
    transaction.writeSet.putId(counter, id, { isPresent: true, hold });
  }
  if (setsExpiry) transaction.writeSet.setExpiry(counter, expiresAt);
  return report(add, changedTo(transaction, counter), applied);
}

/** Whether the add gives the counter, and not a hold, an expiry in the form of a duration. */
function hasTtl({ expiry }: Add): boolean {
  return expiry !== undefined && expiry.holds !== true && "afterMs" in expiry;
}

/** When the counter or the hold would expire, ms since 1970. The TTL of a period's counter starts at the end of the period. */
function requestedExpiry(
  transaction: CounterTransaction,
  { expiry }: Add,
  period: Period | undefined,
): number {
  if (expiry === undefined) return NEVER;
  if (period === undefined || expiry.holds === true || "at" in expiry) return expiryTime(transaction, expiry);
  return period.until + expiry.afterMs;
}

/** A timestamp in the past would discard the add and bypass its limits. Redis's INCREX (`strict`) allows one. */
function isRefusedAsPast({ format, totals }: CounterTransaction, { strict, expiry }: Add): boolean {
  return format >= 3 && strict !== true && expiry !== undefined && "at" in expiry && expiry.at <= totals.time;
}

function report({ saturate }: Add, result: Changed, applied: bigint): Changed {
  return saturate === true ? Object.assign(result, { applied }) : result;
}

/**
 * The new value of the counter, or the reason why the add is not applied. `passed` describes the exceeded limit for the
 * error message.
 */
type Resolution = bigint | "unchanged" | "overflow" | { readonly passed: string };

const ABOVE_MAX = "above the maximum of";

export function resolve(
  { exists, value }: OpenCounter,
  add: Add,
  format: CounterTransaction["format"],
): Resolution {
  const { by, saturate, strict } = add;
  const { min, max } = limitsInForce(add, format);
  const sum = value + by;
  const isAbove = max !== undefined && sum > max;
  const isBelow = min !== undefined && sum < min;
  // Check the limits before overflow: they lie within the 64-bit range, so a sum exceeds a limit before it overflows.
  if (saturate !== true && isAbove) return { passed: `${ABOVE_MAX} ${digits(max)}` };
  if (saturate !== true && isBelow) return { passed: `below the minimum of ${digits(min)}` };

  if (strict === true) {
    const goal = isBelow ? min : isAbove ? max : sum;
    // The response includes the amount added, which exceeds 64 bits if the counter jumps across most of its range.
    if (!isInt64(goal - value)) return "overflow";
    return exists && goal === value && add.expiry === undefined ? "unchanged" : goal;
  }

  assert(saturate !== true || (add.min ?? add.max) !== undefined, "add: a saturating add has a limit");
  const goal = by > 0n && isAbove ? max : by < 0n && isBelow ? min : sum;
  if (!isInt64(goal)) return "overflow";
  const applied = goal - value;
  const isBackwards = by > 0n ? applied < 0n : applied > 0n;
  const isWithin = (min === undefined || goal >= min) && (max === undefined || goal <= max);
  // If the limits allow no change, report "unchanged". The add's `once` ID is then not recorded, so a
  // later add can still use that ID.
  const isNothing = !isWithin || isBackwards || (applied === 0n && by !== 0n);
  return isNothing || (by === 0n && add.once === undefined) ? "unchanged" : goal;
}

/**
 * The limits that apply to an add. Normally `max` applies only to a positive add, and `min` only to a negative add.
 * Both limits apply to an add of 0, to adds in payload format 1, and to adds with the `strict` option. With `strict`,
 * the limits default to the 64-bit range.
 */
function limitsInForce(
  { by, min, max, strict }: Add,
  format: CounterTransaction["format"],
): Record<"min" | "max", bigint | undefined> {
  if (strict === true) return { min: min ?? INT64_MIN, max: max ?? INT64_MAX };
  if (format === 1) return { min, max };
  return { min: by <= 0n ? min : undefined, max: by >= 0n ? max : undefined };
}

/**
 * Whether an add with this `once` ID has already been counted. If that add was a hold and
 * expired before this log entry, it is undone first and no longer counts.
 */
function isCounted(transaction: CounterTransaction, counter: OpenCounter, id: string, base: number): boolean {
  const { isPresent, hold, storedHold } = transaction.writeSet.id(counter, id);
  if (hold === undefined || hold !== storedHold || hold.at > transaction.totals.time) return isPresent;
  releaseHold(transaction, counter, hold, nextRevision(transaction, counter, base));
  return false;
}

/**
 * Handles a repeated add whose `once` ID belongs to a hold. Without the `holds` option, the repeat
 * makes the hold permanent. With `holds` and `renews`, the repeat moves the hold's expiry.
 */
function updateHold(
  transaction: CounterTransaction,
  counter: OpenCounter,
  id: string,
  add: Add,
): CommandRefusal | undefined {
  const { writeSet } = transaction;
  const { expiry } = add;
  const { hold } = writeSet.id(counter, id);
  if (hold === undefined) return undefined;
  if (expiry?.holds !== true) writeSet.putId(counter, id, { isPresent: true, hold: undefined });
  else if (expiry.renews === true) {
    if (isRefusedAsPast(transaction, add)) return EXPIRY_PASSED;
    writeSet.putId(counter, id, { isPresent: true, hold: { ...hold, at: expiryTime(transaction, expiry) } });
  }
  return undefined;
}

/** Finds which limit a LIMIT_REACHED refusal names. The stored refusal has only its text, which never changes. */
export function parseExceededLimit(detail: string): "min" | "max" {
  return detail.includes(ABOVE_MAX) ? "max" : "min";
}

/** @param passed - describes the exceeded limit, as {@link resolve} does. */
export function limitReached(
  transaction: CounterTransaction,
  { counter: { value, expiry }, period }: Target,
  add: Pick<Add, "by" | "at">,
  passed: string,
): CommandRefusal {
  const { by } = add;
  const sum = digits(value + by);
  const detail = `The counter is at ${digits(value)}; adding ${digits(by)} would bring it to ${sum}, ${passed}.`;
  const code = "LIMIT_REACHED";
  if (transaction.format === 1) return { code, detail };
  // Report when counting restarts from 0: when the counter expires or the next period begins, whichever comes first.
  // An event with its own timestamp stays in its period, so waiting does not help.
  const at = add.at === undefined ? Math.min(expiry ?? NEVER, period?.until ?? NEVER) : NEVER;
  const limit = at === NEVER ? { value } : { value, expiry: { at, inMs: at - transaction.totals.time } };
  return { code, detail, limit };
}
