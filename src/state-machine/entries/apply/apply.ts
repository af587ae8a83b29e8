/** Applies the payload of a log entry to the counters, with exactly the same result on every node. */

import { assert, INT64_MAX, INT64_MIN } from "../../../base/index.ts";
import { expireNotices } from "../../features/books/notices.ts";
import { loadPlainBatch } from "../../features/counters/operations/batch.ts";
import { payDirectUsage } from "../../features/credits/direct-usage.ts";
import { DECREMENTED_PERIOD } from "../../features/direct-writes/guards.ts";
import { sumEarlierHolds } from "../../features/events/held-sums.ts";
import { removeExpiredStates } from "../../features/limiter/cleanup.ts";
import { refuseType } from "../../storage/counter-rows/small-value.ts";
import { removeExpired } from "../../storage/transaction/expiry.ts";
import { overflow, unchanged, withHeld } from "../../storage/transaction/results.ts";
import { expireSessions, storeSessions } from "../../storage/transaction/sessions.ts";
import { refused, type Transaction } from "../../storage/transaction/transaction.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import type { ItemOutcome, Limits, Outcome } from "../../types.ts";
import { perform } from "../operations/all.ts";
import type { Command, DecodedPayload, InvalidItem, Item } from "../operations/commands.ts";
import { resetClock } from "../operations/reset-clock.ts";
import { effectiveWindow, expireOutcomes, performInSession, performKeyed } from "../retries/idempotency.ts";
import { withBackgroundWork } from "./background.ts";
import { beginTransaction } from "./begin.ts";

/**
 * Applies one log entry: advances the state machine's clocks, removes expired rows, and applies the entry's items in
 * order. Returns the outcome of each item.
 *
 * If this throws, the working set is incomplete: the caller must discard it, and never flush it.
 * @throws {InvariantViolation} if the state or the payload is not what this program writes.
 * @throws {MalformedBytes} if an outcome that was stored for retries cannot be read.
 */
export function applyPayload(workingSet: WorkingSet, payload: DecodedPayload, limits: Limits): ItemOutcome[] {
  const transaction = beginTransaction(workingSet, payload, limits);
  const { workLimit, resetTo } = payload;
  workingSet.expiryRows.sortBy(workLimit === undefined ? "hash" : "key");
  workingSet.newHolds.storeDue(transaction.totals.time);
  sumEarlierHolds(transaction);
  const runCommands = (): ItemOutcome[] => {
    const made = payload.items.map((item) => applyItem(transaction, item));
    transaction.writeSet.finish();
    return made;
  };
  if (workLimit === undefined) removeEachKind(transaction, payload);
  let outcomes =
    workLimit === undefined
      ? runCommands()
      : withBackgroundWork(transaction, { workLimit, items: payload.items }, runCommands);
  if (resetTo !== undefined) outcomes = resetClock(transaction, resetTo, outcomes);
  if (workLimit === undefined && transaction.totals.deadChains)
    removeDeadEvents(transaction, payload.elapsed);
  finish(transaction);
  return outcomes;
}

/** An entry without a work limit removes a fixed number of rows of each kind. */
function removeEachKind(transaction: Transaction, payload: DecodedPayload): void {
  const rowsMax = Math.max(transaction.limits.expiredRemoved, 2 * payload.items.length);
  expireOutcomes(transaction, rowsMax);
  expireSessions(transaction, rowsMax);
  removeExpired(transaction, rowsMax);
  expireNotices(transaction, rowsMax);
  if (transaction.totals.limitStates)
    removeExpiredStates(transaction, Math.max(rowsMax, 2 * countLimits(payload)));
}

/** This rate takes about a tenth of the thread, however many entries there are. It must be the same on all nodes. */
const EVENTS_REMOVED_PER_MS = 10;

/** Removal keeps up with any rate of new events. */
function removeDeadEvents({ workingSet, totals, limits }: Transaction, elapsedMs: number): void {
  const appended = (totals.eventSerial ?? 0) - (workingSet.totals().eventSerial ?? 0);
  const paced = Math.min(limits.expiredRemoved, EVENTS_REMOVED_PER_MS * Math.max(1, elapsedMs));
  workingSet.eventLog.removeDead(totals, Math.max(paced, 2 * appended));
}

/** Each limit of an entry can add a row of limiter state. */
function countLimits({ items }: DecodedPayload): number {
  let limits = 0;
  for (const item of items)
    if (item.kind === "command" && item.command.operation.kind === "limit")
      limits += item.command.operation.limits.length;
  return limits;
}

function applyItem(transaction: Transaction, item: Item | InvalidItem): ItemOutcome {
  if (item.kind === "invalid") {
    const detail = `The command is invalid: ${item.reason}.`;
    return { kind: "command", outcome: refused({ code: "INVALID_BODY", detail }) };
  }
  if (item.kind === "run") return applyRun(transaction, item.key, item.by, item.count);
  return { kind: "command", outcome: applyCommand(transaction, item.command) };
}

function applyCommand(
  transaction: Transaction,
  { operation, idempotency, tenant, author }: Command,
): Outcome {
  transaction.author = author;
  if (idempotency === undefined) {
    if (operation.kind === "batch") loadPlainBatch(transaction, operation);
    return perform(transaction, operation, tenant);
  }
  if (idempotency.kind === "key") return performKeyed(transaction, { token: idempotency, tenant, operation });
  return performInSession(transaction, { token: idempotency, tenant, operation });
}

function finish(transaction: Transaction): void {
  const { workingSet, totals } = transaction;
  storeSessions(transaction);
  totals.idempotencyWindowMs = effectiveWindow(workingSet, totals, transaction.limits);
  workingSet.putTotals(totals);
  workingSet.evict();
}

/**
 * Applies a run: `count` adds of `by` to one counter, in one step. Once an add overflows, all later adds of the run are
 * refused too.
 */
function applyRun(transaction: Transaction, key: string, by: bigint, count: number): ItemOutcome {
  assert(by !== 0n && count > 0, "run: adds something at least once");
  const counter = transaction.writeSet.at(key);
  const isPeriod = transaction.isPeriod(key);
  const problem =
    refuseType(counter.small) ??
    (isPeriod && by < 0n ? DECREMENTED_PERIOD : undefined) ??
    transaction.refuseWrite(counter, "count");
  if (problem !== undefined)
    return { kind: "run", first: unchanged(counter), by, applied: 0, refusal: problem };
  const before = counter.value;
  const value = before + by;
  const isSingle = count === 1 && value === BigInt.asIntN(64, value);
  const applied = isSingle ? 1 : countFitting(before, by, count);
  const revision = transaction.totals.revision + 1;
  if (applied > 0) {
    const isNew = !counter.exists;
    transaction.totals.revision += applied;
    const last = isSingle ? value : before + by * BigInt(applied);
    transaction.writeSet.write(counter, last, transaction.totals.revision);
    if (isPeriod) {
      if (isNew) transaction.beginPeriod(counter);
      transaction.writeSet.noteUsage(counter, last - before);
      payDirectUsage(transaction);
    }
  }
  const { expiry: expiresAt } = counter;
  const first =
    expiresAt === undefined
      ? { key, value, revision, changed: true }
      : { key, value, revision, changed: true, expiresAt };
  const refusal = applied < count ? overflow(counter.value, by) : undefined;
  const result = withHeld(transaction, applied > 0 ? first : unchanged(counter));
  return { kind: "run", first: result, by, applied, refusal };
}

/** How many of `count` adds of `by` fit into 64 bits. */
function countFitting(before: bigint, by: bigint, count: number): number {
  const room = by > 0n ? (INT64_MAX - before) / by : (INT64_MIN - before) / by;
  return room < BigInt(count) ? Number(room) : count;
}
