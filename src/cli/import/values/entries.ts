/** Converts the text of a row to the key, the value and the expiry of a counter. */

import { INT64_MAX, INT64_MIN } from "../../../base/index.ts";
import { idProblem, keyProblem } from "../../../state-machine/index.ts";
import type { DataRow } from "../file/layout.ts";
import { type DecimalMark, FRACTION, ROUNDED, readNumber, type Scaling, valueIn } from "../numbers/parse.ts";
import type { Amount } from "../numbers/rounding.ts";
import { quote } from "../report/findings.ts";
import { type ExpiryOptions, parseExpiry } from "./expiries.ts";

export interface Entry extends Amount {
  readonly line: number;
  /** The key, including the prefix from `--key-prefix`. */
  readonly key: string;
  /** A duration, or a timestamp in Unix ms. */
  readonly expires: string | number | undefined;
  /** Whether the expiry is a local time that the zone skips or repeats. */
  readonly isClockChange?: boolean | undefined;
}

export interface EntryOptions extends ExpiryOptions, Scaling {
  readonly keyPrefix?: string | undefined;
  /** Undefined if neither the user nor the file has shown which decimal mark the values use. */
  readonly mark?: DecimalMark | undefined;
}

/** Why a row cannot be imported. `why` completes a sentence that starts with the line number. */
export interface Invalid {
  readonly why: string;
  /** Starts with an option if the row is ambiguous rather than bad. */
  readonly advice: string;
}

export const FIX = "fix or remove the line";
/** `suggestScale` replaces this advice once it has read the whole file. */
export const OR_SCALE = ", or use --scale";
export const WHICH_MARK = "--decimal-mark comma or --decimal-mark point";
const NUMBER_ADVICE: Readonly<Record<string, string>> = {
  [FRACTION]: FIX + OR_SCALE,
  [ROUNDED]: "save the file again with all digits, in a number format without an exponent",
};

/** Matches a key that a spreadsheet has taken for a number and shortened, or that has lost characters in decoding. */
export const DAMAGED_KEY = /^[0-9][.,][0-9]+E\+[0-9]{2}$|\ufffd/;

/** Checks a subject, an ID or a label. A damaged name is refused, because recorded usage cannot be overwritten. */
export function nameProblem(noun: string, name: string | undefined): Invalid | undefined {
  if (name === undefined) return undefined;
  if (name === "") return { why: `the ${noun} is missing`, advice: FIX };
  const problem = DAMAGED_KEY.test(name) ? "has lost characters when it was saved" : idProblem(name);
  return problem === undefined ? undefined : { why: `the ${noun} ${quote(name)} ${problem}`, advice: FIX };
}

export function parseEntry(row: DataRow, options: EntryOptions): Entry | Invalid {
  const { line } = row;
  if (row.key === undefined) return { why: "the key is missing", advice: FIX };
  const key = (options.keyPrefix ?? "") + row.key;
  const problem = keyProblem(key);
  if (problem !== undefined) return { why: `the key ${quote(key)} ${problem}`, advice: FIX };
  if (row.value === undefined) return { why: `${quote(row.key)} has no value`, advice: FIX };
  const amount = parseValue(row.value, options.mark, options);
  if ("why" in amount) return amount;
  const { value, rounding } = amount;
  if (row.expires === undefined) return { line, key, value, rounding, expires: undefined };
  const expiry = parseExpiry(row.expires.text, row.expires.column, options);
  if (expiry.kind === "invalid")
    return { why: `the expiry ${quote(row.expires.text)} ${expiry.why}`, advice: expiry.advice };
  if (expiry.kind === "timestamp")
    return { line, key, value, rounding, expires: expiry.at, isClockChange: expiry.isClockChange };
  return { line, key, value, rounding, expires: expiry.kind === "never" ? undefined : expiry.text };
}

export function parseValue(text: string, mark: DecimalMark | undefined, scaling?: Scaling): Amount | Invalid {
  const written = readNumber(text, scaling);
  const value = valueIn(written, { mark });
  if (typeof value === "object") return checkRange(value, text);
  if (/^[-\u2013\u2014]$/.test(text))
    return { why: `${quote(text)} could mean 0 or an unknown value`, advice: "write 0, or remove the line" };
  if (value !== undefined) return { why: `${quote(text)} ${value}`, advice: NUMBER_ADVICE[value] ?? FIX };
  const { point, comma } = written.kind === "ambiguous" ? written : { point: undefined, comma: undefined };
  return {
    why: `${quote(text)} is ${comma?.value ?? "a fraction"} with a decimal comma, but ${point?.value ?? "a fraction"} with a decimal point`,
    advice: WHICH_MARK,
  };
}

export function checkRange(amount: Amount, text?: string): Amount | Invalid {
  if (amount.value >= INT64_MIN && amount.value <= INT64_MAX) return amount;
  return {
    why: `${quote(text ?? String(amount.value))} does not fit into a signed 64-bit integer`,
    advice: FIX,
  };
}

export function hasExpired({ expires }: Entry, now: number): boolean {
  return typeof expires === "number" && expires <= now;
}

export function formatExpiry({ expires }: Entry): string | undefined {
  return typeof expires === "number" ? new Date(expires).toISOString() : expires;
}
