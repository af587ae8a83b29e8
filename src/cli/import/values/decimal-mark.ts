/** Finds out whether the values of a file use a point or a comma as their decimal mark, and which scale they need. */

import { label } from "../file/columns.ts";
import type { ColumnCells, Layout } from "../file/layout.ts";
import { type DecimalMark, FRACTION, lastMark, readNumber, type Scaling, valueIn } from "../numbers/parse.ts";
import { ImportError, quote } from "../report/findings.ts";
import type { Values } from "../run/context.ts";
import { OR_SCALE, parseValue, WHICH_MARK } from "./entries.ts";
import { findShownMarks } from "./other-numbers.ts";

/** The largest value of `--scale`. */
const SCALE_MAX = 1e12;
/** The scale to suggest for rounding. Costs are commonly billed in millionths. */
const MICROS_PER_UNIT = 1_000_000;

export function chosenMark({ decimalMark }: Pick<Values, "decimalMark">): DecimalMark | undefined {
  return decimalMark === undefined ? undefined : decimalMark === "comma" ? "," : ".";
}

function formatReading(text: string, mark: DecimalMark | undefined): string {
  const amount = parseValue(text, mark);
  return "why" in amount ? text : String(amount.value);
}

export function describeAssumption(text: string, mark: DecimalMark | undefined): string {
  return `${quote(text)} is read as ${formatReading(text, mark)}. If that is wrong, use --decimal-mark ${mark === "." ? "comma" : "point"}.`;
}

/**
 * The first number that is valid with only one decimal mark, such as `1,234.00`, decides for the whole column.
 * Otherwise `1,200` has a thousands separator only if that fits the table's separator, and the column has a plain number below 1,000.
 * @returns the mark, and the first number that was read by this assumption.
 * @throws {ImportError} if the other columns contradict the assumption.
 */
export async function findMark<Row>(
  layout: Pick<Layout, "unlikelyMark" | "ignoredCells"> & {
    readonly rows: () => AsyncIterable<readonly Row[]>;
  },
  readValues: (row: Row) => string | readonly string[],
  scaling: Scaling = {},
): Promise<{ mark?: DecimalMark; assumed?: string }> {
  const marks = new Set<DecimalMark>();
  let assumed: string | undefined;
  let hasPlain = false;
  for await (const rows of layout.rows()) {
    for (const text of rows.flatMap(readValues)) {
      const written = readNumber(text, scaling);
      const last = lastMark(text);
      if (written.kind === "whole" && written.proves !== undefined) return { mark: written.proves };
      if (written.kind === "wrong" && written.why === FRACTION) marks.add(last);
      hasPlain ||= /^-?[1-9][0-9]{0,2}$/.test(text);
      if (written.kind !== "ambiguous") continue;
      marks.add(last === "," ? "." : ",");
      assumed ??= text;
    }
  }
  const [mark] = marks;
  // A column with three fixed decimals would have no plain `40`.
  const isLikely = hasPlain && layout.unlikelyMark !== undefined && mark !== layout.unlikelyMark;
  const isClear = isLikely && marks.size === 1 && (scaling.scale ?? 1) === 1;
  if (!isClear || mark === undefined || assumed === undefined) return {};
  if (layout.ignoredCells !== undefined) await refuseOtherMark(layout.ignoredCells(), mark, assumed);
  return { mark, assumed };
}

/** One column that has the assumed mark outweighs the others, whose `1.2` is then more likely a version than a fraction. */
async function refuseOtherMark(ignored: ColumnCells, mark: DecimalMark, assumed: string): Promise<void> {
  const shown = await findShownMarks(ignored);
  const [other] = shown;
  if (other === undefined || shown.some((one) => one.mark === mark)) return;
  throw new ImportError(
    `${quote(assumed)} may not mean ${formatReading(assumed, mark)}, because line ${other.line} has a decimal ${other.mark === "." ? "point" : "comma"} in ${quote(label(other.column))}: ${quote(other.text)}.`,
    WHICH_MARK,
  );
}

/** Rethrows `error`. If it advises `--scale`, adds the factor that makes all values whole, and `--round`. */
export async function suggestScale<Row>(
  ...[error, values, layout, readValues]: [unknown, Values, ...Parameters<typeof findMark<Row>>]
): Promise<never> {
  if (!(error instanceof ImportError && error.advice.includes(OR_SCALE))) throw error;
  const mark =
    chosenMark(values) ?? (await findMark(layout, readValues, { scale: SCALE_MAX, round: true })).mark;
  let scale = values.scale ?? 1;
  for await (const rows of layout.rows())
    for (const text of rows.flatMap(readValues))
      while (scale <= SCALE_MAX && valueIn(readNumber(text, { scale }), { mark }) === FRACTION) scale *= 10;
  const advice = error.advice.replaceAll(OR_SCALE, `${OR_SCALE} ${adviseScale(scale, values.scale)}`);
  throw new ImportError(error.message, advice, error.details);
}

function adviseScale(needed: number, given: number | undefined): string {
  if (needed === 1) return "1 to round floating-point noise";
  if (needed <= SCALE_MAX) return `${needed} to make all values whole, or a smaller scale with --round`;
  return `${given ?? MICROS_PER_UNIT} --round, because no scale makes all values whole`;
}
