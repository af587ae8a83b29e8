/** Formats counters as rows of CSV or TSV that are safe to open in a spreadsheet. */

export interface TableRow {
  readonly key: string;
  readonly value: bigint;
  /** The expiry in ISO 8601; undefined if the counter has none. */
  readonly expires: string | undefined;
}

export const TABLE_HEAD: readonly (keyof TableRow)[] = ["key", "value", "expires"];

export function tableRow({ key, value, expires = "" }: TableRow, separator: "," | "\t"): string {
  return [textCell(key, separator), String(value), expires].join(separator);
}

/**
 * Spreadsheets treat a cell that starts with =, +, -, @, a tab or a line break as a formula, so it gets an apostrophe. A key
 * with apostrophes before such a character gets one more, so that two different keys never become the same cell.
 */
const FORMULA = /^'*[=+\-@\t\r\n\uff1d\uff0b\uff0d\uff20]/;

/**
 * Quotes a cell that contains the separator, a quote or a line break (RFC 4180). Cells with semicolons are
 * quoted too, because a spreadsheet may split at a semicolon and treat the rest as a formula.
 */
export function textCell(key: string, separator: string): string {
  const text = FORMULA.test(key) ? `'${key}` : key;
  const isPlain =
    ![separator, ";", '"', "\n", "\r"].some((mark) => text.includes(mark)) && text.trim() === text;
  return isPlain ? text : `"${text.replaceAll('"', '""')}"`;
}
