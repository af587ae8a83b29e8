/**
 * Validates a whole file before anything is written, so that an error in its last line is reported before its first
 * line is imported.
 */

import { isAmbiguousDuration } from "../../base/index.ts";
import { INT64_MAX, INT64_MIN, keyProblem } from "../../counter/index.ts";
import { type DecimalMark, readNumber, valueIn, type Written } from "./numbers.ts";
import { ImportError, type Layout, type Row } from "./table.ts";

export interface Entry {
  readonly line: number;
  readonly key: string;
  readonly value: bigint;
  readonly expires: string | undefined;
}

export interface Checked {
  readonly rows: number;
  /** The first few entries, to show to the user. */
  readonly examples: readonly Entry[];
  /** The decimal mark of the file's numbers; undefined if point and comma give the same values. */
  readonly mark: DecimalMark | undefined;
}

const EXAMPLES = 5;
const NO_ZONE = /^[0-9]{4}-[0-9]{2}-[0-9]{2}(?:[T ][0-9:.]+)?$/;
/** Matches a timestamp whose time zone offset has no minutes, such as `12:00:00+01`, as PostgreSQL writes it. */
const WHOLE_HOURS = /(:[0-9.]+[+-][0-9]{2})$/;
/** The labels that spreadsheets in several languages give to a row of totals. */
const SUM = /^(?:grand )?(?:total|sum|summe|gesamt|insgesamt|somme|suma|totale)(?=\s|:?$)/i;

/**
 * Validates every row of the file.
 * @param given - the decimal mark, if the user has specified it.
 * @throws {ImportError} with the number of the invalid line and the reason.
 */
export async function check(layout: Layout, given: DecimalMark | undefined): Promise<Checked> {
  if (given !== undefined) return await checkWith(layout, given);
  try {
    return await checkWith(plain(layout), undefined);
  } catch (error) {
    if (!(error instanceof MarkFound)) throw error;
    return await checkWith(layout, await provenMark(layout));
  }
}

class MarkFound extends Error {
  override readonly name: string = "MarkFound";
}

/**
 * Wraps a layout for a first pass that assumes plain digits. At the first value with a point or a comma it throws
 * {@link MarkFound}, and the caller then makes an extra pass to find the decimal mark. Most files never need that pass.
 */
function plain(layout: Layout): Layout {
  async function* rows(): AsyncGenerator<readonly Row[], void, void> {
    for await (const some of layout.rows()) {
      if (some.some(({ value }) => /[.,]/.test(value ?? ""))) throw new MarkFound();
      yield some;
    }
  }
  return { ...layout, rows };
}

async function checkWith(layout: Layout, mark: DecimalMark | undefined): Promise<Checked> {
  const examples: Entry[] = [];
  let isEnd: ((text: string) => boolean) | undefined;
  let rows = 0;
  let sum = 0n;
  let last: Entry | undefined;
  for await (const entries of entriesOf(layout, mark)) {
    examples.push(...entries.slice(0, EXAMPLES - examples.length));
    if (entries.some(({ expires }) => expires !== undefined)) isEnd ??= await loadExpiryCheck();
    for (const entry of entries) {
      if (entry.expires !== undefined && isEnd?.(entry.expires) === false) {
        const why = expiryProblem(entry.expires);
        throw wrong(entry.line, `${JSON.stringify(entry.expires.slice(0, 64))} ${why}`);
      }
      rows += 1;
      sum += last?.value ?? 0n;
      last = entry;
    }
  }
  if (last === undefined) throw new ImportError("The file has no counters.", "another file");
  if (rows > 2 && sum !== 0n && SUM.test(last.key) && last.value === sum)
    throw new ImportError(
      `Line ${last.line}: ${JSON.stringify(last.key)} looks like the sum of the lines above, and no counter.`,
      "the file without this line, or with it further up if it is a counter",
    );
  return { rows, examples, mark };
}

function expiryProblem(text: string): string {
  if (isAmbiguousDuration(text)) return 'is ambiguous: write "1m" for minutes, or "30d" for about a month';
  return NO_ZONE.test(text) ? "has no time zone" : "is no moment and no duration";
}

/**
 * Returns a function that validates an expiry with the HTTP API's parser. The API module is loaded lazily, only for
 * files that have expiries.
 */
async function loadExpiryCheck(): Promise<(text: string) => boolean> {
  const { parseExpiry } = await import("../../api/index.ts");
  return (text) => parseExpiry(text) !== undefined;
}

/**
 * Finds out whether the value column uses a point or a comma as its decimal mark. The first number that is valid with
 * only one of the two marks, such as `1,234.00`, determines the mark for the whole column.
 */
async function provenMark(layout: Layout): Promise<DecimalMark | undefined> {
  for await (const rows of layout.rows()) {
    for (const { value } of rows) {
      const written = value === undefined ? undefined : readNumber(value);
      if (written?.kind === "whole" && written.proves !== undefined) return written.proves;
    }
  }
  return undefined;
}

/**
 * Yields the rows of the file as validated entries, in chunks.
 * @throws {ImportError} for an invalid row.
 */
export async function* entriesOf(
  layout: Layout,
  mark: DecimalMark | undefined,
): AsyncGenerator<readonly Entry[], void, void> {
  for await (const rows of layout.rows()) yield rows.map((row) => entryOf(row, mark));
}

function entryOf({ line, key, value: text, expires }: Row, mark: DecimalMark | undefined): Entry {
  if (key === undefined) throw wrong(line, "there is no key");
  const problem = keyProblem(key);
  if (problem !== undefined) throw wrong(line, `the key ${JSON.stringify(key.slice(0, 64))} ${problem}`);
  if (text === undefined) throw wrong(line, `${JSON.stringify(key)} has no value`);
  const written = readNumber(text);
  const value = valueIn(written, { mark });
  const shown = JSON.stringify(text.slice(0, 64));
  if (value === undefined) throw undecided(line, shown, written);
  if (typeof value === "string") throw wrong(line, `${shown} ${value}`);
  if (value < INT64_MIN || value > INT64_MAX) throw wrong(line, `${shown} is beyond 64 bits`);
  return { line, key, value, expires: expires?.replace(WHOLE_HOURS, "$1:00") };
}

function wrong(line: number, why: string): ImportError {
  return new ImportError(`Line ${line}: ${why}.`, "the file again, with this line mended");
}

function undecided(line: number, shown: string, written: Written): ImportError {
  const { point, comma } = written.kind === "ambiguous" ? written : { point: undefined, comma: undefined };
  const meanings = [
    `${comma ?? "no whole number"} where a comma is the decimal mark`,
    `${point ?? "no whole number"} where a point is`,
  ];
  return new ImportError(
    `Line ${line}: ${shown} is ${meanings.join(", and ")}; no other number in the column tells.`,
    "--decimal-mark comma, or --decimal-mark point",
  );
}
