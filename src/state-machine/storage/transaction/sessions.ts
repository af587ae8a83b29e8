/** Loads, expires and stores the client sessions of a log entry. */

import { digestAdd, digestRemove } from "../../../base/index.ts";
import type { SessionRow } from "../../types.ts";
import { sessionRowHash } from "../working-set/session-rows.ts";
import type { OpenSessionRow, Transaction } from "./transaction.ts";

export function liveSession(transaction: Transaction, id: number): OpenSessionRow | undefined {
  const open = transaction.sessions.get(id);
  if (open !== undefined) return open;
  const stored = transaction.workingSet.sessionRows.get(id);
  if (stored === undefined) return undefined;
  if (isSessionExpired(transaction, stored)) {
    removeSession(transaction, stored);
    return undefined;
  }
  const { tenant, usedAt, firstUnanswered } = stored;
  const outcomes = new Map(stored.outcomes);
  const session: OpenSessionRow = { id, tenant, stored, usedAt, firstUnanswered, outcomes, changed: false };
  transaction.sessions.set(id, session);
  return session;
}

/** Removes the least recently used session if it was not used for `floorMs`. */
export function evictSession(transaction: Transaction): boolean {
  // Write the sessions that this log entry has used first, or the table could pick one of them as the oldest.
  storeSessions(transaction);
  const oldest = transaction.workingSet.sessionRows.oldest();
  if (oldest === undefined || transaction.now - oldest.usedAt <= transaction.limits.floorMs) return false;
  removeSession(transaction, oldest);
  return true;
}

/** Removes at most `rowsMax` expired sessions. The sessions that the entry has used must be stored first. */
export function expireSessions(transaction: Transaction, rowsMax: number): void {
  for (let left = rowsMax; left > 0; left--) {
    if (!isSessionExpired(transaction, { usedAt: transaction.workingSet.sessionRows.usedSince })) return;
    const oldest = transaction.workingSet.sessionRows.oldest();
    if (oldest === undefined || !isSessionExpired(transaction, oldest)) return;
    removeSession(transaction, oldest);
  }
}

function removeSession(transaction: Transaction, row: SessionRow): void {
  const { workingSet, totals } = transaction;
  workingSet.sessionRows.delete(row);
  transaction.sessions.delete(row.id);
  totals.digest = digestRemove(totals.digest, sessionRowHash(row));
  totals.sessions--;
}

function isSessionExpired(transaction: Transaction, session: Pick<SessionRow, "usedAt">): boolean {
  return transaction.now - session.usedAt > transaction.limits.windowMs;
}

export function storeSessions(transaction: Transaction): void {
  const { workingSet, totals } = transaction;
  for (const session of transaction.sessions.values()) {
    if (!session.changed) continue;
    const { id, tenant, stored, usedAt, firstUnanswered } = session;
    // Copy the outcomes, because later commands of this entry may change the session again.
    const fields = { id, usedAt, firstUnanswered, outcomes: new Map(session.outcomes) };
    const row: SessionRow = tenant === undefined ? fields : { ...fields, tenant };
    if (stored !== undefined) totals.digest = digestRemove(totals.digest, sessionRowHash(stored));
    workingSet.sessionRows.put(row);
    totals.digest = digestAdd(totals.digest, sessionRowHash(row));
    session.stored = row;
    session.changed = false;
  }
}
