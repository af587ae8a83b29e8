/** Classifies a column by its first cells, for files whose column names do not show the key and the value. */

import { FRACTION, NO_NUMBER, readNumber } from "../numbers/parse.ts";

/** Matches the placeholders that people and programs write for a missing number. */
export const PLACEHOLDER =
  /^(?:n\/?a|n\.a\.|k\.a\.|null|nil|none|nan|undefined|unknown|missing|tbd|\\N|[-\u2013\u2014?.]+|#[a-z/0]{3,}[!?]?)$/i;
/** Matches a flag, or a number with a unit, such as `$40`, `5%` or `12 pcs`. U+FFFD is a sign or letter that could not be decoded. */
const MEASURE =
  /^(?:true|false|-?[\p{Sc}\ufffd] ?-?[0-9.,]+|-?[0-9.,]+(?: ?[\p{Sc}%\ufffd]| [\p{L}\ufffd]{1,5}\.?))$/iu;
/** Matches a Unix time from 2001 to 2096, in seconds, ms, µs or ns. */
const UNIX_TIME = /^[1-3](?:[0-9]{3}){3,6}(?:\.[0-9]+)?$/;

export interface Content {
  /** The kind of most cells. `other` fits neither a key nor a value. */
  readonly kind: "integer" | "fraction" | "text" | "other";
  /** The kind of the numbers, if the only other cell is one text, such as "not kept". */
  readonly mixedKind: "integer" | "fraction" | undefined;
  /** Whether the cells have no number and at most one text, so that later rows decide what the column holds. */
  readonly isUndecided: boolean;
  readonly isDistinct: boolean;
  /** Whether the cells count up from 0 or 1. */
  readonly isRowNumber: boolean;
  readonly isUnixTime: boolean;
}

/**
 * @param cells - the cells that are not empty.
 * @param name - the column's name, which a repeated header puts among the cells.
 */
export function describeContent(cells: readonly string[], name = ""): Content {
  const known = cells.filter((cell) => !PLACEHOLDER.test(cell));
  const kinds = known.map(classify);
  const numbers = kinds.filter(isNumber);
  const texts = new Set(
    known.flatMap((cell, index) => (isNumber(kinds[index]) || cell === name ? [] : cell.toLowerCase())),
  );
  const isMost = (...some: readonly string[]): boolean =>
    kinds.filter((kind) => some.includes(kind)).length * 2 > kinds.length;
  const isNumeric = isMost("integer", "fraction") && !isRanking(cells);
  const numeric = isMost("fraction") ? "fraction" : "integer";
  const first = cells[0] === "0" ? 0 : 1;
  return {
    kind: isNumeric ? numeric : isMost("text") || isRanking(cells) ? "text" : "other",
    mixedKind: numbers.length > 0 && texts.size === 1 ? findNumberKind(numbers) : undefined,
    isUndecided: numbers.length === 0 && texts.size <= 1,
    isDistinct: new Set(cells).size === cells.length,
    isRowNumber: cells.length > 1 && cells.every((cell, index) => cell === String(first + index)),
    isUnixTime: kinds.length > 0 && cells.every((cell) => UNIX_TIME.test(cell) || PLACEHOLDER.test(cell)),
  };
}

function isNumber(kind: Content["kind"] | undefined): boolean {
  return kind === "integer" || kind === "fraction";
}

function findNumberKind(numbers: readonly Content["kind"][]): Content["mixedKind"] {
  return numbers.filter((kind) => kind === "fraction").length * 2 > numbers.length ? "fraction" : "integer";
}

/** Whether the cells are ordinals that count up, as in `1.`, `2.`, `2.` and `4.`. */
function isRanking(cells: readonly string[]): boolean {
  const first = Number(cells[0]);
  const fits = (cell: string, index: number): boolean =>
    /^[0-9]+\.$/.test(cell) && Number(cell) >= first && Number(cell) <= first + index;
  return cells.length > 0 && cells.every(fits);
}

function classify(cell: string): Content["kind"] {
  // A thousands separator that could not be decoded must not turn a column of numbers into an ignored one.
  const written = readNumber(cell.replace(/(?<=[0-9])\ufffd(?=[0-9]{3})/g, " "));
  const why = written.kind === "wrong" ? written.why : undefined;
  if (why === NO_NUMBER) return MEASURE.test(cell) ? "other" : "text";
  return why === FRACTION ? "fraction" : "integer";
}
