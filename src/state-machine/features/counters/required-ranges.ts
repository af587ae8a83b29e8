/**
 * Explains a LIMIT_REACHED refusal: which values its counters need for the command to pass. The front end compares these
 * ranges with the counters' holds, which may be too many to read while an entry is applied.
 */

import { INT64_MAX, INT64_MIN } from "../../../base/index.ts";
import type { Draft } from "../../storage/encoding/wire.ts";
import { NEVER } from "../../storage/transaction/expiry.ts";
import type { OpenCounter } from "../../storage/transaction/open-counters.ts";
import type { CommandRefusal, Transaction } from "../../storage/transaction/transaction.ts";
import type { Changed, RequiredRange } from "../../types.ts";
import { clampToInt64 } from "../../validate.ts";
import { eventTargets, settlement } from "./operations/add.ts";
import type { Add } from "./operations/add-options.ts";
import { type Change, changeDefinition } from "./operations/changes.ts";
import { findCounter, heldAmount } from "./operations/holds.ts";
import { findTarget, type Target } from "./operations/period-change.ts";
import { type ResizeHold, withDefaultMin } from "./operations/resize-hold.ts";

interface Step extends Target {
  readonly change: Change;
}

/**
 * Returns one range for each counter with a limit. Returns undefined for a Redis command, and for a single change to a
 * counter without holds, whose refusal already has all the facts. Changes nothing.
 */
export function requiredRanges(
  transaction: Transaction,
  changes: readonly Change[],
): RequiredRange[] | undefined {
  if (changes.some((change) => change.kind === "add" && change.strict === true)) return undefined;
  const { writeSet } = transaction;
  const steps = changes.flatMap((change) => findStep(transaction, change) ?? []);
  const limited = new Set(steps.filter(({ change }) => isLimited(change)).map(({ counter }) => counter));
  const ranges = new Map<OpenCounter, Draft<RequiredRange>>();
  for (const counter of limited) {
    const hasHolds = writeSet.sum(counter, "holds").count > 0;
    if (!hasHolds && changes.length === 1) return undefined;
    const { key, value } = counter;
    const held = clampToInt64(writeSet.held(counter));
    const times = { resetAt: NEVER, deadline: NEVER };
    ranges.set(counter, {
      key,
      value,
      held,
      min: INT64_MIN,
      max: INT64_MAX,
      hasHolds,
      ownHolds: [],
      ...times,
    });
  }
  addTimes(transaction, steps, ranges);
  addLimits(transaction, steps, ranges);
  return [...ranges.values()];
}

type Ranges = ReadonlyMap<OpenCounter, Draft<RequiredRange>>;

function findStep(transaction: Transaction, change: Change): Step | undefined {
  if (change.kind === "resolveHold" || change.kind === "resizeHold") {
    const counter = findCounter(transaction, change);
    const limited = change.kind === "resizeHold" ? withDefaultMin(change, transaction.behavior) : change;
    return counter && { change: limited, counter, period: undefined };
  }
  const target = findTarget(transaction, change);
  if (target === undefined || change.kind !== "add" || change.event === undefined)
    return target && { change, ...target };
  for (const { counter } of eventTargets(transaction, change)) {
    const { isPresent, hold } = transaction.writeSet.id(counter, change.once ?? "");
    if (!isPresent || (hold !== undefined && hold.at <= transaction.totals.time)) continue;
    if (hold === undefined || change.expiry?.holds === true) return { change, counter, period: undefined };
    // A settlement changes the value as a resize does.
    const { min, max } = settlement(change, heldAmount(hold));
    const limits =
      change.saturate === true
        ? {}
        : { ...(min !== undefined && { min }), ...(max !== undefined && { max }) };
    const resize = {
      kind: "resizeHold",
      key: counter.key,
      id: change.once ?? "",
      by: change.by,
      ...limits,
    } as const;
    return { change: resize, counter, period: undefined };
  }
  return { change, ...target };
}

function isLimited(change: Change): change is Add | ResizeHold {
  const mayRefuse = change.kind === "resizeHold" || (change.kind === "add" && change.saturate !== true);
  return mayRefuse && (change.min ?? change.max) !== undefined;
}

function addTimes({ writeSet }: Transaction, steps: readonly Step[], ranges: Ranges): void {
  const seen = new Set<string>();
  for (const { change, counter, period } of steps) {
    const range = ranges.get(counter);
    if (range === undefined) continue;
    const { expiry = NEVER } = counter;
    // An event with its own timestamp stays in its period.
    if (change.at !== undefined) range.deadline = Math.min(range.deadline, expiry);
    else range.resetAt = Math.min(range.resetAt, expiry, period?.until ?? NEVER);
    const id = change.kind === "add" ? change.once : "id" in change ? change.id : undefined;
    const hold = id === undefined ? undefined : writeSet.id(counter, id).hold;
    if (hold === undefined) continue;
    if (change.kind === "resizeHold" || (change.kind === "resolveHold" && change.confirms))
      range.deadline = Math.min(range.deadline, expiry, hold.at);
    else if (!seen.has(`${counter.key}\0${id}`)) {
      seen.add(`${counter.key}\0${id}`);
      range.ownHolds = [...range.ownHolds, { by: heldAmount(hold), expiresAt: hold.at }];
    }
  }
}

/** Runs the changes without their limits, records how far each result is from its limit, and undoes the changes. */
function addLimits(transaction: Transaction, steps: readonly Step[], ranges: Ranges): void {
  const { writeSet, totals } = transaction;
  const { revision, holdsEnded } = totals;
  const overwritten = new Set<OpenCounter>();
  writeSet.atomically(() => {
    for (const { change, counter } of steps) {
      const range = ranges.get(counter);
      if (range === undefined) continue;
      // An expiring hold moves the result of `withoutHolds` as far as it moves the counter, but a reset does not.
      const followsHolds = "withoutHolds" in change && range.resetAt === NEVER;
      if ((change.kind === "set" && !followsHolds) || change.kind === "delete") overwritten.add(counter);
      if (!isLimited(change)) {
        applyUnlimited(transaction, change, revision);
        continue;
      }
      const { min = INT64_MIN, max = INT64_MAX, ...unlimited } = change;
      const before = counter.value;
      const id = change.kind === "add" ? change.once : undefined;
      const isRepeat = id !== undefined && writeSet.id(counter, id).isPresent;
      const result = applyUnlimited(transaction, unlimited, revision);
      const by = change.kind === "add" ? change.by : counter.value - before;
      if (isRepeat || (by === 0n && change.kind === "resizeHold")) continue;
      const after = "code" in result ? before + by : counter.value;
      const room = { down: by <= 0n ? after - min : undefined, up: by >= 0n ? max - after : undefined };
      narrow(range, room, overwritten.has(counter));
    }
    return false;
  });
  totals.revision = revision;
  totals.holdsEnded = holdsEnded;
}

/** @param change - has no limit that can refuse it. A resize must not get its default `min` instead. */
function applyUnlimited(transaction: Transaction, change: Change, base: number): Changed | CommandRefusal {
  const unlimited = change.kind === "resizeHold" ? { ...change, min: INT64_MIN } : change;
  return changeDefinition(unlimited).effect(transaction, unlimited, base);
}

/** @param room - how far the result may move before it passes a limit; negative if it has passed the limit. */
function narrow(
  range: Draft<RequiredRange>,
  { down, up }: Readonly<Record<"down" | "up", bigint | undefined>>,
  isOverwritten: boolean,
): void {
  // After a set or a delete, the result does not depend on the counter's earlier value.
  if (isOverwritten) {
    if ((down ?? 0n) < 0n || (up ?? 0n) < 0n) [range.min, range.max] = [INT64_MAX, INT64_MIN];
    return;
  }
  if (down !== undefined && range.value - down > range.min) range.min = clampToInt64(range.value - down);
  if (up !== undefined && range.value + up < range.max) range.max = clampToInt64(range.value + up);
}
