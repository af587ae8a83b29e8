/** Finds out how a file is laid out, and reads its rows: tables with separators, JSON Lines, and JSON. */

import { parse } from "csv-parse";
import { type Json, parseExact } from "../../client/index.ts";
import { type Source, textOf } from "./source.ts";

/** One row of the file. A missing or empty cell is undefined. */
export interface Row {
  /** The line number, from 1. If the file is a single JSON document, this is the item's position in the document. */
  readonly line: number;
  readonly key: string | undefined;
  readonly value: string | undefined;
  readonly expires: string | undefined;
}

export interface Layout {
  /** The name of the format for messages, such as `CSV with semicolons`. */
  readonly name: string;
  /** The names of the columns, or their positions if the file has no header. */
  readonly columns: Readonly<Record<"key" | "value", string>> & { readonly expires?: string };
  /** Yields the rows in chunks, because an async step for each row would take longer than parsing it. */
  readonly rows: () => AsyncGenerator<readonly Row[], void, void>;
}

/** The file cannot be imported as it is; the message says why, and where. */
export class ImportError extends Error {
  override readonly name: string = "ImportError";
  /** How the user can fix the problem. */
  readonly advice: string;

  constructor(message: string, advice: string) {
    super(message);
    this.advice = advice;
  }
}

/** The columns that the user has specified. */
export interface ColumnChoice {
  readonly key: string | undefined;
  readonly value: string | undefined;
}

/** The usual column names, in order of preference: in `id,name,count`, the key is `name`. */
const NAMES = {
  key: ["key", "name", "counter", "id"],
  value: ["value", "count", "counts", "total", "amount", "number"],
  expires: ["expires", "expiresat", "expires_at", "expiry", "ends"],
} as const;

/** How much of the file is used to detect its layout: enough for a title, the header and some rows. */
const SAMPLE_LENGTH = 65_536;
/** The size limit for a single JSON document, which must fit into memory. */
const JSON_BYTES_MAX = 67_108_864;

/**
 * Detects the format and the columns of a file.
 * @throws {ImportError} if they cannot be detected.
 */
export async function layoutOf(source: Source, choice: ColumnChoice): Promise<Layout> {
  const beginning = await beginningOf(source);
  const first = beginning.trimStart();
  if (first === "") throw new ImportError("The file is empty.", "another file");
  if (!JSON_BEGINS.test(first)) return await tableLayout(source, beginning, choice);
  return first.startsWith("{") && (await isLines(source, choice))
    ? linesLayout(source, choice)
    : jsonLayout(source, choice);
}

async function beginningOf(source: Source): Promise<string> {
  let text = "";
  for await (const part of textOf(source)) {
    text += part;
    if (text.length >= SAMPLE_LENGTH) break;
  }
  return text.slice(0, SAMPLE_LENGTH);
}

/* Tables. */

/**
 * The cell separators, in order of preference. If two separators fit a file equally well, the earlier one wins. The
 * comma is last because it may be part of a number, as in `visits;1,000`.
 */
const SEPARATORS = { ";": "semicolons", "\t": "tabs", "|": "bars", ",": "commas" } as const;
type Separator = keyof typeof SEPARATORS;

interface Found {
  readonly cells: readonly string[];
  readonly line: number;
}

/** Matches the borders that `psql` and `sqlite3` draw around cells on a terminal. */
const DRAWN = /^(?:[ |+]*-{3,}(?:[ |+]+-{3,})+[ |+]*\r?$|[┌╭╔])/m;
/** Matches the row count, such as `(3 rows)`, that `psql` prints after a table. */
const FOOTER = /^\([0-9]+ rows?\)$/;

async function tableLayout(source: Source, beginning: string, choice: ColumnChoice): Promise<Layout> {
  if (DRAWN.test(beginning))
    throw new ImportError("The table is drawn for people.", "psql --csv, or sqlite3 -csv -header");
  const separator = await separatorOf(beginning);
  const some = await firstRowsOf(beginning, separator);
  const header = headerIn(some, choice);
  const indexes = header.indexes;
  const nameAt = (index: number): string =>
    header.cells === undefined ? `column ${index + 1}` : (header.cells[index] ?? "").trim();
  const columns = {
    key: nameAt(indexes.key),
    value: nameAt(indexes.value),
    ...(indexes.expires === undefined ? {} : { expires: nameAt(indexes.expires) }),
  };
  async function* rows(): AsyncGenerator<readonly Row[], void, void> {
    const read = source.hasQuotes ? recordsOf : plainRecordsOf;
    for await (const found of read(textOf(source), separator)) {
      yield found.flatMap((record) =>
        record.line <= header.lastLine ? [] : (rowIn(record, header, source.hasQuotes) ?? []),
      );
    }
  }
  return { name: `a table with ${SEPARATORS[separator]}`, columns, rows };
}

/**
 * Converts the cells of one line to a row. Returns undefined for an empty row, or for the footer of `psql`.
 * @param isTrimmed - whether the CSV parser has already trimmed the cells. If so, any remaining spaces were quoted and
 * belong to the key.
 */
function rowIn({ cells, line }: Found, { indexes, width }: Header, isTrimmed: boolean): Row | undefined {
  const cell = (index: number | undefined): string | undefined =>
    index === undefined ? undefined : (cells[index] ?? "").trim() || undefined;
  const key = isTrimmed ? cells[indexes.key] || undefined : cell(indexes.key);
  const value = cell(indexes.value);
  // Skip a row without content. Spreadsheets save a cleared row as a line of separators.
  if (key === undefined && value === undefined) return undefined;
  if (cells.length === 1 && FOOTER.test(key ?? "")) return undefined;
  // Refuse extra cells, or `apples,1,234` would be imported as 1.
  if (cells.length > width && cells.slice(width).some((more) => more.trim() !== ""))
    throw new ImportError(
      `Line ${line} has more cells than there are columns.`,
      "the file again, with quotes around cells that have a separator in them",
    );
  return { line, key: withoutGuard(key), value, expires: cell(indexes.expires) };
}

/** Removes the apostrophe that `raftally export` puts before a key which a spreadsheet would take for a formula. */
function withoutGuard(key: string | undefined): string | undefined {
  return key !== undefined && /^'+[=+\-@\uff1d\uff0b\uff0d\uff20]/.test(key) ? key.slice(1) : key;
}

const LIKE_A_NUMBER = /^\s*[-+\u2212]?[0-9][0-9.,'\u2019\s]*$/;

/**
 * Detects a line that was wrongly split at a comma inside a number. For example, splitting `visits;1,000` at the comma
 * gives the first cell `visits;1`, which this pattern matches.
 */
const HALF_A_NUMBER = /[;\t|] *[-+\u2212]?[0-9]+$/;

/**
 * Picks the separator that splits the most rows into the same number of cells, at least two. On a tie, prefers a
 * separator that leaves numbers intact.
 */
async function separatorOf(beginning: string): Promise<Separator> {
  let best:
    | { readonly separator: Separator; readonly rows: number; readonly hasNumbers: boolean }
    | undefined;
  for (const separator of Object.keys(SEPARATORS) as Separator[]) {
    const sizes = new Map<number, number>();
    const some = await firstRowsOf(beginning, separator);
    for (const { cells } of some) {
      if (cells.length > 1 && !HALF_A_NUMBER.test(cells[0] ?? ""))
        sizes.set(cells.length, (sizes.get(cells.length) ?? 0) + 1);
    }
    const rows = Math.max(0, ...sizes.values());
    const hasNumbers = some.some(({ cells }) => cells.slice(1).some((cell) => LIKE_A_NUMBER.test(cell)));
    const isBetter = rows === best?.rows ? hasNumbers && !best.hasNumbers : rows > (best?.rows ?? 0);
    if (isBetter) best = { separator, rows, hasNumbers };
  }
  if (best !== undefined) return best.separator;
  const advice = "a file with a column of keys and one of values, such as raftally export writes";
  throw new ImportError("The file has only one column.", advice);
}

async function firstRowsOf(beginning: string, separator: Separator): Promise<readonly Found[]> {
  const found: Found[] = [];
  const text = async function* (): AsyncGenerator<string, void, void> {
    yield beginning;
  };
  try {
    for await (const some of recordsOf(text(), separator)) found.push(...some);
  } catch (error) {
    // Ignore a CSV error. The text is only the beginning of the file and may end inside a quoted cell, or `separator`
    // may be the wrong guess.
    if (!(error instanceof ImportError)) throw error;
  }
  // If `beginning` is only part of the file, drop its last row, which may be incomplete.
  return beginning.length < SAMPLE_LENGTH ? found : found.slice(0, -1);
}

const QUOTES: Readonly<Record<string, string>> = {
  CSV_QUOTE_NOT_CLOSED: "a quote is never closed",
  CSV_NON_TRIMABLE_CHAR_AFTER_CLOSING_QUOTE: "a cell goes on behind its closing quote",
};

async function* recordsOf(
  text: AsyncIterable<string>,
  separator: Separator,
): AsyncGenerator<readonly Found[], void, void> {
  const found: Found[] = [];
  let lastLine = 0;
  const parser = parse({
    delimiter: separator,
    bom: true,
    relax_column_count: true,
    relax_quotes: true,
    skip_empty_lines: true,
    // Spaces inside quotes are kept.
    trim: true,
    on_record: (cells: string[], { lines }) => {
      found.push({ cells, line: lines });
      lastLine = lines;
      // The record is already in `found`. Returning null keeps it out of the parser's output stream, which is never
      // read.
      return null;
    },
  });
  // Ignore the error event, because the callbacks of `parser.write` and `parser.end` receive the same error.
  parser.on("error", () => undefined);
  const taken = async (step: (done: (error?: Error | null) => void) => void): Promise<readonly Found[]> => {
    await new Promise<void>((resolve, reject) => step((error) => (error ? reject(error) : resolve())));
    return found.splice(0);
  };
  try {
    for await (const part of text) yield await taken((done) => parser.write(part, done));
    yield await taken((done) => parser.end(done));
  } catch (error) {
    if (!(error instanceof Error && "code" in error && String(error.code).startsWith("CSV_"))) throw error;
    // Before throwing, yield the rows that were parsed successfully. The caller may need them to detect the file's
    // layout.
    yield found.splice(0);
    // Name the last line that was parsed successfully (`lastLine`). For an unclosed quote, the parser's own message
    // would point to the end of the file, far from the mistake.
    const why = QUOTES[String(error.code)] ?? error.message;
    throw new ImportError(
      `The table cannot be read after line ${lastLine}: ${why}.`,
      "a file whose quotes are closed, and doubled within a cell",
    );
  }
}

/** A fast path for tables without quotes, five times as fast as the CSV parser. */
async function* plainRecordsOf(
  text: AsyncIterable<string>,
  separator: Separator,
): AsyncGenerator<readonly Found[], void, void> {
  let line = 0;
  for await (const lines of linesOf(text)) {
    yield lines.flatMap((one) => {
      line += 1;
      return one === "" ? [] : { cells: one.split(separator), line };
    });
  }
}

/** Splits text into lines in linear time, even if one line is as long as the file. */
async function* linesOf(text: AsyncIterable<string>): AsyncGenerator<readonly string[], void, void> {
  let begun: string[] = [];
  for await (const part of text) {
    const end = part.lastIndexOf("\n");
    if (end === -1) {
      begun.push(part);
      continue;
    }
    yield (begun.join("") + part.slice(0, end)).split("\n");
    begun = [part.slice(end + 1)];
  }
  yield [begun.join("")];
}

interface ColumnIndexes {
  readonly key: number;
  readonly value: number;
  readonly expires: number | undefined;
}

interface Header {
  /** The cells of the header; undefined if the file has no header. */
  readonly cells: readonly string[] | undefined;
  readonly indexes: ColumnIndexes;
  /** The data starts after this line. */
  readonly lastLine: number;
  /** The number of columns. */
  readonly width: number;
}

/**
 * Finds the header, which may come after title lines. Without a header, the first two columns are the key and the
 * value.
 */
function headerIn(rows: readonly Found[], choice: ColumnChoice): Header {
  for (const { cells, line } of rows) {
    const names = cells.map((cell) => cell.trim().toLowerCase());
    const indexes = findColumns(names, choice);
    if (indexes !== undefined) return { cells, indexes, lastLine: line, width: cells.length };
  }
  const isNumber = (cell: string | undefined): boolean => /^[-+]?[0-9]/.test((cell ?? "").trim());
  const filled = ({ cells }: Found): number => cells.filter((cell) => cell.trim() !== "").length;
  // Skip title lines, which have only one non-empty cell. Empty cells are not counted, because spreadsheets pad a title
  // line with them.
  const first = rows.find((row) => filled(row) > 1);
  const isWished = choice.key !== undefined || choice.value !== undefined;
  if (first !== undefined && !isWished && Math.max(...rows.map(filled)) === 2) {
    // If the second cell of the first row is not a number, treat the row as a header with unrecognised column names,
    // such as `page,views`.
    const hasHeader = !isNumber(first.cells[1]);
    const indexes = { key: 0, value: 1, expires: undefined };
    const width = first.cells.length;
    return hasHeader
      ? { cells: first.cells, indexes, lastLine: first.line, width }
      : { cells: undefined, indexes, lastLine: first.line - 1, width };
  }
  throw unclear(first?.cells ?? [], "columns");
}

function unclear(names: readonly string[], what: string): ImportError {
  const known = names.map((name) => JSON.stringify(name.trim())).join(", ");
  return new ImportError(
    `It is not clear which ${what} hold the keys and the values; there are ${known}.`,
    "--key-column and --value-column with their names",
  );
}

function findColumns(names: readonly string[], choice: ColumnChoice): ColumnIndexes | undefined {
  const [key, value] = [
    findColumn(names, choice.key, NAMES.key),
    findColumn(names, choice.value, NAMES.value),
  ];
  if (key < 0 || value < 0 || key === value) return undefined;
  const expires = findColumn(names, undefined, NAMES.expires);
  return { key, value, expires: expires < 0 ? undefined : expires };
}

/**
 * The index of the column that the user specified, or else of one with a usual name; -1 if there is none.
 * @param names - the header's cells in lower case.
 */
function findColumn(names: readonly string[], chosen: string | undefined, usual: readonly string[]): number {
  if (chosen !== undefined) return names.indexOf(chosen.trim().toLowerCase());
  const name = usual.find((one) => names.includes(one));
  return name === undefined ? -1 : names.indexOf(name);
}

/* JSON. */

type Fields = Readonly<Record<string, Json | undefined>>;

/**
 * Matches the start of a JSON file. The opening bracket alone is not enough, because a CSV file may start with one too,
 * as in `{user1}:visits,5`.
 */
const JSON_BEGINS = /^(?:\{\s*["}]|\[\s*["[{\]0-9])/;

/**
 * Whether the file is JSON Lines. A single object that maps keys to values, such as `{"a":1,"b":2}`, does not count as
 * JSON Lines, even if it is on one line.
 */
async function isLines(source: Source, choice: ColumnChoice): Promise<boolean> {
  let first: Json | undefined;
  for await (const lines of linesOf(upTo(JSON_BYTES_MAX, textOf(source)))) {
    for (const line of lines) {
      if (line.trim() === "") continue;
      if (first !== undefined) return true;
      first = objectIn(line);
      if (first === undefined) return false;
    }
  }
  if (first === undefined) return false;
  const { key, value } = rowOf(first, 1, choice);
  return key !== undefined && value !== undefined;
}

async function* upTo(length: number, text: AsyncIterable<string>): AsyncGenerator<string, void, void> {
  let seen = 0;
  for await (const part of text) {
    yield part;
    seen += part.length;
    if (seen > length) return;
  }
}

function objectIn(text: string): Json | undefined {
  try {
    return parseExact(text);
  } catch {
    return undefined;
  }
}

function linesLayout(source: Source, choice: ColumnChoice): Layout {
  async function* rows(): AsyncGenerator<readonly Row[], void, void> {
    let line = 0;
    for await (const lines of linesOf(textOf(source))) {
      yield lines.flatMap((text) => {
        line += 1;
        return text.trim() === "" ? [] : counterIn(parsed(text, `line ${line}`), line, choice);
      });
    }
  }
  return { name: "JSON Lines", columns: namedColumns(choice), rows };
}

function jsonLayout(source: Source, choice: ColumnChoice): Layout {
  async function* rows(): AsyncGenerator<readonly Row[], void, void> {
    if (source.bytes > JSON_BYTES_MAX) {
      const limit = `${JSON_BYTES_MAX / 1_048_576} MB`;
      throw new ImportError(
        `JSON that is one text may have at most ${limit}.`,
        "JSON Lines, an object in each line",
      );
    }
    let text = "";
    for await (const part of textOf(source)) text += part;
    const all = parsed(text, "the file");
    // The document is an array of objects, or one object of keys and values.
    yield Array.isArray(all)
      ? all.map((item: Json, at) => counterIn(item, at + 1, choice))
      : Object.entries(all as Fields).map(([key, value], at) => ({
          ...{ line: at + 1, key, value: textIn(value), expires: undefined },
        }));
  }
  return { name: "JSON", columns: namedColumns(choice), rows };
}

function namedColumns({ key = "key", value = "value" }: ColumnChoice): Layout["columns"] {
  return { key, value };
}

function parsed(text: string, where: string): Json {
  try {
    return parseExact(text);
  } catch {
    throw new ImportError(`There is no JSON in ${where}.`, "a file that is whole");
  }
}

/**
 * Converts a JSON object to a row.
 * @throws {ImportError} if the object has neither a key field nor a value field.
 */
function counterIn(item: Json, line: number, choice: ColumnChoice): Row {
  const row = rowOf(item, line, choice);
  if (row.key !== undefined || row.value !== undefined) return row;
  throw unclear(Object.keys(item as Fields), `fields of line ${line}`);
}

function rowOf(item: Json, line: number, choice: ColumnChoice): Row {
  if (typeof item !== "object" || item === null || Array.isArray(item))
    throw new ImportError(
      `There is no object in line ${line}.`,
      'objects such as {"key":"visits","value":5}',
    );
  const fields = item as Fields;
  const names = Object.keys(fields);
  const small = names.map((name) => name.toLowerCase());
  const find = (chosen: string | undefined, usual: readonly string[]): string | undefined => {
    const name =
      chosen !== undefined && names.includes(chosen) ? chosen : names[findColumn(small, chosen, usual)];
    return name === undefined ? undefined : textIn(fields[name]);
  };
  const [key, value] = [find(choice.key, NAMES.key), find(choice.value, NAMES.value)];
  return { line, key, value, expires: find(undefined, NAMES.expires) };
}

function textIn(value: Json | undefined): string | undefined {
  // Long integers are parsed as bigints, so a `number` this large was written with a fraction or an exponent and has
  // lost precision. Return it in exponent form, which `readNumber` rejects as rounded.
  if (typeof value === "number" && Math.abs(value) > Number.MAX_SAFE_INTEGER) return value.toExponential();
  return value === undefined || value === null || typeof value === "object" ? undefined : String(value);
}
