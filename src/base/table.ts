/** Formats counters as rows of CSV or TSV that are safe to open in a spreadsheet. */

export interface TableRow {
  readonly key: string;
  readonly value: bigint;
  /** The expiry in ISO 8601; undefined if the counter has none. */
  readonly expires: string | undefined;
}

export const TABLE_HEAD: readonly (keyof TableRow)[] = ["key", "value", "expires"];

export function tableRow({ key, value, expires = "" }: TableRow, separator: "," | "\t"): string {
  return [cellOf(key, separator), String(value), expires].join(separator);
}

/**
 * Spreadsheets treat a cell that starts like this as a formula, unless an apostrophe comes first. Keys that already
 * have apostrophes there get one more, so that two different keys never become the same cell.
 */
const FORMULA = /^'*[=+\-@\uff1d\uff0b\uff0d\uff20]/;

/**
 * RFC 4180: a cell with a separator or a quote in it is quoted. Keys have no line breaks. A spreadsheet may also split at semicolons,
 * whatever the separator is, and take what follows for a formula.
 */
function cellOf(key: string, separator: string): string {
  const text = FORMULA.test(key) ? `'${key}` : key;
  const isPlain = ![separator, ";", '"'].some((mark) => text.includes(mark)) && text.trim() === text;
  return isPlain ? text : `"${text.replaceAll('"', '""')}"`;
}
