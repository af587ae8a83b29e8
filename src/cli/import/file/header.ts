/** Finds the header of a table, or finds that the table has none. */

import { isNumeric } from "../numbers/parse.ts";
import { ImportError, quote } from "../report/findings.ts";
import type { Cells } from "./cells.ts";
import { isChosen, isKeyName, isPosition, isValueName, words } from "./columns.ts";
import { PLACEHOLDER } from "./content.ts";
import type { LayoutOptions } from "./layout.ts";

export interface Start {
  /** Undefined if the table has no header. */
  readonly header: Cells | undefined;
  /** The data starts at this line. Earlier lines, other than the header, are titles. */
  readonly dataLine: number;
  /** Whether the header could also be a row with an invalid value, such as `apples,sold out`. */
  readonly isAssumed?: boolean;
}

/** Matches a cell that has a digit before any letter, such as `$40` or `12 pcs`. */
export const STARTS_WITH_DIGIT: RegExp = /^[^\p{L}0-9]*[0-9]/u;
/** Matches such a cell if it is a name, as in `2014 World Cup`, `2026_sales` or `7 day average`. */
const NAME_WITH_DIGIT = /^(?:(?:19|20)[0-9]{2}[ _]\p{L}|[0-9]+[ _-]?\p{L}+[ _]\p{L}{3})/u;
/** Matches the first cell of a comment, of Excel's `sep=;`, or of a labeled line such as `Exported:,2026-01-31`. */
const REMARK = /^(?:#[#\s]|sep=)|:$/;
const INDEX_NAME = /(?:^| )(?:key|name|id|sku)$|^(?:page|url|path|user|customer|product|item)$/;

/**
 * @param rows - the first rows of the file.
 * @throws {ImportError} if a line could be either a header or data.
 */
export function findStart(rows: readonly Cells[], options: LayoutOptions): Start {
  if (options.noHeader === true) return { header: undefined, dataLine: 1 };
  const filled = rows.filter((row) => countFilled(row) > 0);
  const header =
    options.headerLine === undefined ? findNamedHeader(filled, options) : rowAt(filled, options.headerLine);
  if (header !== undefined) return { header, dataLine: header.line + 1 };
  if (filled[0] !== undefined && isNumbered(filled[0], filled[1]))
    return { header: filled[0], dataLine: filled[0].line + 1, isAssumed: true };
  const at = filled.findIndex((row, index) => !isTitle(row, filled[index + 1]));
  const first = filled[at];
  if (first === undefined) return { header: undefined, dataLine: 1 };
  if (!isData(first, options)) {
    const isAssumed = !hasChosenName(first, options) && !first.cells.slice(1).some(isValueName);
    return { header: first, dataLine: first.line + 1, isAssumed };
  }
  if (at + 1 < filled.length) refuseNumericName(first, filled.slice(at + 1));
  // Without a header, a line such as `pears,` directly above the data is a row that lacks its value.
  let dataLine = first.line;
  for (const row of filled.slice(0, at).reverse()) {
    if (row.line + 1 === dataLine && isIncompleteRow(row)) dataLine = row.line;
  }
  return { header: undefined, dataLine };
}

function rowAt(rows: readonly Cells[], line: number): Cells {
  const row = rows.find((one) => one.line === line);
  if (row !== undefined) return row;
  throw new ImportError(
    `Line ${line} is empty, or is not in the first 64 KB of the file.`,
    "--header-line with the number of the line that has the column names",
  );
}

/** Finds the first line that names both the key column and the value column. */
function findNamedHeader(
  rows: readonly Cells[],
  { keyColumn, valueColumn }: LayoutOptions,
): Cells | undefined {
  const has = ({ cells }: Cells, choice: string | undefined, isUsual: (name: string) => boolean): boolean =>
    cells.some((cell) => (choice === undefined ? isUsual(cell) : isChosen(cell, choice)));
  if ([keyColumn, valueColumn].every((choice) => choice !== undefined && isPosition(choice)))
    return undefined;
  const header = rows.find((row) => has(row, keyColumn, isKeyName) && has(row, valueColumn, isValueName));
  if (header === undefined) return undefined;
  const above = rows.filter(
    (row) => row.line < header.line && countFilled(row) > 1 && hasNumber(row) && !isRemark(row),
  );
  const [first] = above;
  if (first === undefined) return header;
  // A single line such as `Year,2026` is a title if it is narrower than the table or an empty line follows it.
  const isSetApart =
    countFilled(first) < countFilled(header) || !rows.some(({ line }) => line === first.line + 1);
  if (above.length === 1 && isSetApart) return header;
  throw new ImportError(
    `Line ${header.line} looks like a header, but line ${first.line} above it looks like data.`,
    `remove line ${header.line} or split the file there, or use --header-line ${header.line} to skip all lines above it`,
  ).assuming({ headerLine: header.line });
}

export function countFilled({ cells }: Cells): number {
  return cells.filter((cell) => cell.trim() !== "").length;
}

function hasNumber({ cells }: Cells): boolean {
  return cells.some(isNumeric);
}

function isRemark({ cells }: Cells): boolean {
  return REMARK.test(cells[0]?.trim() ?? "");
}

/** Empty cells are not counted, because spreadsheets pad a title with them. */
function isTitle(row: Cells, next: Cells | undefined): boolean {
  if (countFilled(row) < 2) return true;
  const isHeaderNext = next !== undefined && countFilled(next) > 1 && !isData(next, {});
  if (hasNumber(row)) return isRemark(row) && isHeaderNext;
  return isRemark(row) || (isHeaderNext && next.line > row.line + 1);
}

function isIncompleteRow(row: Cells): boolean {
  return row.cells.length > 1 && !isRemark(row) && (row.cells[0]?.trim() !== "" || hasNumber(row));
}

/** pandas names columns 0, 1 and so on by default, after an empty cell for the index. */
function isNumbered({ cells }: Cells, next: Cells | undefined): boolean {
  const names = cells[0] === "" ? cells.slice(1) : cells;
  const hasText = next?.cells.some((cell) => !isNumeric(cell)) === true;
  return cells.length > 1 && hasText && names.every((name, index) => name === String(index));
}

function hasChosenName({ cells }: Cells, { keyColumn, valueColumn }: LayoutOptions): boolean {
  return [keyColumn, valueColumn].some(
    (choice) => choice !== undefined && !isPosition(choice) && cells.some((cell) => isChosen(cell, choice)),
  );
}

function isData(row: Cells, options: LayoutOptions): boolean {
  if (hasChosenName(row, options)) return false;
  const { cells } = row;
  const { valueColumn } = options;
  const isValue = (cell = ""): boolean =>
    (STARTS_WITH_DIGIT.test(cell) && !NAME_WITH_DIGIT.test(cell.trim())) || PLACEHOLDER.test(cell.trim());
  if (valueColumn !== undefined && isPosition(valueColumn)) return isValue(cells[Number(valueColumn) - 1]);
  return isNumeric(cells[0] ?? "") || cells.slice(1).some(isValue);
}

/**
 * A line such as `product,2026` is the header of a yearly report as often as it is a counter. `page,0` may be the header that
 * pandas writes for an unnamed series, if `page` is a usual column name or the only key that starts with a letter.
 */
function refuseNumericName({ cells, line }: Cells, below: readonly Cells[]): void {
  const [name = "", ...rest] = cells.map((cell) => cell.trim()).filter((cell) => cell !== "");
  const year = isKeyName(name) ? /^(?:19|20)[0-9]{2}$/ : /^20[1-3][0-9]$/;
  const isYear = /^[\p{L}\p{M} ]+$/u.test(name) && rest.every((cell) => year.test(cell));
  const isWord = (key = ""): boolean => /^\p{L}/u.test(key);
  const isName = INDEX_NAME.test(words(name)) || (isWord(name) && !below.some((row) => isWord(row.cells[0])));
  if (!isYear && !(isName && rest.join() === "0")) return;
  throw new ImportError(
    `Line ${line} could be a header${isYear ? " with a year" : ""}, or the counter ${quote(name)} with the value ${rest[0]}.`,
    `--header-line ${line} if it is the header, or --no-header if it is a counter`,
  ).assuming({ headerLine: line });
}
