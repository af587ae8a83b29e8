/** Finds out how a file is laid out, and reads its rows: tables with separators, JSON Lines, and JSON. */

import { parse } from "csv-parse";
import { type Json, parseExact } from "../../client/index.ts";
import { type Source, textOf } from "./source.ts";

/** A cell that is missing or empty is undefined. */
export interface Row {
  /** In the file, from 1; of JSON that is one text, its place in the list. */
  readonly line: number;
  readonly key: string | undefined;
  readonly value: string | undefined;
  readonly expires: string | undefined;
}

export interface Layout {
  /** For people, such as `CSV with semicolons`. */
  readonly name: string;
  /** The names of the columns, or their places if they have none. */
  readonly columns: Readonly<Record<"key" | "value", string>> & { readonly expires?: string };
  /** Some at a time: a step for each row would take longer than to read it. */
  readonly rows: () => AsyncGenerator<readonly Row[], void, void>;
}

/** The file cannot be imported as it is; the message says why, and where. */
export class ImportError extends Error {
  override readonly name: string = "ImportError";
  /** What to do. */
  readonly advice: string;

  constructor(message: string, advice: string) {
    super(message);
    this.advice = advice;
  }
}

/** Columns that the user has named. */
export interface ColumnChoice {
  readonly key: string | undefined;
  readonly value: string | undefined;
}

/** The first that there is counts: of `id,name,count` the name is the key. */
const NAMES = {
  key: ["key", "name", "counter", "id"],
  value: ["value", "count", "counts", "total", "amount", "number"],
  expires: ["expires", "expiresat", "expires_at", "expiry", "ends"],
} as const;

/** Enough to see the header below a title, and some rows. */
const SAMPLE_LENGTH = 65_536;
/** JSON that is one text has to fit into memory. */
const JSON_BYTES_MAX = 67_108_864;

/** @throws {ImportError} */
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

/** Where two fit equally, the first counts: the comma in `visits;1,000` belongs to the number. */
const SEPARATORS = { ";": "semicolons", "\t": "tabs", "|": "bars", ",": "commas" } as const;
type Separator = keyof typeof SEPARATORS;

interface Found {
  readonly cells: readonly string[];
  readonly line: number;
}

/** Lines between the cells, as `psql` and `sqlite3` draw them on a terminal. */
const DRAWN = /^(?:[ |+]*-{3,}(?:[ |+]+-{3,})+[ |+]*\r?$|[┌╭╔])/m;
/** `psql` ends what it prints unaligned with the number of rows. */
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

/** @param isTrimmed if the spaces that are left around a key belong to it, because they were quoted. */
function rowIn({ cells, line }: Found, { indexes, width }: Header, isTrimmed: boolean): Row | undefined {
  const cell = (index: number | undefined): string | undefined =>
    index === undefined ? undefined : (cells[index] ?? "").trim() || undefined;
  const key = isTrimmed ? cells[indexes.key] || undefined : cell(indexes.key);
  const value = cell(indexes.value);
  // Spreadsheets save rows that were used once as separators alone.
  if (key === undefined && value === undefined) return undefined;
  if (cells.length === 1 && FOOTER.test(key ?? "")) return undefined;
  // The thousands of `apples,1,234` would be lost.
  if (cells.length > width && cells.slice(width).some((more) => more.trim() !== ""))
    throw new ImportError(
      `Line ${line} has more cells than there are columns.`,
      "the file again, with quotes around cells that have a separator in them",
    );
  return { line, key: withoutGuard(key), value, expires: cell(indexes.expires) };
}

/** `raftally export` writes an apostrophe before what a spreadsheet would take for a formula. */
function withoutGuard(key: string | undefined): string | undefined {
  return key !== undefined && /^'+[=+\-@\uff1d\uff0b\uff0d\uff20]/.test(key) ? key.slice(1) : key;
}

const LIKE_A_NUMBER = /^\s*[-+\u2212]?[0-9][0-9.,'\u2019\s]*$/;

/** `visits;1` of `visits;1,000`: the comma belongs to the number. */
const HALF_A_NUMBER = /[;\t|] *[-+\u2212]?[0-9]+$/;

/** The one by which most rows have the same number of cells, and more than one. If several do, one that leaves numbers. */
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
    // It ends within a quoted cell, or this is not its separator.
    if (!(error instanceof ImportError)) throw error;
  }
  // The last row may be cut off.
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
    // Not within quotes.
    trim: true,
    on_record: (cells: string[], { lines }) => {
      found.push({ cells, line: lines });
      lastLine = lines;
      // So that the stream has none, and need not be read.
      return null;
    },
  });
  // The calls below hear of it too.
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
    // They show how the file is laid out.
    yield found.splice(0);
    // Of a quote that is never closed, the message itself names the last line of the file.
    const why = QUOTES[String(error.code)] ?? error.message;
    throw new ImportError(
      `The table cannot be read after line ${lastLine}: ${why}.`,
      "a file whose quotes are closed, and doubled within a cell",
    );
  }
}

/** The same for a table without quotes, in a fifth of the time. */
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

/** Each line once, also one that is as long as the file. */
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
  /** Undefined if there is none. */
  readonly cells: readonly string[] | undefined;
  readonly indexes: ColumnIndexes;
  /** Counters begin after this line. */
  readonly lastLine: number;
  /** How many columns there are. */
  readonly width: number;
}

/** Titles may stand above the header. Without one, the first two columns are the key and the value. */
function headerIn(rows: readonly Found[], choice: ColumnChoice): Header {
  for (const { cells, line } of rows) {
    const names = cells.map((cell) => cell.trim().toLowerCase());
    const indexes = findColumns(names, choice);
    if (indexes !== undefined) return { cells, indexes, lastLine: line, width: cells.length };
  }
  const isNumber = (cell: string | undefined): boolean => /^[-+]?[0-9]/.test((cell ?? "").trim());
  const filled = ({ cells }: Found): number => cells.filter((cell) => cell.trim() !== "").length;
  // Spreadsheets save a title with as many separators as the rows below.
  const first = rows.find((row) => filled(row) > 1);
  const isWished = choice.key !== undefined || choice.value !== undefined;
  if (first !== undefined && !isWished && Math.max(...rows.map(filled)) === 2) {
    // A header of other words, as in `page,views`, or none.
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

/** @param names in small letters. @returns -1 if there is none. */
function findColumn(names: readonly string[], chosen: string | undefined, usual: readonly string[]): number {
  if (chosen !== undefined) return names.indexOf(chosen.trim().toLowerCase());
  const name = usual.find((one) => names.includes(one));
  return name === undefined ? -1 : names.indexOf(name);
}

/* JSON. */

type Fields = Readonly<Record<string, Json | undefined>>;

/** The first key of a table may have a bracket too, as in `{user1}:visits,5`. */
const JSON_BEGINS = /^(?:\{\s*["}]|\[\s*["[{\]0-9])/;

/** An object in each line, and not one object of keys and values, which may also be in one line. */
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
    // An object of keys and values, or a list of objects.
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

/** @throws {ImportError} if it has neither a key nor a value. */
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
  // Long integers are bigint. This one was written as a fraction, and a double has rounded it.
  if (typeof value === "number" && Math.abs(value) > Number.MAX_SAFE_INTEGER) return value.toExponential();
  return value === undefined || value === null || typeof value === "object" ? undefined : String(value);
}
