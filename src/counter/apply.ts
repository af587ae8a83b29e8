/** Applies the payload of a log entry to the counters, with exactly the same result on every node. */

import { assert, assertNever, defined } from "../base/index.ts";
import {
  beginWork,
  type Cells,
  type CommandRefusal,
  type CounterCell,
  type EntryWork,
  type OpenTotals,
  ownerOf,
  refused,
} from "./cells.ts";
import { changesOf } from "./codec.ts";
import {
  expireOutcomes,
  expireSessions,
  flushSessions,
  openSession,
  performInSession,
  performKeyed,
  windowNow,
} from "./once.ts";
import { keyInPeriod } from "./periods.ts";
import { applySetting } from "./settings.ts";
import type {
  Add,
  Batch,
  Change,
  Changed,
  Command,
  DecodedPayload,
  Delete,
  End,
  EndRow,
  ExpectedRevision,
  InvalidItem,
  Item,
  ItemOutcome,
  Limits,
  List,
  Operation,
  Outcome,
  Period,
  Series,
  SeriesOutcome,
  SetEnd,
  Settle,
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
  const work = beginWork(table, payload, limits);
  const budget = Math.max(limits.expiredRemoved, 2 * payload.items.length);
  expireOutcomes(work, budget);
  expireSessions(work, budget);
  removeEnded(work, budget);
  const outcomes = payload.items.map((item) => applyItem(work, item));
  finish(work);
  return outcomes;
}

/** Removes at most `budget` counters and members that have ended. Others are removed when a command names them, and hidden until then. */
function removeEnded(work: EntryWork, budget: number): void {
  const { table, totals, cells } = work;
  if (totals.ends === 0 || totals.nextEnd > totals.time) return;
  for (const row of table.endsUpTo(totals.time, budget)) {
    if (row.generation !== undefined) cells.removeEarlierMembers(row);
    else if (row.hold === undefined) cells.at(row.key);
    else {
      const cell = cells.at(ownerOf(row.key));
      const hold = cells.heldBy(cell, row);
      if (hold === undefined) continue;
      totals.revision++;
      takeBack(work, cell, hold, totals.revision);
    }
  }
}

/** Ignores bounds: they were for the increment. */
function takeBack({ cells, totals }: EntryWork, cell: CounterCell, { hold }: EndRow, revision: number): void {
  const { member, by } = defined(hold, "hold: the row is of a member");
  const value = cell.value - by;
  cells.write(cell, value > INT64_MAX ? INT64_MAX : value < INT64_MIN ? INT64_MIN : value, revision);
  cells.putMember(cell, member, { isPresent: false, hold: undefined });
  totals.holdsEnded++;
}

function applyItem(work: EntryWork, item: Item | InvalidItem): ItemOutcome {
  if (item.kind === "invalid") {
    const detail = `The command is invalid: ${item.reason}.`;
    return { kind: "command", outcome: refused({ code: "INVALID_BODY", detail }) };
  }
  if (item.kind === "run") return applyRun(work, item.key, item.by, item.count);
  const { operation, once } = item.command;
  if (operation.kind === "batch" && once === undefined) {
    const series = applySeries(work, operation);
    if (series !== undefined) return series;
  }
  return { kind: "command", outcome: applyCommand(work, item.command) };
}

function applyCommand(work: EntryWork, { operation, once }: Command): Outcome {
  if (once === undefined) return perform(work, operation);
  if (once.kind === "key") return performKeyed(work, { key: once.key, operation }, perform);
  return performInSession(work, { place: once, operation }, perform);
}

function perform(work: EntryWork, operation: Operation): Outcome {
  if (operation.kind === "openSession") return openSession(work);
  if (operation.kind === "setting") return applySetting(work, operation);
  if (operation.kind === "batch") return applyBatch(work, changesOf(operation));
  if (operation.kind === "list") return applyList(work, operation);
  if (operation.kind === "look") return done(unchanged(work.cells.at(operation.key)));
  return applyChange(work, operation);
}

function done(...results: readonly Changed[]): Outcome {
  return { kind: "done", results, replayed: false };
}

function applyList(work: EntryWork, { operations, watched = [] }: List): Outcome {
  for (const { key, revision } of watched) {
    const cell = work.cells.at(key);
    if (currentRevision(cell) !== revision) return refused(mismatch(cell, revision));
  }
  const parts = operations.map((operation) => perform(work, operation));
  return { kind: "done", results: [], parts, time: work.totals.time, replayed: false };
}

function finish(work: EntryWork): void {
  const { table, totals } = work;
  work.cells.flush();
  flushSessions(work);
  totals.idempotencyWindowMs = windowNow(table, totals, work.limits);
  table.putTotals({ ...totals });
}

function applyChange(work: EntryWork, change: Change): Outcome {
  const result = tryChange(work, change, work.totals.revision);
  return "code" in result ? refused(result) : done(result);
}

/** Applies all changes in order. If one is refused, it undoes those before it. */
function applyBatch(work: EntryWork, changes: readonly Change[]): Outcome {
  const base = work.totals.revision;
  const results: Changed[] = [];
  let refusal: CommandRefusal | undefined;
  // What has ended is removed whatever becomes of the batch, and keeps its revision.
  if (work.totals.ends > 0) for (const change of changes) work.cells.at(keyIn(work, change));
  const { revision, holdsEnded } = work.totals;
  const isDone = work.cells.atomically(() => {
    for (const change of changes) {
      const result = tryChange(work, change, base);
      if ("code" in result) refusal = result;
      if ("code" in result) return false;
      results.push(result);
    }
    return true;
  });
  if (isDone) return done(...results);
  work.totals.revision = revision;
  work.totals.holdsEnded = holdsEnded;
  assert(refusal !== undefined, "batch: what was taken back was refused");
  return refused(refusal, results.length);
}

/** The part of `EntryWork` that a run changes. Foresight has its own. */
interface RunWork {
  readonly cells: Pick<Cells, "at" | "write">;
  readonly totals: Pick<OpenTotals, "revision">;
}

/** Adds `by` `count` times at once. After the first add that overflows, all others are refused as well. */
export function applyRun(work: RunWork, key: string, by: bigint, count: number): ItemOutcome {
  assert(by !== 0n && count > 0, "run: adds something at least once");
  const cell = work.cells.at(key);
  const before = cell.value;
  const room = by > 0n ? (INT64_MAX - before) / by : (INT64_MIN - before) / by;
  const applied = room < BigInt(count) ? Number(room) : count;
  const revision = work.totals.revision + 1;
  const first = { key, value: before + by, revision, changed: true, ...endOf(cell) };
  if (applied > 0) {
    work.totals.revision += applied;
    work.cells.write(cell, before + by * BigInt(applied), work.totals.revision);
  }
  const refusal = applied < count ? overflow(cell.value, by) : undefined;
  return { kind: "run", first: applied > 0 ? first : unchanged(cell), by, applied, refusal };
}

/** @param base the revision before the command. A counter changes its revision once for each command. */
function tryChange(work: EntryWork, change: Change, base: number): Changed | CommandRefusal {
  switch (change.kind) {
    case "add":
      return tryAdd(work, change, base);
    case "set":
      return trySet(work, change, base);
    case "delete":
      return tryDelete(work, change, base);
    case "end":
      return tryEnd(work, change, base);
    case "settle":
      return trySettle(work, change, base);
    default:
      return assertNever(change);
  }
}

function tryAdd(work: EntryWork, change: Add, base: number): Changed | CommandRefusal {
  if (change.strict === true) return tryStrict(work, change, base);
  if (change.saturate === true) return trySaturate(work, change, base);
  const { by, once } = change;
  const { min, max } = boundsFor(work, change);
  const cell = work.cells.at(keyIn(work, change));
  if (isCounted(work, cell, { once, base })) return countedBefore(work, cell, change);
  const sum = cell.value + by;
  // A bound lies within the range, so it is passed first.
  if (max !== undefined && sum > max) return limitReached(work, cell, change, `above the maximum of ${max}`);
  if (min !== undefined && sum < min) return limitReached(work, cell, change, `below the minimum of ${min}`);
  if (!isInt64(sum)) return overflow(cell.value, by);
  if (by === 0n && once === undefined) return unchanged(cell);

  work.cells.write(cell, sum, nextRevision(work, cell, base));
  addMember(work, cell, change, by);
  giveEnd(work, cell, change);
  return changedTo(work, cell);
}

function tryStrict(work: EntryWork, change: Add, base: number): Changed | CommandRefusal {
  const { by, min = INT64_MIN, max = INT64_MAX, saturate, end } = change;
  const cell = work.cells.at(keyIn(work, change));
  const sum = cell.value + by;
  const goal = sum < min ? min : sum > max ? max : sum;
  if (goal !== sum && saturate !== true) {
    const where = sum > max ? `above the maximum of ${max}` : `below the minimum of ${min}`;
    return limitReached(work, cell, change, where);
  }
  const applied = goal - cell.value;
  // From one end of the range to the other.
  if (!isInt64(applied)) return overflow(cell.value, by);
  const added = saturate === true ? { applied } : {};
  if (cell.exists && applied === 0n && end === undefined) return { ...unchanged(cell), ...added };
  work.cells.write(cell, goal, nextRevision(work, cell, base));
  giveEnd(work, cell, change);
  return { ...changedTo(work, cell), ...added };
}

/** The counter that a change is for: that of the current period, if it names one. */
function keyIn(work: EntryWork, change: Change): string {
  const period = change.kind === "add" ? periodOf(work, change) : undefined;
  return period === undefined ? change.key : keyInPeriod(change.key, period);
}

function periodOf({ periods }: EntryWork, { per }: Add): Period | undefined {
  if (per === undefined) return undefined;
  return defined(periods?.get(per), "apply: an entry names the periods of its commands");
}

/** @param by what it has added. */
function addMember(work: EntryWork, cell: CounterCell, { once, end }: Add, by: bigint): void {
  if (once === undefined) return;
  const hold =
    end?.holds === true ? { key: cell.key, at: momentOf(work, end), hold: { member: once, by } } : undefined;
  work.cells.putMember(cell, once, { isPresent: true, hold });
}

/** Whether the member has counted and still does: what it should have given back before this entry is taken back first. */
function isCounted(
  work: EntryWork,
  cell: CounterCell,
  { once, base }: { readonly once: string | undefined; readonly base: number },
): boolean {
  if (once === undefined) return false;
  const { isPresent, hold, storedHold } = work.cells.member(cell, once);
  if (hold === undefined || hold !== storedHold || hold.at > work.totals.time) return isPresent;
  takeBack(work, cell, hold, nextRevision(work, cell, base));
  return false;
}

/** Adds nothing. What the member holds may be held longer, or for good if this increment holds nothing. */
function countedBefore(work: EntryWork, cell: CounterCell, { once = "", end }: Add): Changed {
  const { hold } = work.cells.member(cell, once);
  if (hold === undefined) return unchanged(cell);
  if (end?.holds !== true) work.cells.putMember(cell, once, { isPresent: true, hold: undefined });
  else if (end.renews === true) {
    const moved = { ...hold, at: momentOf(work, end) };
    work.cells.putMember(cell, once, { isPresent: true, hold: moved });
  }
  return unchanged(cell);
}

function giveEnd(work: EntryWork, cell: CounterCell, add: Add): void {
  const { end } = add;
  if (end === undefined || end.holds === true) return;
  if (cell.end !== undefined && end.renews !== true) return;
  const period = periodOf(work, add);
  const after = period === undefined || "at" in end ? undefined : period.until + end.afterMs;
  work.cells.setEnd(cell, after ?? momentOf(work, end));
}

/** In the cluster's time, ms. */
function momentOf({ totals }: EntryWork, end: End): number {
  return "at" in end ? end.at : totals.time + end.afterMs;
}

interface Bounds {
  readonly min: bigint | undefined;
  readonly max: bigint | undefined;
}

/** The bounds that an add has to keep: the one that it moves towards, and both for an add of 0, which tests the value. */
function boundsFor({ format }: EntryWork, { by, min, max }: Add): Bounds {
  const isStrict = format === undefined;
  return { min: isStrict || by <= 0n ? min : undefined, max: isStrict || by >= 0n ? max : undefined };
}

function trySaturate(work: EntryWork, change: Add, base: number): Changed | CommandRefusal {
  const { by, once } = change;
  assert(change.min !== undefined || change.max !== undefined, "add: one that saturates has a bound");
  const { min, max } = boundsFor(work, change);
  const cell = work.cells.at(keyIn(work, change));
  if (isCounted(work, cell, { once, base })) return { ...countedBefore(work, cell, change), applied: 0n };
  const sum = cell.value + by;
  let goal = sum;
  if (by > 0n && max !== undefined && sum > max) goal = max;
  if (by < 0n && min !== undefined && sum < min) goal = min;
  if (!isInt64(goal)) return overflow(cell.value, by);
  const applied = goal - cell.value;
  const isBackwards = by > 0n ? applied < 0n : applied > 0n;
  const isWithin = (min === undefined || goal >= min) && (max === undefined || goal <= max);
  // The bounds allow nothing. The member is not recorded, so that it may count once there is room.
  const isNothing = !isWithin || isBackwards || (applied === 0n && by !== 0n);
  if (isNothing || (by === 0n && once === undefined)) return { ...unchanged(cell), applied: 0n };

  work.cells.write(cell, goal, nextRevision(work, cell, base));
  addMember(work, cell, change, applied);
  giveEnd(work, cell, change);
  return { ...changedTo(work, cell), applied };
}

function trySet(
  work: EntryWork,
  { key, value, ifRevision, end, keepEnd }: SetValue,
  base: number,
): Changed | CommandRefusal {
  assert(isInt64(value), "set: the value is in the range of a counter");
  const cell = work.cells.at(key);
  if (ifRevision !== undefined && !isAt(cell, ifRevision)) return mismatch(cell, ifRevision);
  const kept = keepEnd === true ? cell.end : undefined;
  const ends = end === undefined ? kept : momentOf(work, end);
  if (cell.exists && cell.value === value && cell.end === ends) return unchanged(cell);
  work.cells.write(cell, value, nextRevision(work, cell, base));
  if (cell.end !== ends) work.cells.setEnd(cell, ends);
  return changedTo(work, cell);
}

function tryDelete(work: EntryWork, { key, ifRevision }: Delete, base: number): Changed | CommandRefusal {
  const cell = work.cells.at(key);
  if (ifRevision !== undefined && !isAt(cell, ifRevision)) return mismatch(cell, ifRevision);
  if (!cell.exists) return unchanged(cell);
  work.cells.remove(cell, nextRevision(work, cell, base));
  return changedTo(work, cell);
}

function tryEnd(
  work: EntryWork,
  { key, end, ifRevision, ifEnd }: SetEnd,
  base: number,
): Changed | CommandRefusal {
  const cell = work.cells.at(key);
  if (ifRevision !== undefined && !isAt(cell, ifRevision)) return mismatch(cell, ifRevision);
  if (!cell.exists) return { code: "COUNTER_NOT_FOUND", detail: "There is no such counter." };
  const ends = end === undefined ? undefined : momentOf(work, end);
  if (ifEnd !== undefined && !mayEnd(cell.end, ifEnd, ends)) {
    return { code: "REVISION_MISMATCH", detail: "The counter has another end than was expected." };
  }
  if (cell.end === ends) return unchanged(cell);
  work.cells.write(cell, cell.value, nextRevision(work, cell, base));
  work.cells.setEnd(cell, ends);
  return changedTo(work, cell);
}

function mayEnd(
  before: number | undefined,
  condition: NonNullable<SetEnd["ifEnd"]>,
  after: number = NEVER,
): boolean {
  if (condition === "none") return before === undefined;
  if (condition === "some") return before !== undefined;
  if (condition === "sooner") return before !== undefined && after < before;
  return condition === "later" ? after > (before ?? NEVER) : after < (before ?? NEVER);
}

function trySettle(work: EntryWork, { key, member, keeps }: Settle, base: number): Changed | CommandRefusal {
  const cell = work.cells.at(key);
  const { isPresent, hold } = work.cells.member(cell, member);
  // Again what was done before.
  if (hold === undefined && isPresent === keeps) return unchanged(cell);
  if (hold === undefined || (keeps && hold.at <= work.totals.time)) {
    const detail = keeps
      ? "There is no such hold: it has ended, was given back, or was never made."
      : "This member was confirmed, or never held anything, so it cannot be given back.";
    return { code: "HOLD_NOT_FOUND", detail };
  }
  const revision = nextRevision(work, cell, base);
  if (keeps) {
    work.cells.write(cell, cell.value, revision);
    work.cells.putMember(cell, member, { isPresent: true, hold: undefined });
  } else takeBack(work, cell, hold, revision);
  return changedTo(work, cell);
}

/** A command gives each counter at most one new revision. */
function nextRevision(work: EntryWork, cell: CounterCell, base: number): number {
  if (cell.revision > base) return cell.revision;
  work.totals.revision++;
  return work.totals.revision;
}

/** The revision that clients see: 0 if the counter does not exist. */
function currentRevision(cell: CounterCell): number {
  return cell.exists ? cell.revision : 0;
}

function isAt(cell: CounterCell, expected: ExpectedRevision): boolean {
  return expected === "any" ? cell.exists : expected === currentRevision(cell);
}

/** The result of a change. If it has given the counter an end that is over, the counter goes with it. */
function changedTo({ cells, totals }: EntryWork, cell: CounterCell): Changed {
  const { key, value, revision, end } = cell;
  const result = { key, value, revision, changed: true, ...endOf(cell) };
  if (end !== undefined && end <= totals.time) cells.expire(cell, revision);
  return result;
}

function endOf({ end }: Pick<CounterCell, "end">): Pick<Changed, "ends"> {
  return end === undefined ? {} : { ends: end };
}

function unchanged(cell: CounterCell): Changed {
  const { key, value } = cell;
  return { key, value, revision: currentRevision(cell), changed: false, ...endOf(cell) };
}

function overflow(value: bigint, by: bigint): CommandRefusal {
  const detail = `The counter is at ${value}; adding ${by} would leave the signed 64-bit range.`;
  return { code: "COUNTER_OVERFLOW", detail };
}

function limitReached(work: EntryWork, { value, end }: CounterCell, add: Add, where: string): CommandRefusal {
  const { by } = add;
  const detail = `The counter is at ${value}; adding ${by} would bring it to ${value + by}, ${where}.`;
  const refusal = { code: "LIMIT_REACHED", detail } as const;
  if (work.format === undefined) return refusal;
  // Then the count starts over, in the same counter or in that of the next period.
  const at = Math.min(end ?? NEVER, periodOf(work, add)?.until ?? NEVER);
  const ends = at === NEVER ? {} : { ends: { at, inMs: at - work.totals.time } };
  return { ...refusal, limit: { value, ...ends } };
}

function mismatch(cell: CounterCell, expected: ExpectedRevision): CommandRefusal {
  const code = "REVISION_MISMATCH";
  if (expected === "any") return { code, detail: "The counter does not exist, but was expected to." };
  if (!cell.exists) {
    return { code, detail: `The counter does not exist, but was expected at revision ${expected}.` };
  }
  if (expected === 0) {
    return {
      code,
      detail: `The counter exists at revision ${cell.revision}, but was expected not to exist.`,
    };
  }
  return { code, detail: `The counter is at revision ${cell.revision}, but was expected at ${expected}.` };
}

/**
 * Applies a batch of plain adds at once. If no counter can overflow, nothing can be refused, each counter changes once,
 * and the results follow from the values before. Otherwise returns undefined, and the changes must be tried one by one.
 */
function applySeries(work: EntryWork, batch: Batch): SeriesOutcome | undefined {
  const adds = batch.changes.filter(isPlain);
  if (adds.length < batch.changes.length) return undefined;
  const cells = adds.map(({ key }) => work.cells.at(key));
  const totals = totalsOf(adds, batch.places);
  // Results with an end have another form.
  if (!isWithinRange(cells, totals) || cells.some(({ end }) => end !== undefined)) return undefined;
  const base = work.totals.revision;
  const values = BigInt64Array.from(cells, ({ value }) => value);
  for (const [at, cell] of cells.entries()) {
    const total = defined(totals[at], "series: each add has a total");
    work.cells.write(cell, cell.value + total, nextRevision(work, cell, base));
  }
  const revisions = Float64Array.from(cells, ({ revision }) => revision);
  return { kind: "series", values, revisions, changes: batch.places?.length ?? batch.changes.length };
}

/** Whether this is an add that only an overflow can refuse. An add of 0 is not plain: it gets no revision. */
export function isPlain(change: Change): change is Add {
  if (change.kind !== "add" || change.by === 0n) return false;
  const { min, max, saturate, once, end, per, strict } = change;
  return [min, max, saturate, once, end, per, strict].every((option) => option === undefined);
}

/** What each of the adds adds in total. */
function totalsOf(adds: readonly Add[], places: Batch["places"]): readonly bigint[] {
  if (places === undefined) return adds.map(({ by }) => by);
  const uses = new Uint16Array(adds.length);
  for (const place of places) uses[place] = (uses[place] ?? 0) + 1;
  return adds.map(({ by }, at) => by * BigInt(uses[at] ?? 0));
}

/** Whether no counter can overflow, in any order of the adds. */
function isWithinRange(cells: readonly CounterCell[], totals: readonly bigint[]): boolean {
  const reach = new Map<CounterCell, { low: bigint; high: bigint }>();
  return cells.every((cell, at) => {
    const total = totals[at] ?? 0n;
    const range = reach.get(cell) ?? { low: cell.value, high: cell.value };
    if (total > 0n) range.high += total;
    else range.low += total;
    reach.set(cell, range);
    return isInt64(range.low) && isInt64(range.high);
  });
}

/**
 * Goes through the results of a series in order.
 * @param common makes what all results of one change have in common: they differ in their value only.
 */
export function eachResult<Common>(
  { outcome: { values, revisions }, batch: { changes, places } }: Series,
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
  if (places === undefined) steps.forEach(carryOut);
  else for (const place of places) carryOut(defined(steps[place], "series: each place is that of a change"));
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
