/** Applies the payload of a log entry to the counters, with exactly the same result on every node. */

import { assert, assertNever, defined } from "../base/index.ts";
import { changesOf } from "./codec.ts";
import {
  effectiveWindow,
  expireOutcomes,
  expireSessions,
  flushSessions,
  openSession,
  performInSession,
  performKeyed,
} from "./idempotency.ts";
import { keyInPeriod } from "./periods.ts";
import { applySetting } from "./settings.ts";
import {
  beginTransaction,
  type CommandRefusal,
  type OpenCounter,
  type OpenTotals,
  ownerOf,
  refused,
  type Transaction,
  type WriteSet,
} from "./transaction.ts";
import type {
  Add,
  Batch,
  Change,
  Changed,
  Command,
  DecodedPayload,
  Delete,
  ExpectedRevision,
  Expiry,
  ExpiryRow,
  InvalidItem,
  Item,
  ItemOutcome,
  Limits,
  List,
  Operation,
  Outcome,
  Period,
  ResolveHold,
  Series,
  SeriesOutcome,
  SetExpiry,
  SetValue,
  Table,
} from "./types.ts";
import { INT64_MAX, INT64_MIN, isInt64 } from "./validate.ts";

const NEVER = Number.POSITIVE_INFINITY;

/**
 * Advances log time, removes expired rows, and applies the items in order. Returns the outcome of each item.
 *
 * If this throws, the table is incomplete: the caller must roll it back or stop.
 * @throws {InvariantViolation} if the table or the payload is not what this program writes.
 * @throws {MalformedBytes} if a remembered outcome cannot be read.
 */
export function applyPayload(table: Table, payload: DecodedPayload, limits: Limits): ItemOutcome[] {
  const transaction = beginTransaction(table, payload, limits);
  const budget = Math.max(limits.expiredRemoved, 2 * payload.items.length);
  expireOutcomes(transaction, budget);
  expireSessions(transaction, budget);
  removeExpired(transaction, budget);
  const outcomes = payload.items.map((item) => applyItem(transaction, item));
  finish(transaction);
  return outcomes;
}

/** Removes at most `budget` counters and members that have ended. Others are removed when a command names them, and hidden until then. */
function removeExpired(transaction: Transaction, budget: number): void {
  const { table, totals, writeSet } = transaction;
  if (totals.ends === 0 || totals.nextEnd > totals.time) return;
  for (const row of table.expiriesUpTo(totals.time, budget)) {
    if (row.generation !== undefined) writeSet.removeEarlierIds(row);
    else if (row.hold === undefined) writeSet.at(row.key);
    else {
      const counter = writeSet.at(ownerOf(row.key));
      const hold = writeSet.heldBy(counter, row);
      if (hold === undefined) continue;
      totals.revision++;
      releaseHold(transaction, counter, hold, totals.revision);
    }
  }
}

/** Ignores bounds: they were for the increment. */
function releaseHold(
  { writeSet, totals }: Transaction,
  counter: OpenCounter,
  { hold }: ExpiryRow,
  revision: number,
): void {
  const { id, by } = defined(hold, "hold: the row is of a member");
  const value = counter.value - by;
  writeSet.write(counter, value > INT64_MAX ? INT64_MAX : value < INT64_MIN ? INT64_MIN : value, revision);
  writeSet.putId(counter, id, { isPresent: false, hold: undefined });
  totals.holdsEnded++;
}

function applyItem(transaction: Transaction, item: Item | InvalidItem): ItemOutcome {
  if (item.kind === "invalid") {
    const detail = `The command is invalid: ${item.reason}.`;
    return { kind: "command", outcome: refused({ code: "INVALID_BODY", detail }) };
  }
  if (item.kind === "run") return applyRun(transaction, item.key, item.by, item.count);
  const { operation, idempotency } = item.command;
  if (operation.kind === "batch" && idempotency === undefined) {
    const series = applySeries(transaction, operation);
    if (series !== undefined) return series;
  }
  return { kind: "command", outcome: applyCommand(transaction, item.command) };
}

function applyCommand(transaction: Transaction, { operation, idempotency }: Command): Outcome {
  if (idempotency === undefined) return perform(transaction, operation);
  if (idempotency.kind === "key")
    return performKeyed(transaction, { key: idempotency.key, operation }, perform);
  return performInSession(transaction, { token: idempotency, operation }, perform);
}

function perform(transaction: Transaction, operation: Operation): Outcome {
  if (operation.kind === "openSession") return openSession(transaction);
  if (operation.kind === "setting") return applySetting(transaction, operation);
  if (operation.kind === "batch") return applyBatch(transaction, changesOf(operation));
  if (operation.kind === "list") return applyList(transaction, operation);
  if (operation.kind === "read") return done(unchanged(transaction.writeSet.at(operation.key)));
  return applyChange(transaction, operation);
}

function done(...results: readonly Changed[]): Outcome {
  return { kind: "done", results, replayed: false };
}

function applyList(transaction: Transaction, { operations, watched = [] }: List): Outcome {
  for (const { key, revision } of watched) {
    const counter = transaction.writeSet.at(key);
    if (currentRevision(counter) !== revision) return refused(mismatch(counter, revision));
  }
  const parts = operations.map((operation) => perform(transaction, operation));
  return { kind: "done", results: [], parts, time: transaction.totals.time, replayed: false };
}

function finish(transaction: Transaction): void {
  const { table, totals } = transaction;
  transaction.writeSet.flush();
  flushSessions(transaction);
  totals.idempotencyWindowMs = effectiveWindow(table, totals, transaction.limits);
  table.putTotals({ ...totals });
}

function applyChange(transaction: Transaction, change: Change): Outcome {
  const result = tryChange(transaction, change, transaction.totals.revision);
  return "code" in result ? refused(result) : done(result);
}

/** Applies all changes in order. If one is refused, it undoes those before it. */
function applyBatch(transaction: Transaction, changes: readonly Change[]): Outcome {
  const base = transaction.totals.revision;
  const results: Changed[] = [];
  let refusal: CommandRefusal | undefined;
  // What has ended is removed whatever becomes of the batch, and keeps its revision.
  if (transaction.totals.ends > 0)
    for (const change of changes) transaction.writeSet.at(targetKey(transaction, change));
  const { revision, holdsEnded } = transaction.totals;
  const isDone = transaction.writeSet.atomically(() => {
    for (const change of changes) {
      const result = tryChange(transaction, change, base);
      if ("code" in result) refusal = result;
      if ("code" in result) return false;
      results.push(result);
    }
    return true;
  });
  if (isDone) return done(...results);
  transaction.totals.revision = revision;
  transaction.totals.holdsEnded = holdsEnded;
  assert(refusal !== undefined, "batch: what was taken back was refused");
  return refused(refusal, results.length);
}

/** The part of `EntryWork` that a run changes. Foresight has its own. */
interface RunTransaction {
  readonly writeSet: Pick<WriteSet, "at" | "write">;
  readonly totals: Pick<OpenTotals, "revision">;
}

/** Adds `by` `count` times at once. After the first add that overflows, all others are refused as well. */
export function applyRun(transaction: RunTransaction, key: string, by: bigint, count: number): ItemOutcome {
  assert(by !== 0n && count > 0, "run: adds something at least once");
  const counter = transaction.writeSet.at(key);
  const before = counter.value;
  const room = by > 0n ? (INT64_MAX - before) / by : (INT64_MIN - before) / by;
  const applied = room < BigInt(count) ? Number(room) : count;
  const revision = transaction.totals.revision + 1;
  const first = { key, value: before + by, revision, changed: true, ...expiryField(counter) };
  if (applied > 0) {
    transaction.totals.revision += applied;
    transaction.writeSet.write(counter, before + by * BigInt(applied), transaction.totals.revision);
  }
  const refusal = applied < count ? overflow(counter.value, by) : undefined;
  return { kind: "run", first: applied > 0 ? first : unchanged(counter), by, applied, refusal };
}

/** @param base the revision before the command. A counter changes its revision once for each command. */
function tryChange(transaction: Transaction, change: Change, base: number): Changed | CommandRefusal {
  switch (change.kind) {
    case "add":
      return tryAdd(transaction, change, base);
    case "set":
      return trySet(transaction, change, base);
    case "delete":
      return tryDelete(transaction, change, base);
    case "expire":
      return trySetExpiry(transaction, change, base);
    case "resolveHold":
      return tryResolveHold(transaction, change, base);
    default:
      return assertNever(change);
  }
}

function tryAdd(transaction: Transaction, change: Add, base: number): Changed | CommandRefusal {
  if (change.strict === true) return tryStrict(transaction, change, base);
  if (change.saturate === true) return trySaturate(transaction, change, base);
  const { by, once } = change;
  const { min, max } = boundsFor(transaction, change);
  const counter = transaction.writeSet.at(targetKey(transaction, change));
  if (isCounted(transaction, counter, { once, base })) return countedBefore(transaction, counter, change);
  const sum = counter.value + by;
  // A bound lies within the range, so it is passed first.
  if (max !== undefined && sum > max)
    return limitReached(transaction, counter, change, `above the maximum of ${max}`);
  if (min !== undefined && sum < min)
    return limitReached(transaction, counter, change, `below the minimum of ${min}`);
  if (!isInt64(sum)) return overflow(counter.value, by);
  if (by === 0n && once === undefined) return unchanged(counter);

  transaction.writeSet.write(counter, sum, nextRevision(transaction, counter, base));
  addId(transaction, counter, change, by);
  applyExpiry(transaction, counter, change);
  return changedTo(transaction, counter);
}

function tryStrict(transaction: Transaction, change: Add, base: number): Changed | CommandRefusal {
  const { by, min = INT64_MIN, max = INT64_MAX, saturate, expiry } = change;
  const counter = transaction.writeSet.at(targetKey(transaction, change));
  const sum = counter.value + by;
  const goal = sum < min ? min : sum > max ? max : sum;
  if (goal !== sum && saturate !== true) {
    const where = sum > max ? `above the maximum of ${max}` : `below the minimum of ${min}`;
    return limitReached(transaction, counter, change, where);
  }
  const applied = goal - counter.value;
  // From one end of the range to the other.
  if (!isInt64(applied)) return overflow(counter.value, by);
  const added = saturate === true ? { applied } : {};
  if (counter.exists && applied === 0n && expiry === undefined) return { ...unchanged(counter), ...added };
  transaction.writeSet.write(counter, goal, nextRevision(transaction, counter, base));
  applyExpiry(transaction, counter, change);
  return { ...changedTo(transaction, counter), ...added };
}

/** The counter that a change is for: that of the current period, if it names one. */
function targetKey(transaction: Transaction, change: Change): string {
  const period = change.kind === "add" ? periodOf(transaction, change) : undefined;
  return period === undefined ? change.key : keyInPeriod(change.key, period);
}

function periodOf({ periods }: Transaction, { per }: Add): Period | undefined {
  if (per === undefined) return undefined;
  return defined(periods?.get(per), "apply: an entry names the periods of its commands");
}

/** @param by what it has added. */
function addId(transaction: Transaction, counter: OpenCounter, { once, expiry }: Add, by: bigint): void {
  if (once === undefined) return;
  const hold =
    expiry?.holds === true
      ? { key: counter.key, at: expiryTime(transaction, expiry), hold: { id: once, by } }
      : undefined;
  transaction.writeSet.putId(counter, once, { isPresent: true, hold });
}

/** Whether the member has counted and still does: what it should have given back before this entry is taken back first. */
function isCounted(
  transaction: Transaction,
  counter: OpenCounter,
  { once, base }: { readonly once: string | undefined; readonly base: number },
): boolean {
  if (once === undefined) return false;
  const { isPresent, hold, storedHold } = transaction.writeSet.id(counter, once);
  if (hold === undefined || hold !== storedHold || hold.at > transaction.totals.time) return isPresent;
  releaseHold(transaction, counter, hold, nextRevision(transaction, counter, base));
  return false;
}

/** Adds nothing. What the member holds may be held longer, or for good if this increment holds nothing. */
function countedBefore(transaction: Transaction, counter: OpenCounter, { once = "", expiry }: Add): Changed {
  const { hold } = transaction.writeSet.id(counter, once);
  if (hold === undefined) return unchanged(counter);
  if (expiry?.holds !== true) transaction.writeSet.putId(counter, once, { isPresent: true, hold: undefined });
  else if (expiry.renews === true) {
    const moved = { ...hold, at: expiryTime(transaction, expiry) };
    transaction.writeSet.putId(counter, once, { isPresent: true, hold: moved });
  }
  return unchanged(counter);
}

function applyExpiry(transaction: Transaction, counter: OpenCounter, add: Add): void {
  const { expiry } = add;
  if (expiry === undefined || expiry.holds === true) return;
  if (counter.expiry !== undefined && expiry.renews !== true) return;
  const period = periodOf(transaction, add);
  const after = period === undefined || "at" in expiry ? undefined : period.until + expiry.afterMs;
  transaction.writeSet.setExpiry(counter, after ?? expiryTime(transaction, expiry));
}

/** In the cluster's time, ms. */
function expiryTime({ totals }: Transaction, expiry: Expiry): number {
  return "at" in expiry ? expiry.at : totals.time + expiry.afterMs;
}

interface Bounds {
  readonly min: bigint | undefined;
  readonly max: bigint | undefined;
}

/** The bounds that an add has to keep: the one that it moves towards, and both for an add of 0, which tests the value. */
function boundsFor({ format }: Transaction, { by, min, max }: Add): Bounds {
  const isStrict = format === undefined;
  return { min: isStrict || by <= 0n ? min : undefined, max: isStrict || by >= 0n ? max : undefined };
}

function trySaturate(transaction: Transaction, change: Add, base: number): Changed | CommandRefusal {
  const { by, once } = change;
  assert(change.min !== undefined || change.max !== undefined, "add: one that saturates has a bound");
  const { min, max } = boundsFor(transaction, change);
  const counter = transaction.writeSet.at(targetKey(transaction, change));
  if (isCounted(transaction, counter, { once, base }))
    return { ...countedBefore(transaction, counter, change), applied: 0n };
  const sum = counter.value + by;
  let goal = sum;
  if (by > 0n && max !== undefined && sum > max) goal = max;
  if (by < 0n && min !== undefined && sum < min) goal = min;
  if (!isInt64(goal)) return overflow(counter.value, by);
  const applied = goal - counter.value;
  const isBackwards = by > 0n ? applied < 0n : applied > 0n;
  const isWithin = (min === undefined || goal >= min) && (max === undefined || goal <= max);
  // The bounds allow nothing. The member is not recorded, so that it may count once there is room.
  const isNothing = !isWithin || isBackwards || (applied === 0n && by !== 0n);
  if (isNothing || (by === 0n && once === undefined)) return { ...unchanged(counter), applied: 0n };

  transaction.writeSet.write(counter, goal, nextRevision(transaction, counter, base));
  addId(transaction, counter, change, applied);
  applyExpiry(transaction, counter, change);
  return { ...changedTo(transaction, counter), applied };
}

function trySet(
  transaction: Transaction,
  { key, value, ifRevision, expiry, keepExpiry }: SetValue,
  base: number,
): Changed | CommandRefusal {
  assert(isInt64(value), "set: the value is in the range of a counter");
  const counter = transaction.writeSet.at(key);
  if (ifRevision !== undefined && !isAt(counter, ifRevision)) return mismatch(counter, ifRevision);
  const kept = keepExpiry === true ? counter.expiry : undefined;
  const expiresAt = expiry === undefined ? kept : expiryTime(transaction, expiry);
  if (counter.exists && counter.value === value && counter.expiry === expiresAt) return unchanged(counter);
  transaction.writeSet.write(counter, value, nextRevision(transaction, counter, base));
  if (counter.expiry !== expiresAt) transaction.writeSet.setExpiry(counter, expiresAt);
  return changedTo(transaction, counter);
}

function tryDelete(
  transaction: Transaction,
  { key, ifRevision }: Delete,
  base: number,
): Changed | CommandRefusal {
  const counter = transaction.writeSet.at(key);
  if (ifRevision !== undefined && !isAt(counter, ifRevision)) return mismatch(counter, ifRevision);
  if (!counter.exists) return unchanged(counter);
  transaction.writeSet.remove(counter, nextRevision(transaction, counter, base));
  return changedTo(transaction, counter);
}

function trySetExpiry(
  transaction: Transaction,
  { key, expiry, ifRevision, ifExpiry }: SetExpiry,
  base: number,
): Changed | CommandRefusal {
  const counter = transaction.writeSet.at(key);
  if (ifRevision !== undefined && !isAt(counter, ifRevision)) return mismatch(counter, ifRevision);
  if (!counter.exists) return { code: "COUNTER_NOT_FOUND", detail: "There is no such counter." };
  const expiresAt = expiry === undefined ? undefined : expiryTime(transaction, expiry);
  if (ifExpiry !== undefined && !meetsCondition(counter.expiry, ifExpiry, expiresAt)) {
    return { code: "REVISION_MISMATCH", detail: "The counter has another end than was expected." };
  }
  if (counter.expiry === expiresAt) return unchanged(counter);
  transaction.writeSet.write(counter, counter.value, nextRevision(transaction, counter, base));
  transaction.writeSet.setExpiry(counter, expiresAt);
  return changedTo(transaction, counter);
}

function meetsCondition(
  before: number | undefined,
  condition: NonNullable<SetExpiry["ifExpiry"]>,
  after: number = NEVER,
): boolean {
  if (condition === "none") return before === undefined;
  if (condition === "some") return before !== undefined;
  if (condition === "sooner") return before !== undefined && after < before;
  return condition === "later" ? after > (before ?? NEVER) : after < (before ?? NEVER);
}

function tryResolveHold(
  transaction: Transaction,
  { key, id, confirms }: ResolveHold,
  base: number,
): Changed | CommandRefusal {
  const counter = transaction.writeSet.at(key);
  const { isPresent, hold } = transaction.writeSet.id(counter, id);
  // Again what was done before.
  if (hold === undefined && isPresent === confirms) return unchanged(counter);
  if (hold === undefined || (confirms && hold.at <= transaction.totals.time)) {
    const detail = confirms
      ? "There is no such hold: it has ended, was given back, or was never made."
      : "This member was confirmed, or never held anything, so it cannot be given back.";
    return { code: "HOLD_NOT_FOUND", detail };
  }
  const revision = nextRevision(transaction, counter, base);
  if (confirms) {
    transaction.writeSet.write(counter, counter.value, revision);
    transaction.writeSet.putId(counter, id, { isPresent: true, hold: undefined });
  } else releaseHold(transaction, counter, hold, revision);
  return changedTo(transaction, counter);
}

/** A command gives each counter at most one new revision. */
function nextRevision(transaction: Transaction, counter: OpenCounter, base: number): number {
  if (counter.revision > base) return counter.revision;
  transaction.totals.revision++;
  return transaction.totals.revision;
}

/** The revision that clients see: 0 if the counter does not exist. */
function currentRevision(counter: OpenCounter): number {
  return counter.exists ? counter.revision : 0;
}

function isAt(counter: OpenCounter, expected: ExpectedRevision): boolean {
  return expected === "any" ? counter.exists : expected === currentRevision(counter);
}

/** The result of a change. If it has given the counter an end that is over, the counter goes with it. */
function changedTo({ writeSet, totals }: Transaction, counter: OpenCounter): Changed {
  const { key, value, revision, expiry } = counter;
  const result = { key, value, revision, changed: true, ...expiryField(counter) };
  if (expiry !== undefined && expiry <= totals.time) writeSet.expire(counter, revision);
  return result;
}

function expiryField({ expiry }: Pick<OpenCounter, "expiry">): Pick<Changed, "expiresAt"> {
  return expiry === undefined ? {} : { expiresAt: expiry };
}

function unchanged(counter: OpenCounter): Changed {
  const { key, value } = counter;
  return { key, value, revision: currentRevision(counter), changed: false, ...expiryField(counter) };
}

function overflow(value: bigint, by: bigint): CommandRefusal {
  const detail = `The counter is at ${value}; adding ${by} would leave the signed 64-bit range.`;
  return { code: "COUNTER_OVERFLOW", detail };
}

function limitReached(
  transaction: Transaction,
  { value, expiry }: OpenCounter,
  add: Add,
  where: string,
): CommandRefusal {
  const { by } = add;
  const detail = `The counter is at ${value}; adding ${by} would bring it to ${value + by}, ${where}.`;
  const refusal = { code: "LIMIT_REACHED", detail } as const;
  if (transaction.format === undefined) return refusal;
  // Then the count starts over, in the same counter or in that of the next period.
  const at = Math.min(expiry ?? NEVER, periodOf(transaction, add)?.until ?? NEVER);
  const expiresAt = at === NEVER ? {} : { expiry: { at, inMs: at - transaction.totals.time } };
  return { ...refusal, limit: { value, ...expiresAt } };
}

function mismatch(counter: OpenCounter, expected: ExpectedRevision): CommandRefusal {
  const code = "REVISION_MISMATCH";
  if (expected === "any") return { code, detail: "The counter does not exist, but was expected to." };
  if (!counter.exists) {
    return { code, detail: `The counter does not exist, but was expected at revision ${expected}.` };
  }
  if (expected === 0) {
    return {
      code,
      detail: `The counter exists at revision ${counter.revision}, but was expected not to exist.`,
    };
  }
  return { code, detail: `The counter is at revision ${counter.revision}, but was expected at ${expected}.` };
}

/**
 * Applies a batch of plain adds at once. If no counter can overflow, nothing can be refused, each counter changes once,
 * and the results follow from the values before. Otherwise returns undefined, and the changes must be tried one by one.
 */
function applySeries(transaction: Transaction, batch: Batch): SeriesOutcome | undefined {
  const adds = batch.changes.filter(isPlain);
  if (adds.length < batch.changes.length) return undefined;
  const counters = adds.map(({ key }) => transaction.writeSet.at(key));
  const totals = totalsOf(adds, batch.order);
  // Results with an end have another form.
  if (!isWithinRange(counters, totals) || counters.some(({ expiry }) => expiry !== undefined))
    return undefined;
  const base = transaction.totals.revision;
  const values = BigInt64Array.from(counters, ({ value }) => value);
  for (const [at, counter] of counters.entries()) {
    const total = defined(totals[at], "series: each add has a total");
    transaction.writeSet.write(counter, counter.value + total, nextRevision(transaction, counter, base));
  }
  const revisions = Float64Array.from(counters, ({ revision }) => revision);
  return { kind: "series", values, revisions, changes: batch.order?.length ?? batch.changes.length };
}

/** Whether this is an add that only an overflow can refuse. An add of 0 is not plain: it gets no revision. */
export function isPlain(change: Change): change is Add {
  if (change.kind !== "add" || change.by === 0n) return false;
  const { min, max, saturate, once, expiry, per, strict } = change;
  return [min, max, saturate, once, expiry, per, strict].every((option) => option === undefined);
}

/** What each of the adds adds in total. */
function totalsOf(adds: readonly Add[], order: Batch["order"]): readonly bigint[] {
  if (order === undefined) return adds.map(({ by }) => by);
  const uses = new Uint16Array(adds.length);
  for (const index of order) uses[index] = (uses[index] ?? 0) + 1;
  return adds.map(({ by }, at) => by * BigInt(uses[at] ?? 0));
}

/** Whether no counter can overflow, in any order of the adds. */
function isWithinRange(counters: readonly OpenCounter[], totals: readonly bigint[]): boolean {
  const reach = new Map<OpenCounter, { low: bigint; high: bigint }>();
  return counters.every((counter, at) => {
    const total = totals[at] ?? 0n;
    const range = reach.get(counter) ?? { low: counter.value, high: counter.value };
    if (total > 0n) range.high += total;
    else range.low += total;
    reach.set(counter, range);
    return isInt64(range.low) && isInt64(range.high);
  });
}

/**
 * Goes through the results of a series in order.
 * @param common makes what all results of one change have in common: they differ in their value only.
 */
export function eachResult<Common>(
  { outcome: { values, revisions }, batch: { changes, order } }: Series,
  common: (key: string, revision: number) => Common,
  take: (common: Common, value: bigint) => void,
): void {
  assert(values.length === changes.length, "series: there is a value for each of the changes");
  const counters = new Map<string, { value: bigint }>();
  const steps = changes.map((change, at) => {
    assert(change.kind === "add", "series: all changes are adds");
    const { key, by } = change;
    const counter = counters.get(key) ?? { value: values[at] ?? 0n };
    counters.set(key, counter);
    return { by, counter, common: common(key, revisions[at] ?? 0) };
  });
  const carryOut = ({ by, counter, common }: (typeof steps)[number]): void => {
    counter.value += by;
    take(common, counter.value);
  };
  if (order === undefined) steps.forEach(carryOut);
  else for (const index of order) carryOut(defined(steps[index], "series: each place is that of a change"));
}

/** The results of a series, in order. */
export function resultsOf(series: Series): Changed[] {
  const results: Changed[] = [];
  eachResult(
    series,
    (key, revision) => ({ key, revision }),
    ({ key, revision }, value) => results.push({ key, value, revision, changed: true }),
  );
  return results;
}
