/** The columns and rows of a usage import for a policy with a `measure`. */

import type { UsageRow } from "../../../client/index.ts";
import { type Column, listNames } from "../file/columns.ts";
import type { RecordRow } from "../records/read.ts";
import { findNamed, findRole, NAMES, readCell } from "../records/roles.ts";
import { ImportError, quote } from "../report/findings.ts";
import type { Values } from "../run/context.ts";
import { FIX, type Invalid } from "../values/entries.ts";

export type Measure = UsageRow["measure"];

const NOT_POSITIVE = /^(?:[-−(].*|0+(?:[.,]0*)?)$/;

/** @throws {ImportError} if the options would make the import count anything but users, or readings. */
export function refuseOptions(measure: Measure, all: readonly Column[], values: Values): void {
  const { usage, idColumn = "none", labelColumn = "none" } = values;
  const policy = `The policy ${usage} has the measure ${measure}`;
  // A column that is found by its name, such as `id`, usually identifies the row.
  if (measure === "distinct" && idColumn === "none")
    throw new ImportError(
      `${policy}, so the import needs the column with the IDs to count. The columns are ${listNames(all)}.`,
      "--id-column with the name or the position of the users' IDs, not of the rows' own IDs",
    );
  if (measure === "distinct" && values.scale !== undefined)
    throw new ImportError(`${policy}, so each ID counts as 1.`, "the command without --scale");
  if (measure === "peak" && values.valueColumn === "none")
    throw new ImportError(`${policy}, so each row needs a reading.`, "--value-column with the readings");
  if (measure !== undefined && values.labels !== undefined)
    throw new ImportError(`${policy}, which takes no named labels.`, "the command without --labels");
  if (measure === "peak" && labelColumn !== "none")
    throw new ImportError(`${policy}, which takes no labels.`, "the command without --label-column");
}

/** The values of a report, such as each user's number of calls. They only show whether the user was active. */
export function findActivity(all: readonly Column[], values: Values): readonly Column[] {
  return values.valueColumn === undefined ? findNamed(all, NAMES.value) : findRole(all, "value", values);
}

/** A report can list idle users with 0, and a statement has refunds. */
export function findIdleRow(row: RecordRow, activity: readonly Column[]): Invalid | undefined {
  const cells = activity.flatMap((column) => readCell(row, [column]) ?? []);
  if (activity.length === 0 || cells.some((cell) => !NOT_POSITIVE.test(cell))) return undefined;
  return {
    why: `${quote(cells.join("+"))} in ${listNames(activity)} shows no activity`,
    advice: `${FIX}, or use --value-column none to count the ID of every row`,
  };
}

/** Such a row is more likely a change, as in -1 seat, than a refund. A refund would also be written after later readings. */
export const NEGATIVE_READING: Invalid = {
  why: "a reading cannot be negative",
  advice: `${FIX}. Each row needs the whole amount at its time, and not a change`,
};
