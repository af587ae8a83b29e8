/** Decides a check of limits. A log entry and a read run the same code, so that a dry run gives the same response. */

import { findReplaced, mergeLabels } from "../../labels.ts";
import type { Draft } from "../../storage/encoding/wire.ts";
import { RULES, type RuleRows } from "../../storage/rules/rule-rows.ts";
import { EXPIRY_PASSED } from "../../storage/transaction/results.ts";
import { type CommandRefusal, refused, type Transaction } from "../../storage/transaction/transaction.ts";
import type { EventResult, Outcome, Verdict } from "../../types.ts";
import { clampToInt64 } from "../../validate.ts";
import { EntryState } from "../books/entry-state.ts";
import type { Change, LimitView } from "../books/view.ts";
import { CLOCK_SKEW } from "../counters/period-choice.ts";
import { heldUnder, recordedUnder, repeatedEvent, usedId } from "../events/events.ts";
import type { BudgetDecision } from "./call-budgets.ts";
import { type Charge, type FoundRule, hasPeriods, openCharge } from "./charges.ts";
import { classifyCall } from "./limit-events.ts";
import { refuseUndatedUsage } from "./measures.ts";
import { type Call, type EventStep, holdExpiry, type Meter, NOT_HELD } from "./meters.ts";
import { FOREVER, isForever } from "./slots.ts";
import type { Check } from "./types.ts";
import { availableInQuota } from "./verdict.ts";

const SHARED_COUNT: CommandRefusal = {
  code: "INVALID_BODY",
  detail: "Two limits of the request share one count. Give each its own key or policy.",
};

const NO_EVENT: CommandRefusal = {
  code: "INVALID_BODY",
  detail: "hold needs event, which gives the hold its ID",
};
const NO_SLOT: CommandRefusal = {
  code: "HOLD_NOT_FOUND",
  detail: "No slot has this ID. To take a slot with your own ID, add hold.",
};

const ONLY_SLOTS: CommandRefusal = {
  code: "INVALID_BODY",
  detail: "Only a concurrency limit takes a hold that lasts forever.",
};

/** `position` is that of the limit which the refusal concerns. */
interface Refused {
  readonly refusal: CommandRefusal;
  readonly position: number;
}

export type Decision =
  /** `changed` has the meters and periods that must be stored, in order. */
  { readonly verdicts: readonly Verdict[]; readonly changed: readonly Change[] } | Refused;

/**
 * Counts every cost, or none if one exceeds an enforced limit or a budget. With `resets`, resets the limits instead.
 * @param found - the rule of the check's only limit, if the caller has it already.
 */
export function decide(view: LimitView, rules: RuleRows, check: Check, found?: FoundRule): Decision {
  if (view.time === 0) return { refusal: CLOCK_SKEW, position: 0 };
  const charges = openCharges(view, rules, check, found);
  if ("refusal" in charges) return charges;
  if (check.change !== undefined) return changeHolds(view, charges, check.hold);
  const step = chooseStep(view, charges, check);
  if (typeof step === "object") return step;
  // A repeat gets its original result, even if a new event would be too late now.
  if (step === "duplicate") return refuseOtherLabel(view, charges, check) ?? repeat(view, charges, check);
  const late = refuseLate(view, charges, check);
  if (late !== undefined) return late;
  if (check.resets === true) for (const charge of charges) reset(charge);
  return count(view, charges, check, step);
}

/** Decides a check of a log entry, and stores its changes. See {@link decide} for `found`. */
export function applyCheck(transaction: Transaction, check: Check, found?: FoundRule): Outcome {
  const state = new EntryState(transaction);
  const decision = decide(state, transaction.workingSet.rows(RULES), check, found);
  if ("refusal" in decision) return refused(decision.refusal, decision.position);
  const results = state.store(decision.changed);
  return { kind: "done", results, verdicts: decision.verdicts, time: state.time, replayed: false };
}

/** Finds the rule and the meter of each limit, and refuses limits that cannot be checked together or with this hold. */
function openCharges(view: LimitView, rules: RuleRows, check: Check, found?: FoundRule): Charge[] | Refused {
  const charges: Charge[] = [];
  for (const limit of check.limits) {
    const charge = openCharge(view, rules, limit, found);
    if ("code" in charge) return { refusal: charge, position: charges.length };
    const undated = check.isUsage && refuseUndatedUsage(view.behavior, charge.meter.measure, limit);
    const refusal = undated ?? charge.meter.refuse?.(check, limit);
    if (refusal !== undefined) return { refusal, position: charges.length };
    for (const { meter } of charges)
      if (sharesCount(meter, charge.meter)) return { refusal: SHARED_COUNT, position: charges.length };
    if (check.isUsage === true) charge.isEnforced = false;
    charges.push(charge);
  }
  if (takesSeats(view, check) && !charges.every(hasSlots))
    return { refusal: ONLY_SLOTS, position: charges.findIndex((charge) => !hasSlots(charge)) };
  return check.hold !== undefined && charges.some(isEstimate) ? charges.map(withFinalCost) : charges;
}

function isEstimate({ limit }: Charge): boolean {
  return limit.intent === "estimate";
}

/** Beside an estimate, a fixed window counts its cost at once, as the other rate limits do, and so stores no ID. */
function withFinalCost(charge: Charge): Charge {
  const { event, meter } = charge;
  const isWindow = event !== undefined && !event.hasPeriod && meter.windowMs !== undefined;
  return isWindow && !isEstimate(charge) ? { ...charge, event: undefined } : charge;
}

function takesSeats({ behavior }: LimitView, { hold }: Check): boolean {
  return isForever(hold) && behavior.hasSeats;
}

/** Decides from the state of the event's ID whether the call is new, settles a hold, or is a repeat. */
function chooseStep(
  view: LimitView,
  charges: readonly Charge[],
  check: Check,
): ReturnType<typeof classifyCall> {
  const { limits, hold } = check;
  if (hold !== undefined && limits[0]?.event === undefined && !charges.some(hasSlots))
    return { refusal: NO_EVENT, position: 0 };
  // A slot that would expire, such as an invitation, becomes a seat.
  if (takesSeats(view, check) && charges.some(hasExpiringSlot)) return "new";
  const step = classifyWithSlots(charges, check);
  if (step === "duplicate" && hold !== undefined && view.behavior.refusesUsedIds)
    return repeatHold(view, charges);
  return step === "settlement" && view.behavior.keepsSeats && !charges.some(hasExpiringHold) ? "new" : step;
}

/** A reservation is repeated only as it is held. If it has lost an estimate or the hold of a quota, it is new, so that it is counted. */
function repeatHold({ behavior }: LimitView, charges: readonly Charge[]): ReturnType<typeof classifyCall> {
  const ignoresWindows = behavior.countsAttempts && charges.some(({ event }) => event?.hasPeriod);
  const recorded = charges.findIndex(
    ({ event }) => event?.state === "recorded" && (event.hasPeriod || !ignoresWindows),
  );
  if (recorded >= 0) return { refusal: usedId(undefined), position: recorded };
  if (charges.some((one) => one.event?.state === "free" && (one.event.hasPeriod || isEstimate(one))))
    return "new";
  for (const [position, { limit, event }] of charges.entries()) {
    const held = event?.state === "held" ? event.hold?.hold?.by : limit.cost;
    if (held !== limit.cost) return { refusal: usedId(held), position };
    // The caller would settle under a label whose budget no check has met.
    const label = "policy" in limit ? findReplaced(event?.event?.labels, limit.labels) : undefined;
    if (label !== undefined) return { refusal: heldUnder(label), position };
  }
  return "duplicate";
}

/**
 * Two usage events with one ID, such as a call's input and output, would bill only the first. Null is no other value, because a
 * backfill may not know the labels. Usage is decided one event at a time.
 */
function refuseOtherLabel(view: LimitView, charges: readonly Charge[], check: Check): Refused | undefined {
  if (check.isUsage !== true || !view.behavior.refusesOtherLabel) return undefined;
  const { event, limit } = charges[0] as Charge;
  const label = findReplaced(event?.event?.labels, mergeLabels(undefined, limit.labels));
  return label === undefined ? undefined : { refusal: recordedUnder(label), position: 0 };
}

/** A repeat counts nothing, and stores only the referrals that its periods lack. */
function repeat(view: LimitView, charges: readonly Charge[], check: Check): Decision {
  const changed = charges
    .flatMap(({ needsReferral, adopt, store }) => (needsReferral ? [adopt, store] : []))
    .flatMap((store) => (store === undefined ? [] : { store }));
  return { verdicts: charges.map((one) => repeatedVerdict(view, one, check)), changed };
}

/** Refuses an event that is too late for its period, and a hold that would have expired already. */
function refuseLate({ time }: LimitView, charges: readonly Charge[], { hold }: Check): Refused | undefined {
  for (let position = 0; position < charges.length; position++) {
    const { lateness, event, meter } = charges[position] as Charge;
    if (lateness !== undefined) return { refusal: lateness, position };
    const holds = hold !== undefined && (event !== undefined || meter.hasSlots);
    if (holds && holdExpiry(time, hold, event) <= time) return { refusal: EXPIRY_PASSED, position };
  }
  return undefined;
}

function reset({ meter, block }: Charge): void {
  meter.reset?.();
  block?.lift();
}

function sharesCount(a: Meter, b: Meter): boolean {
  return a.key === b.key || (a.account !== undefined && a.account === b.account);
}

function hasSlots({ meter }: Charge): boolean {
  return meter.hasSlots === true;
}

function hasExpiringSlot({ meter: { slot } }: Charge): boolean {
  return slot !== undefined && slot.until < FOREVER;
}

function hasExpiringHold({ event, meter }: Charge): boolean {
  return event?.state === "held" && meter.slot?.until !== FOREVER;
}

function classifyWithSlots(
  charges: readonly Charge[],
  { hold, isUsage }: Check,
): ReturnType<typeof classifyCall> {
  const call = classifyCall(charges, hold !== undefined);
  const position = charges.findIndex((charge) => hasSlots(charge) && charge.event?.state === "free");
  if (position < 0 || isUsage === true) return call;
  // A job that is retried after it has lost its slot needs a new one, although its other holds are left.
  if (hold !== undefined) return charges.some(({ event }) => event?.state === "recorded") ? call : "new";
  // No counter would remember the ID, so each repeat would take another slot.
  const isForgotten = charges.every((charge) => hasSlots(charge) || charge.event === undefined);
  return call === "new" && isForgotten ? { refusal: NO_SLOT, position } : call;
}

/** @param hold - renews the event's slots and holds. Without it, its slots are freed. */
function changeHolds({ time }: LimitView, charges: readonly Charge[], hold: Check["hold"]): Decision {
  const changed: Change[] = [];
  if (hold !== undefined && holdExpiry(time, hold) <= time) return { refusal: EXPIRY_PASSED, position: 0 };
  for (const [position, { meter, event }] of charges.entries()) {
    const change = meter.changeHold?.(event, hold && holdExpiry(time, hold, event));
    if (change !== undefined && "code" in change) return { refusal: change, position };
    if (change !== undefined) changed.push(change);
  }
  if (hold !== undefined && changed.length === 0) return { refusal: NOT_HELD, position: 0 };
  return { verdicts: charges.map((charge) => toVerdict(charge, 0, undefined)), changed };
}

/** One limit's part of a call, with the amount that it needs and the wait in ms. */
interface Part extends Call {
  readonly charge: Charge;
  amount: bigint | undefined;
  wait: number | undefined;
  budgets: BudgetDecision | undefined;
}

function count(
  { time, behavior }: LimitView,
  charges: readonly Charge[],
  check: Check,
  step: EventStep,
): Decision {
  const holdsForWindow =
    behavior.holdsInWindows &&
    check.hold !== undefined &&
    (check.limits.some(hasPeriods) || charges.some(hasSlots));
  const parts: Part[] = [];
  for (const charge of charges) {
    const { limit, event, meter } = charge;
    const part: Part = {
      check,
      step,
      limit,
      event,
      holdsForWindow,
      charge,
      amount: undefined,
      wait: 0,
      budgets: undefined,
    };
    part.amount = meter.amount(part);
    part.wait = waitMs(time, charge, part.amount, check);
    const budgets = part.amount === undefined ? undefined : charge.budgets?.check(part);
    if (budgets !== undefined && "code" in budgets) return { refusal: budgets, position: parts.length };
    part.budgets = budgets;
    parts.push(part);
  }
  const isAllowed = parts.every(
    ({ charge, wait, budgets }) => (!charge.isEnforced || wait === 0) && !budgets?.exceeded,
  );
  const changed: Change[] = [];
  for (const { charge, wait } of parts) {
    if (charge.adopt !== undefined) changed.push({ store: charge.adopt });
    if (charge.block?.isChanged === true) changed.push(charge.block);
    // Even a refusal gives a full window its TTL, because the window would otherwise never end.
    const needsExpiry = wait !== 0 && charge.meter.needsExpiry === true;
    // A reset applies even if the holds that it leaves exceed the limit.
    if (!isAllowed && (needsExpiry || (check.resets === true && behavior.resetsDespiteHolds)))
      changed.push(charge.meter);
  }
  if (!isAllowed && behavior.notifiesRefusals) reportRefusals(parts, changed);
  const verdicts = new Array<Verdict>(parts.length);
  let position = 0;
  for (const part of parts) {
    const { charge, amount, wait, budgets } = part;
    const { limit, meter, event, store } = charge;
    const counts = isAllowed && amount !== undefined;
    const result = counts ? meter.take(part, amount) : undefined;
    if (result !== undefined && "code" in result) return { refusal: result, position };
    if (counts && (check.resets === true || limit.cost !== 0n || event !== undefined)) changed.push(meter);
    if (counts && store !== undefined) changed.push({ store });
    if (counts && budgets !== undefined) charge.budgets?.take(budgets, result, changed);
    verdicts[position++] = toVerdict(charge, wait, result, budgets);
  }
  return { verdicts, changed };
}

/** Adds the notices of the refusing limits and budgets to `changed`, after the adoption of their periods. */
function reportRefusals(parts: readonly Part[], changed: Change[]): void {
  for (const part of parts) {
    const { charge, amount, wait, budgets } = part;
    if (budgets !== undefined) charge.budgets?.reportRefusal(budgets, changed);
    if (wait === 0 || !charge.isEnforced || amount === undefined) continue;
    const notices = charge.meter.reportRefusal?.(part, amount);
    if (notices !== undefined) changed.push(notices);
  }
}

/** 0 if the amount fits now, and undefined if it never will. Starts the limit's block if the amount does not fit. */
function waitMs(
  time: number,
  { limit, meter, event, block, isEnforced }: Charge,
  amount: bigint | undefined,
  { hold }: Check,
): number | undefined {
  const { cost, at } = limit;
  const settles = event?.state === "held";
  if (amount === undefined || (settles && amount <= 0n) || cost < 0n) return 0;
  const fits = amount <= availableInQuota(meter) || meter.fitsLate?.(amount);
  if (fits && block === undefined) return 0;
  // A settlement, or an event with its own timestamp, stays in its period, so waiting does not help.
  const staysInPeriod = (at !== undefined && hasPeriods(limit)) || (settles && hold === undefined);
  const fitsAt = fits ? time : staysInPeriod ? undefined : meter.fitsAt(cost, hold);
  // Estimates usually far exceed the actual amounts, so they alone start no block.
  const mayBlock = cost > 0n && meter.fitsWithoutEstimates?.(cost) !== true;
  const allowedAt = block !== undefined && isEnforced ? block.delay(fitsAt, mayBlock) : fitsAt;
  return allowedAt === undefined ? undefined : allowedAt - time;
}

function toVerdict(
  { meter, isEnforced, block, budgets }: Charge,
  retryAfterMs: number | undefined,
  event: EventResult | undefined,
  decision?: BudgetDecision,
): Verdict {
  const verdict: Draft<Verdict> = {
    isExceeded: retryAfterMs !== 0,
    isEnforced,
    capacity: meter.capacity,
    used: clampToInt64(meter.used),
    windowMs: meter.windowMs,
    resetAt: meter.resetAt,
    retryAfterMs,
    counter: meter.counter,
  };
  const { held, extra, slot, measure } = meter;
  if (held) verdict.held = clampToInt64(held);
  if (event !== undefined) verdict.event = event;
  if (extra) verdict.extra = clampToInt64(extra);
  if (slot !== undefined) verdict.slot = slot;
  if (measure !== undefined) verdict.measure = measure;
  if (block?.until !== undefined && isEnforced) {
    verdict.blockedUntil = block.until;
    verdict.resetAt &&= Math.max(verdict.resetAt, block.until);
  }
  budgets?.describe(verdict, decision);
  return verdict;
}

/** A repeat of a recorded event reports the usage right after the original. */
function repeatedVerdict({ behavior }: LimitView, charge: Charge, { hold }: Check): Verdict {
  const { meter, event } = charge;
  if (event === undefined || event.state === "free") return toVerdict(charge, 0, undefined);
  const record = hold === undefined ? event.event?.record : undefined;
  if (record !== undefined) meter.rewind?.(record);
  const isBlocked =
    meter.blocksRepeats && charge.isEnforced && charge.limit.cost > 0n && behavior.blocksKnownIds;
  return toVerdict(charge, isBlocked ? undefined : 0, repeatedEvent(event, event.at));
}
