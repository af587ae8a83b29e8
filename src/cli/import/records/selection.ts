/** The rows of a file that `--where` selects. */

import { printable, shellWord } from "../../shared/index.ts";
import { type Column, findParts, label } from "../file/columns.ts";
import type { RecordRow } from "./read.ts";
import { readCell } from "./roles.ts";

export interface Condition {
  readonly columns: readonly Column[];
  /** The cells that meet the condition. If the first is `*`, every cell does. */
  readonly wanted: readonly string[];
}

export function parseConditions(where: string | undefined, all: readonly Column[]): readonly Condition[] {
  return (where?.split(/,(?=[^,]*=)/) ?? []).map((condition) => {
    const [name = "", wanted = ""] = condition.split(/=(.*)/s);
    return { columns: findParts(all, name, "--where"), wanted: wanted.split(",") };
  });
}

export function meetsCondition(row: RecordRow, { columns, wanted }: Condition): boolean {
  return wanted[0] === "*" || wanted.includes(readCell(row, columns) ?? "");
}

/** Formats the option for a shell. */
export function formatCondition({ columns, wanted }: Condition): string {
  return `--where ${shellWord(printable(`${columns.map(label).join("+")}=${wanted.join(",")}`))}`;
}
