/** Detects the separator of a table, and splits its lines into cells. */

import { parse } from "csv-parse";
import { ImportError } from "./findings.ts";
import { type Source, splitLines, TEXT_BYTES_MAX } from "./source.ts";

/** How much of the file is used to detect its layout: enough for a title, the header and some rows. */
export const SAMPLE_LENGTH = 65_536;

/**
 * The cell separators, in order of preference. If two separators fit a file equally well, the earlier one wins. The
 * comma is last because it may be part of a number, as in `visits;1,000`.
 */
export const SEPARATORS = { ";": "semicolons", "\t": "tabs", "|": "vertical bars", ",": "commas" } as const;
export type Separator = keyof typeof SEPARATORS;

export interface Cells {
  readonly cells: readonly string[];
  readonly line: number;
}

const LIKE_A_NUMBER = /^\s*[-+\u2212]?[0-9][0-9.,'\u2019\s]*$/;

/** Matches the first cell of a line such as `visits;1,000` that was wrongly split at the comma. */
const HALF_A_NUMBER = /[;\t|] *[-+\u2212]?[0-9]+$/;

/**
 * Picks the separator that splits the most rows into the same number of cells, at least two. On a tie, prefers a
 * separator that leaves numbers intact.
 */
export async function detectSeparator(beginning: string): Promise<Separator> {
  let best:
    | { readonly separator: Separator; readonly rows: number; readonly hasNumbers: boolean }
    | undefined;
  for (const separator of Object.keys(SEPARATORS) as Separator[]) {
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
  if (best !== undefined) return best.separator;
  const advice = "a key column and a value column, separated by commas, semicolons, tabs or vertical bars";
  throw new ImportError("The file has only one column.", advice);
}

export async function sampleRows(beginning: string, separator: Separator): Promise<readonly Cells[]> {
  const found: Cells[] = [];
  const text = async function* (): AsyncGenerator<string, void, void> {
    yield beginning;
  };
  try {
    for await (const some of splitQuoted(text(), separator)) found.push(...some);
  } catch (error) {
    // Ignore a CSV error. The text is only the beginning of the file and may end inside a quoted cell, or `separator`
    // may be the wrong guess.
    if (!(error instanceof ImportError)) throw error;
  }
  // If `beginning` is only part of the file, drop its last row, which may be incomplete.
  return beginning.length < SAMPLE_LENGTH ? found : found.slice(0, -1);
}

/** Yields the cells of every line that is not empty, in chunks. */
export function readCells(
  source: Source,
  separator: Separator,
): AsyncGenerator<readonly Cells[], void, void> {
  return (source.hasQuotes ? splitQuoted : splitPlain)(source.text(), separator);
}

const QUOTES: Readonly<Record<string, string>> = {
  CSV_QUOTE_NOT_CLOSED: "a quote is never closed",
  CSV_NON_TRIMABLE_CHAR_AFTER_CLOSING_QUOTE: "a cell continues after its closing quote",
  CSV_MAX_RECORD_SIZE: "a quote is never closed",
};

async function* splitQuoted(
  text: AsyncIterable<string>,
  separator: Separator,
): AsyncGenerator<readonly Cells[], void, void> {
  const found: Cells[] = [];
  let lastLine = 0;
  const parser = parse({
    delimiter: separator,
    bom: true,
    max_record_size: TEXT_BYTES_MAX,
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
  const taken = async (step: (done: (error?: Error | null) => void) => void): Promise<readonly Cells[]> => {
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
      'close the quote, and write a quote inside a cell as ""',
    );
  }
}

/** A fast path for tables without quotes, five times as fast as the CSV parser. */
async function* splitPlain(
  text: AsyncIterable<string>,
  separator: Separator,
): AsyncGenerator<readonly Cells[], void, void> {
  let line = 0;
  for await (const lines of splitLines(text)) {
    yield lines.flatMap((one) => {
      line += 1;
      return one === "" ? [] : { cells: one.split(separator), line };
    });
  }
}
