/**
 * Finds the rows without IDs that differ only in a column of `--where`, such as the region. Each selection numbers its equal rows
 * from 1, so both rows get the same derived ID, and the second import would skip its row. The IDs cannot include that column,
 * because a rerun with another selection, or with none, would then count the rows again.
 */

import { type Column, listNames } from "../file/columns.ts";
import type { RecordImport, Unselected } from "../records/import.ts";
import { readCell } from "../records/roles.ts";
import { type Condition, formatCondition } from "../records/selection.ts";
import { ImportError, quote } from "../report/findings.ts";
import { deriveId, type EventColumns, type ImportedEvent } from "./events.ts";

/** The advice has `*` in place of a longer list. */
const LISTED_CELLS_MAX = 50;

type Events = RecordImport<ImportedEvent>;

/** Saves a pass over the file if `--where` selects only by subject, type or labels, which derived IDs include. */
export function mayShareIds({ conditions }: Events, { subject, traits, labels }: EventColumns): boolean {
  const isInId = (column: Column): boolean => [...subject, ...traits, ...labels].includes(column);
  return conditions.some(({ columns, wanted }) => wanted[0] !== "*" && !columns.every(isInId));
}

/** Returns the refusal for the first ID that a selected and an unselected row share, and that the cluster already has. */
export async function findSharedId(
  events: Events,
  isRecorded: (event: ImportedEvent) => Promise<boolean>,
): Promise<ImportError | undefined> {
  for await (const batch of events.unselectedRepeats({ isDistinct: true })) {
    const recorded = await Promise.all(batch.map((item) => isRecorded(deriveId(item, 1))));
    for (const other of batch.filter((_, index) => recorded[index])) {
      const own = await findSelected(events, other.identity);
      if (own === undefined) continue;
      const columns = events.conditions.flatMap((condition) => condition.columns);
      const union = (await widen(events)).map(formatCondition).join(" ");
      return new ImportError(
        `${events.at(own.line)} has the same ID as ${events.at(other.line).toLowerCase()}, which is not selected, because IDs do not include ${listNames(columns)}. The cluster already has that event of ${quote(own.subject)}, and it may be from either row.`,
        `${union} if the selected rows are new, without any value that must not count; or --id-column none to continue a rerun of the same selection`,
      );
    }
  }
  return undefined;
}

async function findSelected(events: Events, identity: string): Promise<ImportedEvent | undefined> {
  for await (const [first] of events.batches((item) => item.identity === identity)) return first;
  return undefined;
}

/** Returns the conditions that also select every row which equals a selected one. */
async function widen(events: Events): Promise<readonly Condition[]> {
  const widened = events.conditions.map(({ columns, wanted }) => ({ columns, cells: new Set(wanted) }));
  const add = ({ row }: Unselected<ImportedEvent>): void => {
    for (const { columns, cells } of widened) {
      const cell = readCell(row, columns) ?? "";
      // A list cannot name a cell that has one of its separators.
      cells.add(/[,=]/.test(cell) || cells.size > LISTED_CELLS_MAX ? "*" : cell);
    }
  };
  for await (const batch of events.unselectedRepeats({ isDistinct: false })) batch.forEach(add);
  return widened.map(({ columns, cells }) => ({
    columns,
    wanted: cells.has("*") ? ["*"] : [...cells].sort(),
  }));
}
