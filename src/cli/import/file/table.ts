/** Reads the rows of a table: CSV, TSV, or text with another separator. */

import { TABLE_HEAD } from "../../../base/index.ts";
import { quote } from "../report/findings.ts";
import {
  type Cells,
  detectSeparator,
  isDelimiter,
  readCells,
  refuseWide,
  SEPARATORS,
  type Separator,
  sampleRows,
} from "./cells.ts";
import {
  assignRoles,
  type Column,
  describeKey,
  isSameName,
  isValueName,
  joinKey,
  label,
  type Roles,
  refuseRivals,
} from "./columns.ts";
import { describeContent } from "./content.ts";
import { mayHaveZeroDashes } from "./dashes.ts";
import { countFilled, findStart, type Start } from "./header.ts";
import { LateRivals } from "./late-rivals.ts";
import type { Layout, LayoutOptions, OtherRow, Row } from "./layout.ts";
import type { Source } from "./source.ts";
import { FENCE, isFenceRow, isUnitsRow, UNITS_ROW } from "./stray-lines.ts";
import { isTotalLabel } from "./totals.ts";

/** Matches the row count, such as `(3 rows)`, that `psql` and `mysql` print after a table. */
const FOOTER = /^(?:\([0-9]+ rows?\)|[0-9]+ rows? in set.*)$/;
/** Matches the header that `raftally export` writes. */
const EXPORTED = new RegExp(`^${TABLE_HEAD.join("([,\t])")}(?:\\1held)?\n`);
/** Matches the line with which a file tells Excel its separator. */
const DECLARED = /^sep=([;\t|,])\n/;

interface Table extends Start, Roles {
  readonly separator: Separator;
  readonly width: number;
  readonly unitsLine: number | undefined;
  /** Whether the CSV parser has trimmed the cells. If so, any remaining spaces were quoted and belong to the key. */
  readonly isTrimmed: boolean;
}

/**
 * Detects the separator, the header and the columns of a table.
 * @param beginning - the first characters of the file.
 * @throws {ImportError} if the layout is ambiguous.
 */
export async function tableLayout(
  source: Source,
  beginning: string,
  options: LayoutOptions,
): Promise<Layout> {
  const exported = EXPORTED.exec(beginning);
  const { separator, sample, findsDashes } = await sampleTable(beginning, options);
  const start = findStart(sample, options);
  const all = describeColumns(sample, start);
  const used = all.filter((column) => column.isUsed);
  const isCounted = separator === "counts" && (options.keyColumn ?? options.valueColumn) === undefined;
  const roles = assignRoles(
    isCounted ? all : used,
    isCounted ? { ...options, keyColumn: "2" } : options,
    "column",
  );
  const isTrimmed = source.hasQuotes && isDelimiter(separator);
  const table: Table = {
    ...start,
    ...roles,
    separator,
    width: all.length,
    unitsLine: findUnitsLine(sample, start),
    isTrimmed,
  };
  const { key, keyRest = [], value, expires } = roles;
  const ignored = new Set(used.filter((column) => ![key, ...keyRest, value, expires].includes(column)));
  const unused = new Set(all.filter((column) => !column.isUsed && column !== key && column !== value));
  const rivals = new LateRivals(value, options);
  const undecided = [...ignored].filter(({ isUndecided }) => isUndecided);
  async function* rows(): AsyncGenerator<readonly Row[], void, void> {
    for await (const some of readCells(source, separator, findsDashes)) {
      // A column without a name may have its first content far down in the file.
      for (const row of unused.size === 0 ? [] : some.filter(({ line }) => line >= start.dataLine))
        for (const column of all.slice(0, row.cells.length))
          if (cellAt(row, column) !== undefined && unused.delete(column)) ignored.add(column);
      for (const row of rivals.isOpen ? some.filter(({ line }) => line >= start.dataLine) : [])
        for (const column of undecided) {
          if (column.index >= row.cells.length) break;
          rivals.add(column, cellAt(row, column));
        }
      yield some.flatMap((row) => readRow(row, table) ?? []);
    }
    rivals.finish("column");
  }
  async function* dataRows(): AsyncGenerator<readonly Cells[], void, void> {
    for await (const some of readCells(source, separator, false))
      yield some.filter(({ line }) => line >= start.dataLine);
  }
  const format = describeTable(start, separator);
  if (exported === null && !isCounted) refuseRivals(roles, used, options, "column");
  return {
    ...format,
    origin: exported === null ? "table" : "export",
    assumedDataLine: start.header === undefined && options.noHeader !== true ? start.dataLine : undefined,
    columns: () => ({
      ...describeKey(roles, used),
      value: label(value),
      expires: expires === undefined ? [] : [label(expires)],
      ignored: [...ignored].map(label),
    }),
    rows,
    ignoredCells: () => ({ columns: [...ignored], rows: dataRows() }),
  };
}

export async function sampleTable(beginning: string, { format }: LayoutOptions) {
  const known = format === "tsv" ? "\t" : (EXPORTED.exec(beginning) ?? DECLARED.exec(beginning))?.[1];
  const separator = (known as Separator | undefined) ?? (await detectSeparator(beginning));
  const sample = await sampleRows(beginning, separator);
  refuseWide(sample);
  return { separator, sample, findsDashes: mayHaveZeroDashes(beginning, separator) };
}

export function describeTable(
  { header, isAssumed }: Start,
  separator: Separator,
): Pick<Layout, "name" | "unit" | "unlikelyMark" | "notes"> {
  return {
    name: SEPARATORS[separator] + (header === undefined ? ", no header" : ""),
    unit: "Line",
    unlikelyMark: separator === "," ? "," : separator === ";" ? "." : undefined,
    notes: (isAssumed === true && header !== undefined ? [header] : []).map(
      (row) =>
        `Line ${row.line} is taken as the header: ${quoteRow(row, separator)}. If it is data, use --no-header.`,
    ),
  };
}

/** A column is unused if it has neither a name nor content. Spreadsheets save such columns around a table. */
export function describeColumns(
  sample: readonly Cells[],
  { header, dataLine }: Start,
): readonly (Column & { readonly isUsed: boolean })[] {
  const data = sample.filter(({ line, cells }) => line >= dataLine && cells.length > 1);
  const width = [header, ...data].find((row) => row !== undefined && row.cells.length > 1)?.cells.length ?? 1;
  const columns = Array.from({ length: width }, (): string[] => []);
  for (const { cells } of data)
    for (const [index, cell] of cells.entries()) if (cell.trim() !== "") columns[index]?.push(cell.trim());
  return columns.map((cells, index) => {
    const name = header?.cells[index]?.trim() ?? "";
    return { index, name, isUsed: name !== "" || cells.length > 0, ...describeContent(cells, name) };
  });
}

/** Returns the line of a row of units below the header. */
export function findUnitsLine(sample: readonly Cells[], { header, dataLine }: Start): number | undefined {
  const [first, ...later] = sample.filter((row) => row.line >= dataLine && countFilled(row) > 0);
  if (header === undefined || first === undefined) return undefined;
  return isUnitsRow(
    first.cells,
    later.map(({ cells }) => cells),
  )
    ? first.line
    : undefined;
}

function quoteRow({ cells }: Cells, separator: Separator): string {
  return quote(cells.flatMap((cell) => cell.trim() || []).join(isDelimiter(separator) ? separator : " "));
}

function cellAt({ cells }: Cells, { index }: Pick<Column, "index">): string | undefined {
  return cells[index]?.trim() || undefined;
}

/** Converts the cells of one line to a row. Returns undefined for the header and for an empty line. */
function readRow(row: Cells, table: Table): Row | undefined {
  const { cells, line } = row;
  if (line === table.header?.line) return undefined;
  const keyCell = (column: Column) =>
    table.isTrimmed ? cells[column.index] || undefined : cellAt(row, column);
  const key = table.keyRest?.length
    ? joinKey([table.key, ...table.keyRest].map(keyCell))
    : keyCell(table.key);
  const value = row.zeroDashes?.includes(table.value.index) ? "0" : cellAt(row, table.value);
  const isUsual =
    line >= table.dataLine && key !== undefined && value !== undefined && /^-?[0-9]/.test(value);
  if (!isUsual) {
    // Spreadsheets save a cleared row as a line of separators.
    if (key === undefined && cells.every((cell) => cell.trim() === "")) return undefined;
    const remark = findRemark(row, table, table.separator);
    if (remark !== undefined) return remark;
    const what = key === undefined ? describeKeyless(row, value) : undefined;
    const text = quoteRow(row, table.separator);
    if (what !== undefined) return { kind: "skipped", line, why: `${text} ${what}` };
    if (isFenceRow(cells)) return { kind: "invalid", line, ...FENCE };
    if (line === table.unitsLine) return { kind: "invalid", line, ...UNITS_ROW };
    if (value !== undefined && isValueName(value)) {
      const advice = `--header-line ${line} to skip all lines above it, or remove line ${line} or split the file there`;
      return { kind: "invalid", line, why: `${text} looks like a second header`, advice };
    }
  }
  const text = table.expires && cellAt(row, table.expires);
  const expires = text === undefined ? undefined : { text, column: table.expires?.name ?? "" };
  return findExtraCells(row, table.width) ?? { kind: "data", line, key: withoutGuard(key), value, expires };
}

/** Extra cells are refused, or `apples,1,234` would be imported as 1. */
export function findExtraCells({ cells, line }: Cells, width: number): OtherRow | undefined {
  if (cells.length <= width || cells.slice(width).every((more) => more.trim() === "")) return undefined;
  const why = `the row has ${cells.length} cells, but the table has ${width} columns`;
  return { kind: "invalid", line, why, advice: "put quotes around cells that contain the separator" };
}

/** Skips a line that is certainly not data. */
export function findRemark(row: Cells, start: Start, separator: Separator): OtherRow | undefined {
  const what = describeRemark(row, start);
  return what === undefined
    ? undefined
    : { kind: "skipped", line: row.line, why: `${quoteRow(row, separator)} ${what}` };
}

function describeRemark({ cells, line }: Cells, { header, dataLine }: Start): string | undefined {
  if (line < dataLine) return "is above the table";
  if (cells.length === 1 && FOOTER.test(cells[0]?.trim() ?? "")) return "is a row count";
  if (cells.length === 1 && cells[0]?.startsWith("# ")) return "is a comment";
  if (header?.cells.every((name, index) => isSameName(name, cells[index] ?? ""))) return "repeats the header";
  return undefined;
}

function describeKeyless({ cells }: Cells, value: string | undefined): string | undefined {
  if (value === undefined) return "has no key and no value";
  return cells.some((cell) => isTotalLabel(cell.trim())) ? "is a total without a key" : undefined;
}

/** Removes the apostrophe that `raftally export` puts before a key which a spreadsheet would take for a formula. */
function withoutGuard(key: string | undefined): string | undefined {
  return key !== undefined && /^'+[=+\-@\uff1d\uff0b\uff0d\uff20]/.test(key) ? key.slice(1) : key;
}
