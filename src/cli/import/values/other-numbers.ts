/** Finds the decimal marks in the columns that are not imported, such as prices beside the quantities. */

import { type Column, words } from "../file/columns.ts";
import { PLACEHOLDER } from "../file/content.ts";
import type { ColumnCells } from "../file/layout.ts";
import { type DecimalMark, FRACTION, isNumeric, lastMark, readNumber } from "../numbers/parse.ts";

/** Names under which `2.10` is a version, a date, a time or a section. German joins words, as in `Lieferdatum`. */
const NO_QUANTITY =
  /(?:versi[oó]n[es]?|versie|firmware|datum|uhrzeit|nummer)$|(?:^| )(?:ver|rev|revision|release|build|os|date|fecha|id|no|nr|code|pos|position|section|chapter|kapitel)$|^(?:day|month|week|time|tag|monat|kw|zeit)$/;
/** Matches a currency or a unit around a number. U+FFFD is a currency sign that could not be decoded. */
const UNIT = /^(?:[\p{Sc}\ufffd]|CHF|EUR|GBP|USD)\s?|\s?[\p{Sc}%\ufffd]$|\s\p{L}{1,5}\.?$/gu;
/** Matches a version, a date or an IP address with three or more parts. */
const DOTTED = /^[0-9]+\.[0-9]+\./;

export interface ShownMark {
  readonly mark: DecimalMark;
  readonly column: Column;
  readonly line: number;
  readonly text: string;
}

class ColumnSurvey {
  readonly column: Column;
  #first: ShownMark | undefined;
  /** The cells that are numbers, less those that are text. */
  #majority = 0;
  #hasDotted = false;

  constructor(column: Column) {
    this.column = column;
  }

  add(text: string, line: number): void {
    if (text === "" || PLACEHOLDER.test(text)) return;
    const number = text.replace(UNIT, "");
    const isNumber = isNumeric(number);
    this.#majority += isNumber ? 1 : -1;
    this.#hasDotted ||= !isNumber && DOTTED.test(number);
    const mark = isNumber && this.#first === undefined ? findShownMark(number) : undefined;
    if (mark !== undefined) this.#first = { mark, column: this.column, line, text };
  }

  /** Beside `1.2.3`, the cell `1.2` is a version too. */
  shown(): ShownMark | undefined {
    return this.#majority >= 0 && !this.#hasDotted ? this.#first : undefined;
  }
}

/** An ordinal such as `3.`, and an IP address such as `192.168.100.200`, show no mark. */
function findShownMark(number: string): DecimalMark | undefined {
  if (/[.,]$/.test(number) || /^[0-9.]+\.[0-9]{3}\.[0-9]{3}$/.test(number)) return undefined;
  const written = readNumber(number);
  if (written.kind === "whole") return written.proves;
  return written.kind === "wrong" && written.why === FRACTION ? lastMark(number) : undefined;
}

/** Returns the first number with a certain decimal mark from each column of numbers. */
export async function findShownMarks({ columns, rows }: ColumnCells): Promise<readonly ShownMark[]> {
  const surveys = columns
    .filter(({ name }) => !NO_QUANTITY.test(words(name)))
    .map((column) => new ColumnSurvey(column));
  if (surveys.length === 0) return [];
  for await (const some of rows)
    for (const { line, cells } of some)
      for (const survey of surveys) survey.add(cells?.[survey.column.index]?.trim() ?? "", line);
  return surveys.flatMap((survey) => survey.shown() ?? []);
}
