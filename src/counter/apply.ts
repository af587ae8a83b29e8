/** Applies the payload of a log entry to the counters, with exactly the same result on every node. */

import { assert, INT64_MAX, INT64_MIN } from "../base/index.ts";
import { tryChange } from "./changes.ts";
import { RESET_PENDING, resetClock } from "./clock-reset.ts";
import { changesOf } from "./codec.ts";
import { NEVER, removeExpired } from "./expiry.ts";
import {
  effectiveWindow,
  expireOutcomes,
  expireSessions,
  openSession,
  performInSession,
  performKeyed,
  storeSessions,
} from "./idempotency.ts";
import { candidateKeys } from "./period-choice.ts";
import { currentRevision, expiryField, mismatch, overflow, unchanged } from "./results.ts";
import { applySetting } from "./settings.ts";
import { storedKey } from "./tenants.ts";
import { beginTransaction, type CommandRefusal, refused, type Transaction } from "./transaction.ts";
import type {
  Change,
  Changed,
  Command,
  DecodedPayload,
  InvalidItem,
  Item,
  ItemOutcome,
  Limits,
  List,
  Operation,
  Outcome,
} from "./types.ts";
import type { WorkingSet } from "./working-set/working-set.ts";

/**
 * Applies one log entry: advances the state machine's clocks, removes expired rows, and applies the entry's items in
 * order. Returns the outcome of each item.
 *
 * If this throws, the working set is incomplete: the caller must discard it, and never flush it.
 * @throws {InvariantViolation} if the table or the payload is not what this program writes.
 * @throws {MalformedBytes} if an outcome that was stored for retries cannot be read.
 */
export function applyPayload(table: WorkingSet, payload: DecodedPayload, limits: Limits): ItemOutcome[] {
  const transaction = beginTransaction(table, payload, limits);
  const budget = Math.max(limits.expiredRemoved, 2 * payload.items.length);
  expireOutcomes(transaction, budget);
  expireSessions(transaction, budget);
  removeExpired(transaction, budget);
  let outcomes = payload.items.map((item) => applyItem(transaction, item));
  transaction.writeSet.finish();
  if (payload.resetTo !== undefined) outcomes = resetClock(transaction, payload.resetTo, outcomes);
  finish(transaction);
  return outcomes;
}

function applyItem(transaction: Transaction, item: Item | InvalidItem): ItemOutcome {
  if (item.kind === "invalid") {
    const detail = `The command is invalid: ${item.reason}.`;
    return { kind: "command", outcome: refused({ code: "INVALID_BODY", detail }) };
  }
  if (item.kind === "run") return applyRun(transaction, item.key, item.by, item.count);
  return { kind: "command", outcome: applyCommand(transaction, item.command) };
}

function applyCommand(transaction: Transaction, { operation, idempotency, tenant }: Command): Outcome {
  const run = operation.kind === "openSession" ? () => openSession(transaction, tenant) : perform;
  if (idempotency === undefined) return run(transaction, operation);
  if (idempotency.kind === "key")
    return performKeyed(transaction, { key: storedKey(idempotency.key, tenant), operation }, run);
  return performInSession(transaction, { token: idempotency, tenant, operation }, run);
}

export function perform(transaction: Transaction, operation: Operation): Outcome {
  if (operation.kind === "openSession") return openSession(transaction, undefined);
  if (operation.kind === "setting") return applySetting(transaction, operation);
  if (operation.kind === "resetClock") return RESET_PENDING;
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
  storeSessions(transaction);
  totals.idempotencyWindowMs = effectiveWindow(table, totals, transaction.limits);
  table.putTotals(totals);
  table.evict();
}

function applyChange(transaction: Transaction, change: Change): Outcome {
  const result = tryChange(transaction, change, transaction.totals.revision);
  return "code" in result ? refused(result) : done(result);
}

/** Applies all changes in order. If a change is refused, the changes before it are undone. */
function applyBatch(transaction: Transaction, changes: readonly Change[]): Outcome {
  const base = transaction.totals.revision;
  const results: Changed[] = [];
  let refusal: BatchRefusal | undefined;
  // Loading an expired counter removes it. Load all counters before the batch begins, so that undoing a refused batch
  // does not undo these removals.
  if (transaction.totals.ends > 0)
    for (const change of changes)
      for (const key of candidateKeys(transaction, change)) transaction.writeSet.at(key);
  const { revision, holdsEnded } = transaction.totals;
  const isDone = transaction.writeSet.atomically(() => {
    for (const change of changes) {
      const result = tryChange(transaction, change, base);
      if ("code" in result) {
        refusal = longestWait(transaction, changes, { reason: result, position: results.length }, base);
        return false;
      }
      results.push(result);
    }
    return true;
  });
  if (isDone) return done(...results);
  transaction.totals.revision = revision;
  transaction.totals.holdsEnded = holdsEnded;
  assert(refusal !== undefined, "batch: a batch is undone only after a refusal");
  return refused(refusal.reason, refusal.position);
}

interface BatchRefusal {
  readonly reason: CommandRefusal;
  readonly position: number;
}

/**
 * If a batch has reached a limit that resets, such as an hourly quota, this tries the remaining changes too, and returns
 * the refusal whose limit resets last, or never. A retry before that time would fail again. The caller must undo the
 * changes.
 */
function longestWait(
  transaction: Transaction,
  changes: readonly Change[],
  first: BatchRefusal,
  base: number,
): BatchRefusal {
  if (transaction.format < 3 || first.reason.limit?.expiry === undefined) return first;
  const resetTime = ({ limit }: CommandRefusal): number =>
    limit === undefined ? 0 : (limit.expiry?.at ?? NEVER);
  let longest = first;
  for (let position = first.position + 1; position < changes.length; position++) {
    const result = tryChange(transaction, changes[position] as Change, base);
    if ("code" in result && resetTime(result) > resetTime(longest.reason))
      longest = { reason: result, position };
  }
  return longest;
}

/**
 * Applies a run: `count` adds of `by` to one counter, in one step. Once an add overflows, all later adds of the run are
 * refused too.
 */
function applyRun(transaction: Transaction, key: string, by: bigint, count: number): ItemOutcome {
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
