/** Recognizes lines that people copy along with their data, so that a refusal names the cause instead of a missing value. */

import { PLACEHOLDER } from "./content.ts";
import { STARTS_WITH_DIGIT } from "./header.ts";

export const FENCE = { why: "this is a Markdown code fence", advice: "remove the line" } as const;
export const UNITS_ROW = {
  why: "this looks like a row of units below the header",
  advice: "remove the line, or fix it if it is data",
} as const;

/** Matches a word in brackets, a sign, or a common unit. */
const UNIT =
  /^(?:\(.+\)|\[.+\]|(?:in )?(?:[\p{Sc}%#]|pcs?\.?|pieces|units?|items|each|ea|stk\.?|stück|k?g|t|lbs?|m?l|[kmgt]i?b|bytes|tokens|requests|calls|credits|cents|usd|eur|gbp|chf|m?s|seconds|min|minutes|h|hours))$/iu;

export function isFence(text: string): boolean {
  return /^\s*(?:`{3,}|~{3,})[\w-]*\s*$/.test(text);
}

/** A spreadsheet pads the fence with empty cells. */
export function isFenceRow(cells: readonly (string | undefined)[]): boolean {
  return isFence(cells[0] ?? "") && cells.slice(1).every((cell) => !cell?.trim());
}

/**
 * Whether the first row below a header has no number, and has text above a number of a later row. To tell it from a row such as
 * `apples,sold out`, that text must be a unit, or the first column must be blank. A dash stands for no unit.
 */
export function isUnitsRow(cells: readonly string[], later: readonly (readonly string[])[]): boolean {
  const isBlank = (cell = ""): boolean => cell.trim() === "" || PLACEHOLDER.test(cell.trim());
  if (cells.some((cell) => STARTS_WITH_DIGIT.test(cell))) return false;
  const first = later[0]?.findIndex((cell) => !isBlank(cell)) ?? 0;
  return cells.some(
    (cell, index) =>
      (UNIT.test(cell.trim()) || (isBlank(cells[first]) && (cell.trim() === "-" || !isBlank(cell)))) &&
      later.some((row) => STARTS_WITH_DIGIT.test(row[index] ?? "")),
  );
}
