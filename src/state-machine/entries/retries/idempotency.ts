/**
 * Exactly-once commands. Outcomes are remembered, by idempotency key or in a client session, and returned to retries.
 * Only this code, which runs when a command is applied, decides what is a retry.
 */

import { digestAdd, digestRemove, type Hash52 } from "../../../base/index.ts";
import { isRefusal } from "../../features/limiter/verdict.ts";
import { isRefusedByPolicy } from "../../storage/transaction/results.ts";
import { liveSession } from "../../storage/transaction/sessions.ts";
import { type OpenSessionRow, refused, type Transaction } from "../../storage/transaction/transaction.ts";
import { outcomeRowHash } from "../../storage/working-set/outcome-rows.ts";
import { sessionBytes, sessionResponse } from "../../storage/working-set/session-responses.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import type { Limits, Outcome, RefusalCode, RememberedOutcome, Totals } from "../../types.ts";
import { fingerprintOf, type Operation, perform } from "../operations/all.ts";
import type { Command, IdempotencyToken } from "../operations/commands.ts";
import {
  decodeOutcome,
  encodeOutcome,
  encodeWithRequest,
  isBeforeReset,
  isFinal,
  OutcomeMismatch,
} from "./outcome-codec.ts";
import { earlierTenants, isRestrictedTenant, storedKey } from "./tenants.ts";

interface Attempt<Kind = IdempotencyToken["kind"]> {
  readonly token: IdempotencyToken & { readonly kind: Kind };
  readonly tenant: string | undefined;
  readonly operation: Operation;
}

/**
 * Returns the outcome that is remembered for the idempotency key. If there is none, performs the operation and
 * remembers its outcome.
 */
export function performKeyed(transaction: Transaction, request: Attempt<"key">): Outcome {
  const { token, tenant, operation } = request;
  const key = storedKey(token.key, tenant);
  const fingerprint = fingerprintOf(operation);
  const counted = findCounted(transaction, request, fingerprint);
  if (counted !== undefined) return counted;
  const known = remembered(transaction, key);
  if (known !== undefined) {
    const outcome = replay(transaction, { known, fingerprint, operation });
    const isValid = !mayDiffer(transaction, known, outcome);
    if (isValid && !becomesFinal(token, known, outcome)) return outcome;
    forget(transaction, known);
    if (isValid) {
      remember(transaction, { key, fingerprint, outcome: encode(transaction, request, outcome) });
      return outcome;
    }
  }
  if (!hasRoom(transaction)) {
    const detail = "The memory for idempotency keys is full of keys that are too young to be forgotten.";
    return refused({ code: "IDEMPOTENCY_CAPACITY", detail });
  }
  const outcome = perform(transaction, operation, tenant);
  if (isRemembered(outcome, operation, token))
    remember(transaction, { key, fingerprint, outcome: encode(transaction, request, outcome) });
  return outcome;
}

/**
 * Finds the attempt of a marked retry that has counted, even before a change of access. Refusals and other requests
 * under the same key are ignored, because an untrusted client may have planted them.
 */
function findCounted(
  transaction: Transaction,
  request: Attempt<"key">,
  fingerprint: Hash52,
): Outcome | undefined {
  const { token, operation } = request;
  if (!token.isRetry || !transaction.behavior.replaysAcrossTenants) return undefined;
  for (const tenant of earlierTenants(request.tenant, operation)) {
    const known = transaction.workingSet.outcomeRows.get(storedKey(token.key, tenant));
    if (known === undefined || isExpired(transaction, known)) continue;
    const earlier = replay(transaction, { known, fingerprint, operation });
    if (hasCounted(earlier)) return earlier;
  }
  return undefined;
}

function hasCounted(outcome: Outcome): boolean {
  if (outcome.kind !== "done") return false;
  return outcome.parts?.some(hasCounted) ?? !outcome.verdicts?.some(isRefusal);
}

function encode({ totals, behavior }: Transaction, request: Attempt, outcome: Outcome): Uint8Array {
  const { token, tenant, operation } = request;
  // Other tenants replay this outcome, and an untrusted client can forge a fingerprint.
  if (
    behavior.replaysAcrossTenants &&
    token.kind === "key" &&
    isRestrictedTenant(tenant) &&
    hasCounted(outcome)
  )
    return encodeWithRequest(outcome, operation);
  return encodeOutcome(outcome, operation, token.isRetry ? "final" : totals.clockResets);
}

/** The outcome that is remembered for this idempotency key. An expired outcome is removed instead of returned. */
function remembered(transaction: Transaction, key: string): RememberedOutcome | undefined {
  const row = transaction.workingSet.outcomeRows.get(key);
  if (row === undefined || !isExpired(transaction, row)) return row;
  forget(transaction, row);
  return undefined;
}

/**
 * Makes room to remember one more outcome, by evicting the oldest outcomes. Returns false if that would evict an
 * outcome younger than `limits.floorMs`.
 */
function hasRoom(transaction: Transaction): boolean {
  while (transaction.totals.rememberedKeys >= transaction.limits.capacity) {
    const oldest = transaction.workingSet.outcomeRows.oldest();
    if (oldest === undefined || transaction.now - oldest.at <= transaction.limits.floorMs) return false;
    forget(transaction, oldest);
  }
  return true;
}

function remember(
  transaction: Transaction,
  { key, fingerprint, outcome }: Pick<RememberedOutcome, "key" | "fingerprint" | "outcome">,
): void {
  const { workingSet, totals } = transaction;
  totals.outcomeSerial++;
  const row: RememberedOutcome = {
    key,
    fingerprint,
    outcome,
    at: transaction.now,
    serial: totals.outcomeSerial,
  };
  workingSet.outcomeRows.add(row);
  totals.digest = digestAdd(totals.digest, outcomeRowHash(row));
  totals.rememberedKeys++;
}

function forget(transaction: Transaction, row: RememberedOutcome): void {
  const { workingSet, totals } = transaction;
  workingSet.outcomeRows.delete(row);
  totals.digest = digestRemove(totals.digest, outcomeRowHash(row));
  totals.rememberedKeys--;
}

/** Removes at most `rowsMax` expired outcomes, oldest first. */
export function expireOutcomes(transaction: Transaction, rowsMax: number): void {
  for (let left = rowsMax; left > 0; left--) {
    const oldest = transaction.workingSet.outcomeRows.oldest();
    if (oldest === undefined || !isExpired(transaction, oldest)) return;
    forget(transaction, oldest);
  }
}

function isExpired(transaction: Transaction, row: RememberedOutcome): boolean {
  return transaction.now - row.at > transaction.limits.windowMs;
}

/**
 * How long idempotency keys are currently remembered, ms. While the table of outcomes has room, this is
 * `limits.windowMs`. When the table is full, it is the age of the oldest outcome, and at least `limits.floorMs`.
 *
 * The result is exact, because outcomes are removed oldest first. The table only drops below capacity when outcomes
 * expire, and by then all outcomes that were evicted early would have expired too.
 */
export function effectiveWindow(workingSet: WorkingSet, totals: Totals, limits: Limits): number {
  if (totals.rememberedKeys < limits.capacity) return limits.windowMs;
  const age = totals.logTime - (workingSet.outcomeRows.oldest()?.at ?? totals.logTime);
  return Math.min(limits.windowMs, Math.max(limits.floorMs, age));
}

/**
 * Like {@link performKeyed}, for a request in a client session. Refusals that concern the session itself, such as
 * SESSION_EXPIRED, are not remembered. The session of another tenant is treated as if it did not exist.
 *
 * The client numbers its requests. Each request also carries `firstUnanswered`, the lowest number that still awaits a
 * response. Outcomes below `firstUnanswered` are forgotten and all others are kept, so a later request without an
 * outcome was never executed. A late retry in an expired session is refused, since session ids are never reused.
 */
export function performInSession(transaction: Transaction, request: Attempt<"session">): Outcome {
  const { token, tenant, operation } = request;
  const found = liveSession(transaction, token.session);
  const session = found?.tenant === tenant ? found : undefined;
  if (session === undefined) return expired("This session has expired or never existed.");
  const first = Math.max(session.firstUnanswered, token.firstUnanswered);
  if (token.seq < first) return expired("The client has said that it has the answer to this number.");
  if (token.seq - first >= transaction.limits.sessionPendingMax) {
    const detail =
      "This session has too many numbers in use: the client has to take in earlier answers first.";
    return refused({ code: "IDEMPOTENCY_CAPACITY", detail });
  }
  const fingerprint = fingerprintOf(operation);
  const known = session.outcomes.get(token.seq);
  const reused = known !== undefined && known.fingerprint !== fingerprint;
  if (!reused) use(transaction, session, first);
  if (known !== undefined) {
    const outcome = replay(transaction, { known, fingerprint, operation });
    if (!mayDiffer(transaction, known, outcome)) {
      if (becomesFinal(token, known, outcome))
        putResponse(session, token.seq, fingerprint, encode(transaction, request, outcome));
      return outcome;
    }
  }
  // The session's oldest unanswered request (`first`) runs even if the session is full. The client needs that response
  // before it can acknowledge later responses, which is what frees up room.
  if (token.seq > first && isFull(transaction, session)) {
    const detail =
      "This session remembers too many bytes of responses. Retry when earlier requests are answered.";
    return refused({ code: "IDEMPOTENCY_CAPACITY", detail });
  }
  const outcome = perform(transaction, operation, tenant);
  if (isRemembered(outcome, operation, token)) {
    putResponse(session, token.seq, fingerprint, encode(transaction, request, outcome));
    // Mark the session as changed again, because `openSession` may have stored it while the operation ran.
    session.changed = true;
  }
  return outcome;
}

function isFull({ behavior, limits }: Transaction, session: OpenSessionRow): boolean {
  session.bytes ??= sessionBytes(session);
  return behavior.limitsSessionBytes && session.bytes >= limits.sessionBytesMax;
}

function putResponse(session: OpenSessionRow, seq: number, fingerprint: Hash52, outcome: Uint8Array): void {
  if (session.bytes !== undefined)
    session.bytes += outcome.length - (session.outcomes.get(seq)?.outcome.length ?? 0);
  session.outcomes.set(seq, sessionResponse(seq, fingerprint, outcome));
}

function use(transaction: Transaction, session: OpenSessionRow, firstUnanswered: number): void {
  session.changed = true;
  session.usedAt = transaction.now;
  if (firstUnanswered === session.firstUnanswered) return;
  session.firstUnanswered = firstUnanswered;
  session.bytes = undefined;
  for (const seq of session.outcomes.keys()) if (seq < firstUnanswered) session.outcomes.delete(seq);
}

function expired(detail: string): Outcome {
  return refused({ code: "SESSION_EXPIRED", detail });
}

interface Retry {
  readonly known: Pick<RememberedOutcome, "fingerprint" | "outcome">;
  readonly fingerprint: Hash52;
  readonly operation: Operation;
}

/**
 * Returns the remembered outcome for a retry. Refuses the request if its idempotency key was first used for another
 * operation.
 */
function replay({ totals }: Transaction, { known, fingerprint, operation }: Retry): Outcome {
  try {
    if (known.fingerprint === fingerprint) return decodeOutcome(known.outcome, operation, totals.time);
  } catch (error) {
    // `OutcomeMismatch` means that two different operations have the same fingerprint. A client can find such a pair,
    // because the hash has only 52 bits. So refuse the request below instead of throwing, which would stop the node.
    if (!(error instanceof OutcomeMismatch)) throw error;
  }
  const detail = "This idempotency key, or number in a session, was first used with another request.";
  return refused({ code: "IDEMPOTENCY_KEY_REUSED", detail });
}

/**
 * Whether a remembered LIMIT_REACHED refusal is out of date, so that a retry must run again. That is the case once the
 * counter has expired, or the period that it counts has ended. After a clock reset, either may have happened.
 */
function mayDiffer({ totals }: Transaction, known: Retry["known"], outcome: Outcome): boolean {
  if (outcome.kind !== "refused" || outcome.limit?.expiry === undefined || isFinal(known.outcome))
    return false;
  return outcome.limit.expiry.inMs <= 0 || isBeforeReset(known.outcome, totals.clockResets);
}

/** Whether a marked retry replays a refusal that would expire. A third attempt could otherwise count after that expiry. */
function becomesFinal({ isRetry }: IdempotencyToken, known: Retry["known"], outcome: Outcome): boolean {
  if (!isRetry || outcome.kind !== "refused") return false;
  return outcome.limit?.expiry !== undefined && !isFinal(known.outcome);
}

/** These refusals ask for another attempt, which may find room, a better clock or the current policy. */
const TRANSIENT: ReadonlySet<RefusalCode> = new Set<RefusalCode>([
  "IDEMPOTENCY_CAPACITY",
  "CLOCK_SKEW",
  "POLICY_CHANGED",
]);

/**
 * Whether to remember this outcome for retries. Usage is not remembered, because its events make a retry safe. Two
 * refusals are remembered only for a marked retry: that of a limit check, which a read can refuse too, and LIMIT_REACHED
 * if a policy refuses or a counter with a limit has holds, so that the request can run again when there is room.
 */
export function isRemembered(outcome: Outcome, operation: Operation, token: IdempotencyToken): boolean {
  const isRetry = token.isRetry === true;
  if (outcome.kind === "refused" && TRANSIENT.has(outcome.code)) return false;
  if (operation.kind === "limit") {
    if (operation.isUsage) return false;
    if (outcome.kind === "refused") return isRetry;
    return isRetry || outcome.verdicts?.some(isRefusal) === false;
  }
  if (outcome.kind !== "refused" || isRetry) return true;
  if (outcome.limit !== undefined && isRefusedByPolicy(outcome.limit)) return false;
  return outcome.limit?.required?.ranges.some(({ hasHolds }) => hasHolds) !== true;
}

/**
 * Returns false only if a read may refuse the command: the log would not replay an outcome, refuse the session, or make
 * the refusal final.
 */
export function mayBeRetry(workingSet: WorkingSet, { idempotency, tenant }: Command): boolean {
  if (idempotency === undefined) return false;
  if (idempotency.isRetry) return true;
  if (idempotency.kind === "key")
    return workingSet.outcomeRows.get(storedKey(idempotency.key, tenant)) !== undefined;
  const { session: id, seq, firstUnanswered } = idempotency;
  const session = workingSet.sessionRows.get(id);
  if (session === undefined || session.tenant !== tenant) return true;
  return seq < Math.max(session.firstUnanswered, firstUnanswered) || session.outcomes.has(seq);
}
