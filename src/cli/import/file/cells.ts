/** Detects the separator of a table, and splits its lines into cells. */

import { parse } from "csv-parse";
import { ImportError } from "../report/findings.ts";
import { COLUMNS_MAX, tooWide } from "./columns.ts";
import { findZeroDashes } from "./dashes.ts";
import { type Source, splitLines, TEXT_BYTES_MAX } from "./source.ts";

/** How much of the file is used to detect its layout: enough for a title, the header and some rows. */
export const SAMPLE_LENGTH = 65_536;

/**
 * The cell separators, in order of preference. If two separators fit a file equally well, the earlier one wins. The
 * comma is last because it may be part of a number, as in `visits;1,000`.
 */
const DELIMITERS = [";", "\t", "|", ","] as const;

/** The name of each way to split a line, for messages. */
export const SEPARATORS = {
  ";": "CSV with semicolons",
  "\t": "TSV",
  "|": "CSV with vertical bars",
  ",": "CSV with commas",
  spaces: "Text with spaces",
  counts: "Text with leading counts",
  borders: "Table with borders",
} as const;
export type Separator = keyof typeof SEPARATORS;

/** Splitting stops after the first cell that is too many. */
const CELLS_MAX = COLUMNS_MAX + 1;

const BORDER = /^[-\s|+:\u2500-\u257f]*$/;

/** These formats have no rules for quoting, so they do not use the CSV parser. */
const SPLITTERS: Readonly<Partial<Record<Separator, (line: string) => readonly string[]>>> = {
  spaces: (line) => (BORDER.test(line) ? [] : line.trim().split(/ +/, CELLS_MAX).map(unquote)),
  counts: (line) => /^ *(\S*) ?(.*)/s.exec(line)?.slice(1) ?? [],
  borders: (line) => (BORDER.test(line) ? [] : line.split(/[|│┃║]/, CELLS_MAX)),
};

function unquote(cell: string): string {
  return cell.replace(/^"(.*)"$/, "$1");
}

export interface Cells {
  readonly cells: readonly string[];
  /** The line on which the row starts. */
  readonly line: number;
  /** The indexes of the cells in which Excel has written 0 as a dash. */
  readonly zeroDashes?: readonly number[] | undefined;
}

const LIKE_A_NUMBER = /^\s*[-+\u2212]?[0-9][0-9.,'\u2019\s]*$/;

/** Matches the first cell of a line such as `visits;1,000` that was wrongly split at the comma. */
const HALF_A_NUMBER = /[;\t|] *[-+\u2212]?[0-9]+$/;

/** Matches the rule that `psql`, `mysql`, `sqlite3` and Markdown draw below a header. */
const RULE = /^(?:[ |+]*:?-{3,}:?(?: *[|+] *:?-{3,}:?)+[ |+]*$|[┌╭╔┏])/m;
/** Matches a line of `uniq -c` or `wc`, in which the rest of the line may contain any separator. */
const COUNTED = /^ *[0-9]+ (?! *[;\t|,])/;
/** `uniq` aligns its counts to a width of at least four. */
const PADDED = /^ [ 0-9]{2,18}[0-9] /;

/**
 * Picks the separator that splits the most rows into the same number of cells, at least two. On a tie, prefers a
 * separator that leaves numbers intact.
 */
export async function detectSeparator(beginning: string): Promise<Separator> {
  if (RULE.test(beginning) && /[|│┃║]/.test(beginning)) return "borders";
  const lines = beginning.split("\n").filter((line) => line.trim() !== "");
  const isMost = (pattern: RegExp): boolean =>
    lines.filter((line) => pattern.test(line)).length * 2 > lines.length;
  if (isMost(COUNTED) && lines.some((line) => PADDED.test(line))) return "counts";
  let best:
    | { readonly separator: Separator; readonly rows: number; readonly hasNumbers: boolean }
    | undefined;
  for (const separator of DELIMITERS) {
    const sizes = new Map<number, number>();
    const some = await sampleRows(beginning, separator);
    for (const { cells } of some) {
      if (cells.length > 1 && !HALF_A_NUMBER.test(cells[0] ?? ""))
        sizes.set(cells.length, (sizes.get(cells.length) ?? 0) + 1);
    }
    const rows = Math.max(0, ...sizes.values());
    const hasNumbers = some.some(({ cells }) => cells.slice(1).some((cell) => LIKE_A_NUMBER.test(cell)));
    const isBetter = rows === best?.rows ? hasNumbers && !best.hasNumbers : rows > (best?.rows ?? 0);
    if (isBetter) best = { separator, rows, hasNumbers };
  }
  if ((best?.rows ?? 0) * 2 < lines.length) {
    if (isMost(COUNTED) && !isMost(/ [0-9.,]+ *$/)) return "counts";
    if (isMost(/\S +-?[0-9][0-9.,]*(?: |$)/) && !isMost(/[;\t|]/)) return "spaces";
  }
  if (best !== undefined) return best.separator;
  const advice =
    "a key column and a value column, separated by commas, semicolons, tabs, vertical bars or spaces";
  const isCut = lines.length === 1 && beginning.length === SAMPLE_LENGTH;
  throw new ImportError(
    isCut ? "The first line is longer than 64 KB." : "The file has only one column.",
    advice,
  );
}

export async function sampleRows(beginning: string, separator: Separator): Promise<readonly Cells[]> {
  const found: Cells[] = [];
  const text = async function* (): AsyncGenerator<string, void, void> {
    yield beginning;
  };
  try {
    for await (const some of split(text(), separator, { hasQuotes: true, findsDashes: false }))
      found.push(...some);
  } catch (error) {
    // Ignore a CSV error. The text is only the beginning of the file and may end inside a quoted cell, or `separator`
    // may be the wrong guess.
    if (!(error instanceof ImportError)) throw error;
  }
  // If `beginning` is only part of the file, drop its last row, which may be incomplete.
  return beginning.length < SAMPLE_LENGTH ? found : found.slice(0, -1);
}

/**
 * Yields the cells of every line that is not empty, in chunks.
 * @throws {ImportError} if a row has too many cells.
 */
export async function* readCells(
  source: Source,
  separator: Separator,
  findsDashes: boolean,
): AsyncGenerator<readonly Cells[], void, void> {
  for await (const rows of split(source.text(), separator, { hasQuotes: source.hasQuotes, findsDashes })) {
    refuseWide(rows);
    yield rows;
  }
}

export function refuseWide(rows: readonly Cells[]): void {
  const wide = rows.find(({ cells }) => cells.length > COLUMNS_MAX);
  if (wide !== undefined) throw tooWide(`Line ${wide.line}`, "column");
}

export function isDelimiter(separator: Separator): boolean {
  return SPLITTERS[separator] === undefined;
}

function split(
  text: AsyncIterable<string>,
  separator: Separator,
  { hasQuotes, findsDashes }: { readonly hasQuotes: boolean; readonly findsDashes: boolean },
): AsyncIterable<readonly Cells[]> {
  if (hasQuotes && isDelimiter(separator)) return splitQuoted(text, separator, findsDashes);
  return splitPlain(text, separator, findsDashes);
}

const QUOTES: Readonly<Record<string, string>> = {
  CSV_QUOTE_NOT_CLOSED: "a quote is never closed",
  CSV_NON_TRIMABLE_CHAR_AFTER_CLOSING_QUOTE: "a cell continues after its closing quote",
  CSV_MAX_RECORD_SIZE: "a quote is never closed",
};

async function* splitQuoted(
  text: AsyncIterable<string>,
  separator: Separator,
  findsDashes: boolean,
): AsyncGenerator<readonly Cells[], void, void> {
  const found: Cells[] = [];
  let lastLine = 0;
  let emptyLines = 0;
  const nextLine = (empty: number): number => lastLine + 1 + empty - emptyLines;
  const parser = parse({
    delimiter: separator,
    bom: true,
    max_record_size: TEXT_BYTES_MAX,
    relax_column_count: true,
    relax_quotes: true,
    skip_empty_lines: true,
    // Spaces inside quotes are kept.
    trim: true,
    raw: true,
    on_record: (parsed: unknown, { lines, empty_lines }) => {
      // The parser's types do not show that `raw` wraps each record.
      const { record: cells, raw } = parsed as { readonly record: string[]; readonly raw: string };
      const zeroDashes = findsDashes ? findZeroDashes(raw, cells, separator) : undefined;
      found.push({ cells, line: nextLine(empty_lines), zeroDashes });
      lastLine = lines;
      emptyLines = empty_lines;
      // The record is already in `found`. Returning null keeps it out of the parser's output stream, which is never
      // read.
      return null;
    },
  });
  // Ignore the error event, because the callbacks of `parser.write` and `parser.end` receive the same error.
  parser.on("error", () => undefined);
  const taken = async (step: (done: (error?: Error | null) => void) => void): Promise<readonly Cells[]> => {
    await new Promise<void>((resolve, reject) => step((error) => (error ? reject(error) : resolve())));
    // The parser has no limit for the number of cells, so pass on an unfinished row that already has too many.
    const { record } = (parser as unknown as { state: { record: readonly string[] } }).state;
    if (record.length > COLUMNS_MAX) found.push({ cells: record, line: nextLine(parser.info.empty_lines) });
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
      'close the quote, and write a quote inside a cell as ""',
    );
  }
}

/** A fast path for tables without quotes, five times as fast as the CSV parser. */
async function* splitPlain(
  text: AsyncIterable<string>,
  separator: Separator,
  findsDashes: boolean,
): AsyncGenerator<readonly Cells[], void, void> {
  const splitLine = SPLITTERS[separator] ?? ((one: string) => one.split(separator, CELLS_MAX));
  let line = 0;
  for await (const lines of splitLines(text)) {
    yield lines.flatMap((one) => {
      line += 1;
      if (one === "") return [];
      const cells = splitLine(one);
      return { cells, line, zeroDashes: findsDashes ? findZeroDashes(one, cells, separator) : undefined };
    });
  }
}
