/** Opens a client session: `[4]`. The outcome has the session's ID. */

import { type Definition, NO_KEYS, tupleCodec } from "../../storage/transaction/definition.ts";
import { evictSession } from "../../storage/transaction/sessions.ts";
import { refused, type Transaction } from "../../storage/transaction/transaction.ts";
import type { Outcome } from "../../types.ts";

export interface OpenSession {
  readonly kind: "openSession";
}

const TAG = 4;

export const OPEN_SESSION: Definition<OpenSession> = {
  tags: [TAG],
  bytes: () => 0,
  textProblem: () => undefined,
  ...tupleCodec<OpenSession>(
    () => [TAG],
    () => ({ kind: "openSession" }),
  ),
  fingerprint: () => ["openSession"],
  ...NO_KEYS,
  needs: () => [],
  apply: (transaction, _, tenant) => openSession(transaction, tenant),
};

/** Opens a session. At `sessionsMax`, evicts a session that has been idle for `floorMs`, or else refuses. */
function openSession(transaction: Transaction, tenant: string | undefined): Outcome {
  const { totals } = transaction;
  if (totals.sessions >= transaction.limits.sessionsMax && !evictSession(transaction)) {
    const detail = "There are too many client sessions, all in use.";
    return refused({ code: "IDEMPOTENCY_CAPACITY", detail });
  }
  totals.sessions++;
  totals.sessionsOpened++;
  const id = totals.sessionsOpened;
  transaction.sessions.set(id, {
    id,
    tenant,
    stored: undefined,
    usedAt: transaction.now,
    firstUnanswered: 0,
    outcomes: new Map(),
    changed: true,
  });
  return { kind: "done", results: [], session: id, replayed: false };
}
