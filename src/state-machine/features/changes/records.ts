/** Stores and removes the records of the history of changes. Each has a row in `CHANGE_SET`, and an empty row in one index. */

import type { ChangeKind } from "../../../base/index.ts";
import type { Wire } from "../../storage/encoding/wire.ts";
import { PERIODS, type PeriodRows } from "../../storage/period-rows/period-rows.ts";
import { CHANGE_SET, kindChanges, recordId, subjectChanges } from "../../storage/period-rows/row-ids.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";
import { CHANGE_RECORD, type ChangeRecord, encodeChangedValue, type NewChange } from "./codec.ts";

/** 400 days. It must be the same on all nodes. */
export const CHANGE_KEPT_MS = 34_560_000_000;

/**
 * An operation calls this where it stores its change, so that a retry, a refusal and a dry run add nothing.
 * @param hasOtherEffect - records the change even if `before` equals `after`.
 */
export function recordChange<Kind extends ChangeKind>(
  { workingSet, totals, behavior, author }: Transaction,
  change: NewChange<Kind>,
  hasOtherEffect: boolean = false,
): void {
  if (!behavior.recordsChanges) return;
  const before = encodeChangedValue(change.kind, change.before);
  const after = encodeChangedValue(change.kind, change.after);
  if (!hasOtherEffect && !change.newPeriod && isEqual(before, after)) return;
  totals.changes = (totals.changes ?? 0) + 1;
  totals.changeExpiry ||= totals.time + CHANGE_KEPT_MS;
  const record = { ...change, ...author, before, after, time: totals.time };
  const rows = workingSet.rows(PERIODS);
  const id = recordId(totals.changes);
  rows.insert(totals, CHANGE_SET, id, CHANGE_RECORD.encode(record));
  rows.insert(totals, findIndex(record), id, []);
}

function isEqual(a: Wire, b: Wire): boolean {
  if (!Array.isArray(a) || !Array.isArray(b)) return a === b;
  return a.length === b.length && a.every((field, at) => isEqual(field, b[at]));
}

function findIndex({ kind, subject }: ChangeRecord): string {
  return subject === undefined ? kindChanges(kind) : subjectChanges(subject);
}

export function readChange(rows: PeriodRows, id: string): ChangeRecord | undefined {
  const fields = rows.fields(CHANGE_SET, id);
  return fields && CHANGE_RECORD.decode(fields);
}

/** Removes the oldest record if it is due, and otherwise notes when it will be. An erasure may have left a gap in its place. */
export function expireChange({ workingSet, totals }: Transaction): void {
  const rows = workingSet.rows(PERIODS);
  const serial = (totals.changesRemoved ?? 0) + 1;
  const record = readChange(rows, recordId(serial));
  if (record !== undefined) {
    totals.changeExpiry = record.time + CHANGE_KEPT_MS;
    if (totals.changeExpiry > totals.time) return;
    for (const set of [CHANGE_SET, findIndex(record)]) rows.replace(totals, set, recordId(serial), undefined);
  }
  totals.changesRemoved = serial;
  if (serial === totals.changes) totals.changeExpiry = 0;
}

/** Removes up to `limit` records of an escaped subject, and returns their number. */
export function eraseChanges({ workingSet, totals }: Transaction, subject: string, limit: number): number {
  const rows = workingSet.rows(PERIODS);
  const index = subjectChanges(subject);
  const found = rows.page(index, "", limit);
  for (const { id } of found) for (const set of [CHANGE_SET, index]) rows.replace(totals, set, id, undefined);
  return found.length;
}
