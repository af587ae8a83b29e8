/** The named labels of imported events, from the columns that `--labels` names. */

import { labelValueProblem } from "../../../state-machine/index.ts";
import { printable, shellWord } from "../../shared/index.ts";
import { type Column, findParts, isSameName, listNames } from "../file/columns.ts";
import type { RecordRow } from "../records/read.ts";
import { readCell } from "../records/roles.ts";
import { ImportError, quote } from "../report/findings.ts";
import type { Values } from "../run/context.ts";
import { FIX, type Invalid, nameProblem } from "../values/entries.ts";

const NO_COLUMN = "none";

/** The values by name. A row's labels are sorted by name, and an empty cell has no entry. */
export type RowLabels = Readonly<Record<string, string>>;

export interface LabelSource {
  readonly name: string;
  readonly columns: readonly Column[];
}

/** @throws {ImportError} if the file lacks a column. */
export function findLabelSources(all: readonly Column[], { labels = {} }: Values): readonly LabelSource[] {
  return Object.entries(labels)
    .filter(([, choice]) => choice !== NO_COLUMN)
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

/** Whether two events differ in a label that both have, other than in its Unicode form. Otherwise they can be one row, imported with other `--labels`. */
export function haveOtherValues(a: RowLabels | undefined, b: RowLabels | undefined): boolean {
  if (a === undefined || b === undefined) return false;
  return Object.keys(a).some(
    (name) => Object.hasOwn(b, name) && a[name]?.normalize() !== b[name]?.normalize(),
  );
}

/**
 * A recorded event cannot get labels later. The import never takes a column by its name alone, because `key` may hold secrets.
 * @throws {ImportError} if `--labels` lacks a name that the policy lists.
 */
export function requireListedLabels(
  listed: readonly string[],
  all: readonly Column[],
  { labels = {} }: Values,
): void {
  const missing = listed.filter((name) => !Object.hasOwn(labels, name));
  if (missing.length === 0) return;
  const complete = (choose: (name: string) => string): RowLabels => ({
    ...labels,
    ...Object.fromEntries(missing.map((name) => [name, choose(name)])),
  });
  const suggested = complete((name) => (all.some((one) => isSameName(one.name, name)) ? name : "COLUMN"));
  const option = Object.entries(suggested).map(([name, choice]) =>
    name === choice ? name : `${name}=${choice}`,
  );
  throw new ImportError(
    `--labels must have each name that the policy lists, and lacks ${missing.join(", ")}. The columns are ${listNames(all)}.`,
    `--labels ${shellWord(printable(option.join(",")))}, with NAME=${NO_COLUMN} for a label that the file lacks. Choose no column of secrets, because labels are stored as written`,
  ).assuming({ labels: complete(() => NO_COLUMN) });
}

/** The cluster wants each name that the policy lists, with null if the call has no value for it. */
export function withListedLabels(
  listed: readonly string[],
  labels?: RowLabels,
): Readonly<Record<string, string | null>> | undefined {
  return listed.length === 0
    ? labels
    : { ...Object.fromEntries(listed.map((name) => [name, null])), ...labels };
}
