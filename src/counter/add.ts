/** The add operation: its options, and what it does to a counter. */

import {
  assert,
  FIRST_VERSION,
  INT64_MAX,
  INT64_MIN,
  METERING_VERSION,
  TIMED_VERSION,
} from "../base/index.ts";
import { expiryParts, expiryTime, NEVER, releaseHold } from "./expiry.ts";
import { CLOCK_SKEW, currentPeriod, perBytes, perVersion, resolvedBytes } from "./period-choice.ts";
import { keyInPeriod } from "./periods.ts";
import {
  changedTo,
  EXPIRY_PASSED,
  eventTooLate,
  nextRevision,
  overflow,
  unchanged,
  withHold,
} from "./results.ts";
import type { CommandRefusal, Transaction } from "./transaction.ts";
import type { Add, Change, Changed, Period } from "./types.ts";
import { isInt64, utf8Bytes } from "./validate.ts";
import { wireInt64 } from "./wire.ts";
import type { OpenCounter } from "./write-set.ts";

type OptionName = Exclude<keyof Add, "kind" | "key" | "by">;
type Parts = (number | string)[];

interface Option<Value> {
  /** The first cluster version whose nodes understand the option, or this value of it. */
  readonly version: number | { of(value: Value): number };
  /**
   * An upper bound for the bytes that the option's value takes in a log entry. Omitted if `ITEM_BYTES` in combiner.ts
   * already covers the value.
   */
  bytes?(value: Value): number;
  /**
   * How the option enters the request's fingerprint, the hash that identifies a retry. "always": the option is hashed
   * even if it is not set. "never": a retry may have another value. `wrap` adds parts at both ends. It is called only if the option is set, so requests without
   * the option keep their fingerprints.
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

/** The rows of `OPTIONS` that wrap the fingerprint, in order. */
const WRAPPERS = (Object.entries(OPTIONS) as [OptionName, Option<unknown>][]).flatMap(
  ([name, { fingerprint }]) => (typeof fingerprint === "string" ? [] : [{ name, wrap: fingerprint.wrap }]),
);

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
export function isPlain(change: Change): change is Add {
  if (change.kind !== "add" || change.by === 0n) return false;
  for (const field in change) if (isOption(field) && change[field] !== undefined) return false;
  return true;
}

/** The oldest cluster version that understands all options of the add. */
export function addVersion(add: Add): number {
  let version = FIRST_VERSION;
  for (const field in add) {
    if (!isOption(field) || add[field] === undefined) continue;
    const needed = (OPTIONS[field] as Option<unknown>).version;
    version = Math.max(version, typeof needed === "number" ? needed : needed.of(add[field]));
  }
  return version;
}

/** An upper bound for the bytes that the add's options take in a log entry, beyond `ITEM_BYTES` in combiner.ts. */
export function optionBytes(add: Add): number {
  let bytes = 0;
  for (const field in add)
    if (isOption(field) && add[field] !== undefined)
      bytes += (OPTIONS[field] as Option<unknown>).bytes?.(add[field]) ?? 0;
  return bytes;
}

/** The values that are hashed into the add's fingerprint (see fingerprint.ts). */
export function addParts(add: Add): Parts {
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

/**
 * Applies an add, or returns why it is refused.
 * @param base - the latest revision before the command.
 */
export function tryAdd(transaction: Transaction, add: Add, base: number): Changed | CommandRefusal {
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

function addTo(transaction: Transaction, target: Target, add: Add, base: number): Changed | CommandRefusal {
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
function requestedExpiry(transaction: Transaction, { expiry }: Add, period: Period | undefined): number {
  if (expiry === undefined) return NEVER;
  if (period === undefined || expiry.holds === true || "at" in expiry) return expiryTime(transaction, expiry);
  return period.until + expiry.afterMs;
}

/** A timestamp in the past would discard the add and bypass its limits. Redis's INCREX (`strict`) allows one. */
function isRefusedAsPast({ format, totals }: Transaction, { strict, expiry }: Add): boolean {
  return format >= 3 && strict !== true && expiry !== undefined && "at" in expiry && expiry.at <= totals.time;
}

/** The result of a saturating add also has the amount that was added. */
function report({ saturate }: Add, result: Changed, applied: bigint): Changed {
  return saturate === true ? Object.assign(result, { applied }) : result;
}

/**
 * The new value of the counter, or the reason why the add is not applied. `passed` describes the exceeded limit for the
 * error message.
 */
type Resolution = bigint | "unchanged" | "overflow" | { readonly passed: string };

export function resolve({ exists, value }: OpenCounter, add: Add, format: Transaction["format"]): Resolution {
  const { by, saturate, strict } = add;
  const { min, max } = limitsInForce(add, format);
  const sum = value + by;
  const isAbove = max !== undefined && sum > max;
  const isBelow = min !== undefined && sum < min;
  // Check the limits before overflow: they lie within the 64-bit range, so a sum exceeds a limit before it overflows.
  if (saturate !== true && isAbove) return { passed: `above the maximum of ${digits(max)}` };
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
  // If the limits allow no change, report "unchanged". The add's deduplication ID (`once`) is then not recorded, so a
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
  format: Transaction["format"],
): Record<"min" | "max", bigint | undefined> {
  if (strict === true) return { min: min ?? INT64_MIN, max: max ?? INT64_MAX };
  if (format === 1) return { min, max };
  return { min: by <= 0n ? min : undefined, max: by >= 0n ? max : undefined };
}

/**
 * Whether an add with this deduplication ID (`once`) has already been counted. If that add was temporary (a hold) and
 * expired before this log entry, it is undone first and no longer counts.
 */
function isCounted(transaction: Transaction, counter: OpenCounter, id: string, base: number): boolean {
  const { isPresent, hold, storedHold } = transaction.writeSet.id(counter, id);
  if (hold === undefined || hold !== storedHold || hold.at > transaction.totals.time) return isPresent;
  releaseHold(transaction, counter, hold, nextRevision(transaction, counter, base));
  return false;
}

/**
 * Handles a repeated add whose `once` ID belongs to a hold (a temporary add). Without the `holds` option, the repeat
 * makes the hold permanent. With `holds` and `renews`, the repeat moves the hold's expiry.
 */
function updateHold(
  transaction: Transaction,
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

/** @param passed - describes the exceeded limit, as {@link resolve} does. */
export function limitReached(
  transaction: Transaction,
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
