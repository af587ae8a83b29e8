/** The named labels of imported events, from the columns that `--labels` names. */

import { labelValueProblem } from "../../state-machine/index.ts";
import { type Column, findParts } from "./columns.ts";
import { FIX, type Invalid, nameProblem } from "./entries.ts";
import { quote } from "./findings.ts";
import { readCell } from "./record-columns.ts";
import type { RecordRow } from "./records.ts";
import type { Values } from "./run.ts";

/** The values by name. A row's labels are sorted by name, and an empty cell has no entry. */
export type RowLabels = Readonly<Record<string, string>>;

export interface LabelSource {
  readonly name: string;
  readonly columns: readonly Column[];
}

/** @throws {ImportError} if the file lacks a column. */
export function findLabelSources(all: readonly Column[], { labels = {} }: Values): readonly LabelSource[] {
  return Object.entries(labels)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, choice]) => ({ name, columns: findParts(all, choice, "--labels") }));
}

export function parseLabels(
  row: RecordRow,
  sources: readonly LabelSource[],
): { readonly labels: RowLabels | undefined } | Invalid {
  let labels: Record<string, string> | undefined;
  for (const { name, columns } of sources) {
    const value = readCell(row, columns, ":");
    if (value === undefined) continue;
    const problem = labelValueProblem(value);
    if (problem !== undefined) return { why: `the label ${name} ${quote(value)} ${problem}`, advice: FIX };
    const damage = nameProblem(`label ${name}`, value);
    if (damage !== undefined) return damage;
    labels ??= {};
    labels[name] = value;
  }
  return { labels };
}

/** Derived IDs depend on this text, which is normalized because a program may save accents in another form. It is empty without labels. */
export function encodeLabels(labels: RowLabels | undefined): string {
  return labels === undefined
    ? ""
    : Object.entries(labels)
        .map(([name, value]) => `\n${name}=${value}`)
        .join("")
        .normalize();
}

/** Whether two events differ in a label that both have. Otherwise they can be one row, imported with other `--labels`. */
export function haveOtherValues(a: RowLabels | undefined, b: RowLabels | undefined): boolean {
  if (a === undefined || b === undefined) return false;
  return Object.keys(a).some((name) => Object.hasOwn(b, name) && a[name] !== b[name]);
}

/** Warns before the events are recorded, because they cannot get labels later. */
export function describeMissingLabels(
  listed: readonly string[],
  sources: readonly LabelSource[],
): readonly string[] {
  const missing = listed.filter((name) => !sources.some((source) => source.name === name));
  if (missing.length === 0) return [];
  return [
    `The events get no label ${missing.join(" or ")}, so they count in no such budget. If the file has that column, name it in --labels.`,
  ];
}
