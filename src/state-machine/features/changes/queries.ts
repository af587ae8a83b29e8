/** Reads the history of changes. */

import { type ChangeKind, defined } from "../../../base/index.ts";
import { PERIODS } from "../../storage/period-rows/period-rows.ts";
import {
  CHANGE_SET,
  kindChanges,
  recordId,
  recordSerial,
  subjectChanges,
} from "../../storage/period-rows/row-ids.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import type { ChangeRecord } from "./codec.ts";
import { readChange } from "./records.ts";

export interface ChangeRecordsQuery {
  readonly kind: "changeRecords";
  /** Selects the records of these escaped subjects, and the records of these kinds that have no subject. Undefined selects all. */
  readonly among?:
    | { readonly subjects: readonly string[]; readonly kinds: readonly ChangeKind[] }
    | undefined;
  /** Undefined begins with the newest record. */
  readonly beforeSerial?: number | undefined;
  readonly limit: number;
}

export interface ListedChange extends ChangeRecord {
  readonly serial: number;
}

export interface ChangeRecordsAnswer {
  readonly kind: "changeRecords";
  /** Newest first. */
  readonly records: readonly ListedChange[];
}

export function readChangeRecords(
  workingSet: WorkingSet,
  { kind, among, beforeSerial, limit }: ChangeRecordsQuery,
): ChangeRecordsAnswer {
  const rows = workingSet.rows(PERIODS);
  const sets = among
    ? [...among.subjects.map(subjectChanges), ...among.kinds.map(kindChanges)]
    : [CHANGE_SET];
  const after = beforeSerial === undefined ? "" : recordId(beforeSerial);
  const ids = [...new Set(sets)].flatMap((set) => rows.page(set, after, limit).map(({ id }) => id));
  const records = ids
    .sort()
    .slice(0, limit)
    .map((id) => ({
      serial: recordSerial(id),
      ...defined(readChange(rows, id), "changes: an indexed record exists"),
    }));
  return { kind, records };
}
