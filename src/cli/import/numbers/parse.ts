/**
 * Parses whole numbers as people and spreadsheets write them. `1.234` means 1234 in German and a fraction in English,
 * so the decimal mark (point or comma) must be detected. One unambiguous number determines the mark for its whole
 * column.
 */

import { type Amount, FINE_UNIT } from "./rounding.ts";

export type DecimalMark = "." | ",";

export interface Scaling {
  /** Multiplies a number, so that a fraction can become whole, and rounds floating-point noise. */
  readonly scale?: number | undefined;
  /** Rounds any remaining fraction to the nearest whole number, and a half away from zero. */
  readonly round?: boolean | undefined;
}

export type Written =
  | { readonly kind: "whole"; readonly amount: Amount; readonly proves?: DecimalMark }
  | { readonly kind: "ambiguous"; readonly point: Amount | undefined; readonly comma: Amount | undefined }
  | { readonly kind: "wrong"; readonly why: string };

const PLAIN = /^[0-9]+$/;
/**
 * Matches digits that are grouped by spaces (including non-breaking ones), apostrophes or underscores. These characters
 * can only be thousands separators.
 */
const SPACED = /^[1-9][0-9]{0,2}(?:([ \u00a0\u202f\u2009'\u2019_])[0-9]{3})(?:\1[0-9]{3})*(?=[.,]|$)/;
const SCIENTIFIC = /^([0-9]+)(?:[.,]([0-9]+))?e([+-]?[0-9]{1,3})$/i;
/** Accountants write a negative number in parentheses. */
const PARENTHESES = /^\(\s*([0-9][^()]*)\)$/;
/** Longer texts are rejected without being parsed. */
const NUMBER_CHARACTERS_MAX = 128;

/** Whether the text is a number of any kind, even one that cannot be imported. */
export function isNumeric(text: string): boolean {
  const written = readNumber(text);
  return written.kind !== "wrong" || written.why !== NO_NUMBER;
}

/** Whichever of point and comma comes last in a number. */
export function lastMark(text: string): DecimalMark {
  return text.lastIndexOf(",") > text.lastIndexOf(".") ? "," : ".";
}

export function readNumber(text: string, scaling: Scaling = {}): Written {
  if (text.length > NUMBER_CHARACTERS_MAX) return { kind: "wrong", why: NO_NUMBER };
  const trimmed = text.trim().replace(PARENTHESES, "-$1").trimEnd();
  const sign = /^[-\u2212]/.test(trimmed) ? -1n : 1n;
  const digits = trimmed.replace(/^[-+\u2212]/, "");
  const factor = sign * BigInt(scaling.scale ?? 1);
  if (PLAIN.test(digits)) return { kind: "whole", amount: { value: factor * BigInt(digits) } };
  const scientific = SCIENTIFIC.exec(digits);
  if (scientific !== null) return readScientific(sign, scientific, scaling);
  const spaced = SPACED.exec(digits)?.[0];
  const rest = spaced === undefined ? digits : spaced.replace(/[^0-9]/g, "") + digits.slice(spaced.length);
  if (PLAIN.test(rest)) return { kind: "whole", amount: { value: factor * BigInt(rest) } };
  const point = signed(sign, wholeWith(".", rest, scaling));
  const comma = signed(sign, wholeWith(",", rest, scaling));
  if (typeof point === "string" && typeof comma === "string")
    return { kind: "wrong", why: point === comma ? point : FRACTION };
  if (typeof point !== "string" && comma === NO_NUMBER) return { kind: "whole", amount: point, proves: "." };
  if (typeof comma !== "string" && point === NO_NUMBER) return { kind: "whole", amount: comma, proves: "," };
  return {
    kind: "ambiguous",
    point: typeof point === "string" ? undefined : point,
    comma: typeof comma === "string" ? undefined : comma,
  };
}

/** A floating-point number is exact up to this many digits. */
const FLOAT_DIGITS_MAX = 15;
/** The longest number that may leave out trailing zeros. Spreadsheets shorten longer numbers by themselves. */
const ROUND_DIGITS_MAX = 10;

/**
 * Accepts scientific notation if it has every digit (`1.234E+3`), or is a round number with at most two significant
 * digits (`1.0E+3`). A number such as `4.00638E+12` was shortened for display, and its last digits are lost.
 */
function readScientific(
  sign: bigint,
  [, whole = "", fraction = "", exponent]: RegExpExecArray,
  scaling: Scaling,
): Written {
  const mantissa = BigInt(whole + fraction);
  const missing = Number(exponent) - fraction.length;
  const amount = signed(
    sign,
    toWhole(mantissa * 10n ** BigInt(Math.max(0, missing)), Math.max(0, -missing), scaling),
  );
  if (typeof amount === "string") return { kind: "wrong", why: amount };
  const digits = String((sign * amount.value) / BigInt(scaling.scale ?? 1));
  const isExact =
    missing <= 0
      ? digits.length <= FLOAT_DIGITS_MAX
      : digits.length <= ROUND_DIGITS_MAX && /^0*$/.test(digits.slice(2));
  return isExact ? { kind: "whole", amount } : { kind: "wrong", why: ROUNDED };
}

function signed(sign: bigint, amount: Amount | string): Amount | string {
  if (sign > 0n || typeof amount === "string") return amount;
  const { value, rounding } = amount;
  return { value: -value, rounding: rounding && { ...rounding, difference: -rounding.difference } };
}

export const ROUNDED = "was rounded by a spreadsheet or another program, and has lost digits";
export const NO_NUMBER = "is not a number";
export const FRACTION = "is not a whole number";

/** Matches a number with `mark` as the decimal mark, and the other of point and comma as the thousands separator. */
function createPattern(mark: DecimalMark): RegExp {
  const other = mark === "." ? "," : "\\.";
  // The Indian system groups digits in pairs above the thousands, as in 1,23,456.
  const indian = mark === "." ? "|[1-9][0-9]?(?:,[0-9]{2})+,[0-9]{3}" : "";
  // A spreadsheet's format with optional digits, such as `#.##`, writes `19.` and `.5`.
  return new RegExp(`^([0-9]*|[1-9][0-9]{0,2}(?:${other}[0-9]{3})+${indian})(?:\\${mark}([0-9]*))?$`);
}

const PATTERNS = { ".": createPattern("."), ",": createPattern(",") };

/** Parses `text` with `mark` as the decimal mark. If the result is not a whole number, returns the reason as a string. */
function wholeWith(mark: DecimalMark, text: string, scaling: Scaling): Amount | string {
  const [, whole = "", fraction = ""] = PATTERNS[mark].exec(text) ?? [];
  if (whole + fraction === "") return NO_NUMBER;
  return toWhole(BigInt(whole.replace(/[^0-9]/g, "") + fraction), fraction.length, scaling);
}

const NOISE_DIVISOR = 10n ** BigInt(FLOAT_DIGITS_MAX);

/** Returns `digits / 10 ** decimals * scale`, or {@link FRACTION}. Noise is a relative error of at most 1e-15. */
function toWhole(digits: bigint, decimals: number, { scale, round }: Scaling): Amount | string {
  const scaled = digits * BigInt(scale ?? 1);
  const power = 10n ** BigInt(decimals);
  const value = (scaled + power / 2n) / power;
  const excess = value * power - scaled;
  if (excess === 0n) return { value };
  const isNoise = scale !== undefined && (excess < 0n ? -excess : excess) <= scaled / NOISE_DIVISOR;
  if (round === true) return { value, rounding: { difference: (excess * FINE_UNIT) / power, isNoise } };
  return isNoise ? { value } : FRACTION;
}

export interface Style {
  /** The decimal mark, if the user has specified it or an unambiguous number in the column has determined it. */
  readonly mark: DecimalMark | undefined;
}

/**
 * Returns the value of a parsed number under the column's decimal mark. Returns the reason as a string if the number is
 * invalid, or undefined if the value depends on a decimal mark that is not known.
 */
export function valueIn(written: Written, { mark }: Style): Amount | string | undefined {
  if (written.kind === "wrong") return written.why;
  if (written.kind === "whole") {
    const isAgainst = written.proves !== undefined && mark !== undefined && written.proves !== mark;
    return isAgainst
      ? `uses a different decimal mark than the rest of the column ("${mark}")`
      : written.amount;
  }
  if (mark === undefined) return undefined;
  return (mark === "." ? written.point : written.comma) ?? FRACTION;
}
