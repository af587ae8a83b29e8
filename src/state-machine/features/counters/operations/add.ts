/** Adds to a counter. */

import { assert, INT64_MAX, INT64_MIN } from "../../../../base/index.ts";
import type { Behavior } from "../../../behavior.ts";
import { refuseType } from "../../../storage/counter-rows/small-value.ts";
import { badId, badKey, keyBytes } from "../../../storage/encoding/fields.ts";
import type { Draft } from "../../../storage/encoding/wire.ts";
import { keyInPeriod } from "../../../storage/periods/periods.ts";
import { type ChangeDefinition, defineChange } from "../../../storage/transaction/definition.ts";
import { expiryTime, NEVER, releaseHold } from "../../../storage/transaction/expiry.ts";
import type { IdState, OpenCounter } from "../../../storage/transaction/open-counters.ts";
import {
  changedTo,
  EXPIRY_PASSED,
  eventsDropped,
  eventTooLate,
  nextRevision,
  overflow,
  unchanged,
  withHeld,
  withHold,
} from "../../../storage/transaction/results.ts";
import type { CommandRefusal, CounterTransaction } from "../../../storage/transaction/transaction.ts";
import type { Changed, EventRecord, Expiry } from "../../../types.ts";
import { isInt64 } from "../../../validate.ts";
import { DECREMENTED_PERIOD } from "../../direct-writes/guards.ts";
import { refuseEvent } from "../../events/event-rules.ts";
import {
  eventTime,
  keepHold,
  NOT_ALLOCATED,
  otherAmount,
  recordEvent,
  repeatedEvent,
  usedId,
} from "../../events/events.ts";
import { CLOCK_SKEW, holdPeriods } from "../period-choice.ts";
import { ADD_TAGS, checkAdd, decodeAdd, writeAdd } from "./add-codec.ts";
import { type Add, addParts, digits, optionBytes } from "./add-options.ts";
import { heldAmount, NO_HOLD } from "./holds.ts";
import { findTarget, type Target } from "./period-change.ts";

export const ADD: ChangeDefinition<Add> = defineChange({
  tags: ADD_TAGS,
  permission: "count",
  addsData: true,
  usesPreviousPeriod: (add) => "event" in add && add.event !== undefined,
  bytes: (add) => keyBytes(add) + optionBytes(add),
  textProblem: (add) => badKey(add) ?? badId(add.once),
  write: writeAdd,
  decode: decodeAdd,
  check: checkAdd,
  fingerprint: addParts,
  effect: tryAdd,
});

function tryAdd(transaction: CounterTransaction, add: Add, base: number): Changed | CommandRefusal {
  const target = findTarget(transaction, add);
  if (target === undefined) return CLOCK_SKEW;
  const wrongType = refuseType(target.counter.small);
  if (wrongType !== undefined) return wrongType;
  if (add.event !== undefined) return addEvent(transaction, target, add, base);
  const result = addTo(transaction, target, add, base);
  if (add.expiry?.holds !== true || !transaction.behavior.reportsHold || "code" in result) return result;
  return withHold(transaction, target.counter, add.once ?? "", result);
}

function addTo(
  transaction: CounterTransaction,
  target: Target,
  add: Add,
  base: number,
): Changed | CommandRefusal {
  const id = add.strict === true ? undefined : add.once;
  if (id !== undefined && isCounted(transaction, target.counter, id, base))
    return report(add, repeatAdd(transaction, target, add, base), 0n);
  const { counter } = target;
  if (!transaction.isPeriod(counter.key)) return addAmount(transaction, target, add, base);
  const before = counter.value;
  // A strict add that saturates moves the counter to its maximum, even from above.
  const isLowered = add.strict === true && add.saturate === true && (add.max ?? before) < before;
  if (add.by < 0n || isLowered) return DECREMENTED_PERIOD;
  const result = addAmount(transaction, target, add, base);
  if (counter.value > before && add.expiry?.holds !== true)
    transaction.writeSet.noteUsage(counter, counter.value - before, add.at);
  return result;
}

/** The counters in which the ID of an event is searched. */
export function eventTargets(transaction: CounterTransaction, add: Add): Target[] {
  const { writeSet } = transaction;
  if (add.per === undefined) return [{ counter: writeSet.at(add.key), period: undefined }];
  return holdPeriods(transaction, add).map((period) => ({
    counter: writeSet.at(keyInPeriod(add.key, period)),
    period,
  }));
}

/** An add with an event ID, and the counter in which it counts. */
interface EventCall {
  readonly add: Add;
  readonly target: Target;
  /** The state of the ID in that counter. */
  readonly known: IdState;
  /** The event's timestamp. */
  readonly at: number;
  readonly base: number;
}

/** @param chosen - the counter in which a new event counts. An ID that exists keeps its counter. */
function addEvent(
  transaction: CounterTransaction,
  chosen: Target,
  add: Add,
  base: number,
): Changed | CommandRefusal {
  const { once: id = "" } = add;
  const found = eventTargets(transaction, add).find((one) => isCounted(transaction, one.counter, id, base));
  const target = found ?? chosen;
  const known = transaction.writeSet.id(target.counter, id);
  const times = { given: add.at ?? add.event?.at, reserved: known.event?.at };
  const at = eventTime(transaction.totals.time, times, target.period?.until);
  const call = { add, target, known, at, base };
  if (found === undefined) return addNewEvent(transaction, call);

  const record = known.event?.record;
  const isWhole = record !== undefined && record.reserved === undefined && record.by === record.requested;
  if (add.event?.allocates === true && !isWhole) return NOT_ALLOCATED;
  const isHold = add.expiry?.holds === true;
  if (record !== undefined && !isHold) return repeatRecordedEvent(call, record);
  if (isHold || known.hold === undefined) return repeatId(transaction, call);
  return settleHold(transaction, call, chosen);
}

/** The ID is free: the add records the event, or holds its amount. */
function addNewEvent(transaction: CounterTransaction, call: EventCall): Changed | CommandRefusal {
  const { add, target } = call;
  const isRenewal = add.event?.lacksAmount === true && add.expiry?.holds === true;
  if (isRenewal && transaction.behavior.renewsOnlyLiveHolds) return NO_HOLD;
  if (transaction.hasDroppedEvents(target.counter)) return eventsDropped(target.counter.key);
  return countEvent(transaction, call, add.expiry?.holds === true ? add : { ...add, once: undefined });
}

/** The event is recorded: the add gets the original result. */
function repeatRecordedEvent(
  { add, target, known, at }: EventCall,
  record: EventRecord,
): Changed | CommandRefusal {
  if (record.requested !== add.by) return otherAmount(record.requested);
  const { value, revision, held } = record;
  const original = { ...unchanged(target.counter), value, revision, ...(held !== 0n && { held }) };
  return report(add, { ...original, event: repeatedEvent(known, at) }, record.by);
}

/** A hold repeats an ID, or an event repeats a plain `once` ID. Nothing is added, but a hold can be renewed. */
function repeatId(
  transaction: CounterTransaction,
  { add, target, known, at, base }: EventCall,
): Changed | CommandRefusal {
  const result = report(add, repeatAdd(transaction, target, add, base), 0n);
  if ("code" in result) return result;
  const event = repeatedEvent(known, at);
  return { ...withHeld(transaction, withHold(transaction, target.counter, add.once ?? "", result)), event };
}

/** The ID is held: the add replaces the hold with the event's amount. */
function settleHold(
  transaction: CounterTransaction,
  call: EventCall,
  chosen: Target,
): Changed | CommandRefusal {
  const { add, target, known, at } = call;
  const held = known.hold?.hold?.by ?? 0n;
  const step = settlement({ ...add, once: undefined }, held);
  // A settlement stays in the period of its hold, like an add with a timestamp.
  return countEvent(transaction, call, target.counter === chosen.counter ? step : { ...step, at });
}

/** Changes the counter by `step`, and stores the event or its hold. */
function countEvent(
  transaction: CounterTransaction,
  { add, target, known, at, base }: EventCall,
  step: Add,
): Changed | CommandRefusal {
  const { writeSet } = transaction;
  const { counter } = target;
  const { once: id = "" } = add;
  const isHold = add.expiry?.holds === true;
  const refusal = refuseEvent(transaction.behavior, {
    source: "increment",
    isNew: known.hold === undefined,
    hasPeriod: target.period !== undefined,
    amount: add.by,
    lacksAmount: add.event?.lacksAmount === true,
    reserved: known.hold && (known.hold.hold?.by ?? 0n),
    exceedsUsage: false,
    aheadMs: at - transaction.totals.time,
    subject: undefined,
  });
  if (refusal !== undefined) return refusal;
  const isPeriod = transaction.isPeriod(counter.key);
  if (isPeriod && add.by < 0n) return DECREMENTED_PERIOD;
  const reserved = known.hold?.hold?.by ?? 0n;
  const before = counter.value;
  const result = addAmount(transaction, target, step, base);
  if ("code" in result) return result;
  const by = reserved + result.value - before;
  if (counter.exists && isHold) writeSet.putId(counter, id, { ...writeSet.id(counter, id), event: { at } });
  else if (counter.exists) recordEvent(transaction, counter, id, { at, by, requested: add.by });
  if (known.hold !== undefined)
    writeSet.noteUsage(counter, by, known.event?.at, reserved, known.event?.labels);
  else if (isPeriod && !isHold && by > 0n) writeSet.noteUsage(counter, by, at);
  // The result is new, so it can take further fields.
  const reported: Draft<Changed> = withHeld(transaction, withHold(transaction, counter, id, result));
  if (add.saturate === true) reported.applied = by;
  reported.event = { isHeld: isHold, isDuplicate: false, by, at };
  return reported;
}

/** The add that turns a hold into the amount of its event. Only an amount beyond the hold is checked against the limits. */
export function settlement(add: Add, reserved: bigint): Add {
  const by = add.by - reserved;
  const { min: _min, max: _max, saturate: _saturate, ...unlimited } = add;
  return { ...(by * add.by > 0n ? add : unlimited), by };
}

/** Applies an add whose ID, if it has one, is free. */
function addAmount(
  transaction: CounterTransaction,
  target: Target,
  add: Add,
  base: number,
): Changed | CommandRefusal {
  const { counter, period } = target;
  const { time } = transaction.totals;
  const id = add.strict === true ? undefined : add.once;
  const isHold = add.expiry?.holds === true;
  const expiry = isHold ? add.counterExpiry : add.expiry;
  const expiresAt = expiry === undefined ? NEVER : expiryTime(transaction, expiry, period);
  if (add.at !== undefined && period !== undefined && isTtl(expiry) && expiresAt <= time)
    return eventTooLate(period);
  const goal = resolve(counter, add, transaction.behavior);
  if (goal === "unchanged") return report(add, unchanged(counter), 0n);
  if (goal === "overflow") return overflow(counter.value, add.by);
  if (typeof goal !== "bigint") return limitReached(transaction, target, add, goal.passed);

  const isNew = !counter.exists;
  const wantsExpiry = expiry !== undefined && (counter.expiry === undefined || add.expiry?.renews === true);
  const isOwned = (isNew || wantsExpiry) && isOwnedPeriod(transaction, counter);
  const setsExpiry = wantsExpiry && !isOwned;
  if (isHold && isRefusedAsPast(transaction, add, add.expiry)) return EXPIRY_PASSED;
  if (setsExpiry && isRefusedAsPast(transaction, add, expiry)) return EXPIRY_PASSED;
  const movesExpiry = setsExpiry && expiresAt !== counter.expiry;
  const refusal = transaction.refuseWrite(counter, movesExpiry ? "expire" : "count");
  if (refusal !== undefined) return refusal;
  const applied = goal - counter.value;
  transaction.writeSet.write(counter, goal, nextRevision(transaction, counter, base));
  if (id !== undefined) {
    const at = isHold && add.expiry !== undefined ? expiryTime(transaction, add.expiry) : undefined;
    const hold = at === undefined ? undefined : { key: counter.key, at, hold: { id, by: applied } };
    transaction.writeSet.putId(counter, id, { isPresent: true, hold });
  }
  if (setsExpiry) transaction.writeSet.setExpiry(counter, expiresAt);
  if (isOwned && isNew) transaction.beginPeriod(counter);
  return report(add, changedTo(transaction, counter), applied);
}

/** Whether only a policy can give the counter an expiry. An add then ignores its own, because a refusal would lose usage. */
function isOwnedPeriod(transaction: CounterTransaction, { key }: OpenCounter): boolean {
  return transaction.behavior.ownsNamedPeriods && transaction.isPeriod(key);
}

function isTtl(expiry: Expiry | undefined): boolean {
  return expiry !== undefined && "afterMs" in expiry;
}

/** A timestamp in the past would discard the add and bypass its limits. Redis's INCREX (`strict`) allows one. */
function isRefusedAsPast(
  { behavior, totals }: CounterTransaction,
  { strict }: Add,
  expiry?: Expiry,
): boolean {
  return (
    behavior.refusesExpiredAdd &&
    strict !== true &&
    expiry !== undefined &&
    "at" in expiry &&
    expiry.at <= totals.time
  );
}

function report(
  { saturate }: Add,
  result: Changed | CommandRefusal,
  applied: bigint,
): Changed | CommandRefusal {
  if (saturate !== true || "code" in result) return result;
  return Object.assign(result, { applied: result.applied ?? applied });
}

/**
 * The new value of the counter, or the reason why the add is not applied. `passed` describes the exceeded limit for the
 * error message.
 */
type Resolution = bigint | "unchanged" | "overflow" | { readonly passed: string };

const ABOVE_MAX = "above the maximum of";

export function resolve({ exists, value }: OpenCounter, add: Add, behavior: Behavior): Resolution {
  const { by, saturate, strict } = add;
  const { min, max } = limitsInForce(add, behavior);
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
  // An event is recorded even then, so that its repeats get the same result.
  if (add.event !== undefined) return isNothing ? value : goal;
  return isNothing || (by === 0n && add.once === undefined) ? "unchanged" : goal;
}

/**
 * The limits that apply to an add. Normally `max` applies only to a positive add, and `min` only to a negative add.
 * Both limits apply to an add of 0, to adds without `limitsByDirection`, and to adds with the `strict` option. With `strict`,
 * the limits default to the 64-bit range.
 */
function limitsInForce(
  { by, min, max, strict }: Add,
  behavior: Behavior,
): Record<"min" | "max", bigint | undefined> {
  if (strict === true) return { min: min ?? INT64_MIN, max: max ?? INT64_MAX };
  if (!behavior.limitsByDirection) return { min, max };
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
 * Handles an add whose `once` ID has been counted. If the ID belongs to a hold, a repeat without the `holds` option makes
 * the hold permanent. With `holds` and `renews`, the repeat moves the hold's expiry, and the counter's to `counterExpiry`.
 */
function repeatAdd(
  transaction: CounterTransaction,
  { counter, period }: Target,
  add: Add,
  base: number,
): Changed | CommandRefusal {
  const { writeSet, totals } = transaction;
  const { once: id = "", expiry, counterExpiry } = add;
  const { hold } = writeSet.id(counter, id);
  if (expiry?.holds === true && transaction.behavior.refusesUsedIds) {
    // A saturating hold can have less than it asked for, and a renewal needs no amount.
    const mayDiffer = add.saturate === true || (expiry.renews === true && add.by === 1n);
    const held = hold && heldAmount(hold);
    if (held === undefined || (held !== add.by && !mayDiffer)) return usedId(held);
  }
  if (hold === undefined) return unchanged(counter);
  if (expiry?.holds !== true) {
    const closed = transaction.refuseWrite(counter, "count");
    if (closed !== undefined) return closed;
    const isReported = transaction.behavior.reportsKeptHold;
    if (isReported) writeSet.write(counter, counter.value, nextRevision(transaction, counter, base));
    keepHold(transaction, counter, id, heldAmount(hold));
    return isReported
      ? { ...changedTo(transaction, counter), applied: heldAmount(hold) }
      : unchanged(counter);
  }
  if (expiry.renews !== true) return unchanged(counter);
  const setsExpiry = counterExpiry !== undefined && !isOwnedPeriod(transaction, counter);
  const expiresAt = setsExpiry ? expiryTime(transaction, counterExpiry, period) : undefined;
  if (isRefusedAsPast(transaction, add, expiry) || (expiresAt ?? NEVER) <= totals.time) return EXPIRY_PASSED;
  const movesExpiry = expiresAt !== undefined && expiresAt !== counter.expiry;
  const owned = movesExpiry ? transaction.refuseWrite(counter, "expire") : undefined;
  if (owned !== undefined) return owned;
  writeSet.putId(counter, id, { isPresent: true, hold: { ...hold, at: expiryTime(transaction, expiry) } });
  if (!movesExpiry) return unchanged(counter);
  writeSet.write(counter, counter.value, nextRevision(transaction, counter, base));
  writeSet.setExpiry(counter, expiresAt);
  return changedTo(transaction, counter);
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
  if (!transaction.behavior.reportsMetLimit) return { code, detail };
  // Report when counting restarts from 0: when the counter expires or the next period begins, whichever comes first.
  // An event with its own timestamp stays in its period, so waiting does not help.
  const at = add.at === undefined ? Math.min(expiry ?? NEVER, period?.until ?? NEVER) : NEVER;
  const limit = at === NEVER ? { value } : { value, expiry: { at, inMs: at - transaction.totals.time } };
  return { code, detail, limit };
}
