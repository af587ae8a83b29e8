/** Recognizes a log of usage events that is imported as counters, and points to `--usage`. */

import { type Column, UNITS, words } from "../file/columns.ts";
import type { Layout } from "../file/layout.ts";
import { readRecords } from "../records/read.ts";
import { findNamed, fitsRole, MODEL, NAMES } from "../records/roles.ts";
import { ImportError } from "../report/findings.ts";
import type { Run, Values } from "../run/context.ts";

const IS_LOG = "The file looks like a log of usage events.";
const USE_USAGE = "--usage POLICY to record the rows as usage";

type Named = readonly Pick<Column, "name">[];

function has(columns: Named, role: keyof typeof NAMES): boolean {
  return findNamed(columns, NAMES[role]).length > 0;
}

function hasUnit(columns: Named, units: readonly string[] = UNITS): boolean {
  return columns.some(({ name }) =>
    words(name)
      .split(" ")
      .some((word) => units.includes(word)),
  );
}

function wantsCounters({ counters, keyColumn }: Values): boolean {
  return counters || keyColumn !== undefined;
}

/** Rethrows `error`. If it asks for a column of a file that looks like a log, offers `--usage` first. */
export async function suggestUsage(error: unknown, { source, values }: Run): Promise<never> {
  if (!(error instanceof ImportError) || wantsCounters(values)) throw error;
  if (!/--(?:key|value)-column/.test(error.advice) || error.advice.includes("--usage")) throw error;
  const isHeader = (cells: readonly string[]): boolean =>
    cells.some((cell) => fitsRole(cell, "time", values));
  const { columns } = await readRecords(source, values, isHeader).catch(() => Promise.reject(error));
  const hasAmounts =
    hasUnit(columns) || (has(columns, "subject") && (has(columns, "value") || has(columns, "label")));
  if (!has(columns, "time") || !hasAmounts) throw error;
  throw new ImportError(
    `${IS_LOG} ${error.message}`,
    `${USE_USAGE}. For counters: ${error.advice}`,
    error.details,
  );
}

/**
 * Stops at a log of LLM requests whose `id` has been taken for the key. Both a model and tokens are required, because a table of
 * API keys or products can have an ID, a date, a label or a model, and a count too.
 */
export function refuseRequestIds(layout: Layout, values: Values): void {
  const { key, value, ignored } = layout.columns();
  const others = ignored.map((name) => ({ name }));
  const hasModel = findNamed(others, [MODEL]).length > 0;
  const isLog = has(others, "time") && hasModel && hasUnit([{ name: value }], ["tokens"]);
  if (!isLog || !has([{ name: key }], "id") || wantsCounters(values)) return;
  throw new ImportError(IS_LOG, `${USE_USAGE}, or --counters to import a counter for each ID`);
}
