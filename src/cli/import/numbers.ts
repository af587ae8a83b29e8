/**
 * Parses whole numbers as people and spreadsheets write them. `1.234` means 1234 in German and a fraction in English,
 * so the decimal mark (point or comma) must be detected. One unambiguous number determines the mark for its whole
 * column.
 */

export type DecimalMark = "." | ",";

export type Written =
  | { readonly kind: "whole"; readonly value: bigint; readonly proves?: DecimalMark }
  | { readonly kind: "ambiguous"; readonly point: bigint | undefined; readonly comma: bigint | undefined }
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

/** @param scale - multiplies the number, so that a fraction can become whole, and rounds floating-point noise. */
export function readNumber(text: string, scale?: number): Written {
  if (text.length > NUMBER_CHARACTERS_MAX) return { kind: "wrong", why: NO_NUMBER };
  const trimmed = text.trim().replace(PARENTHESES, "-$1").trimEnd();
  const sign = /^[-\u2212]/.test(trimmed) ? -1n : 1n;
  const digits = trimmed.replace(/^[-+\u2212]/, "");
  if (PLAIN.test(digits)) return { kind: "whole", value: sign * BigInt(scale ?? 1) * BigInt(digits) };
  const scientific = SCIENTIFIC.exec(digits);
  if (scientific !== null) return readScientific(sign, scientific, scale);
  const spaced = SPACED.exec(digits)?.[0];
  const rest = spaced === undefined ? digits : spaced.replace(/[^0-9]/g, "") + digits.slice(spaced.length);
  if (PLAIN.test(rest)) return { kind: "whole", value: sign * BigInt(scale ?? 1) * BigInt(rest) };
  const point = wholeWith(".", rest, scale);
  const comma = wholeWith(",", rest, scale);
  if (typeof point === "string" && typeof comma === "string")
    return { kind: "wrong", why: point === comma ? point : FRACTION };
  const value = { point: signed(sign, point), comma: signed(sign, comma) };
  if (typeof point === "bigint" && typeof comma === "string" && comma === NO_NUMBER)
    return { kind: "whole", value: sign * point, proves: "." };
  if (typeof comma === "bigint" && typeof point === "string" && point === NO_NUMBER)
    return { kind: "whole", value: sign * comma, proves: "," };
  return { kind: "ambiguous", ...value };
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
  scale: number | undefined,
): Written {
  const mantissa = BigInt(whole + fraction);
  const missing = Number(exponent) - fraction.length;
  const value = toWhole(mantissa * 10n ** BigInt(Math.max(0, missing)), Math.max(0, -missing), scale);
  if (typeof value === "string") return { kind: "wrong", why: value };
  const digits = String(value / BigInt(scale ?? 1));
  const isExact =
    missing <= 0
      ? digits.length <= FLOAT_DIGITS_MAX
      : digits.length <= ROUND_DIGITS_MAX && /^0*$/.test(digits.slice(2));
  return isExact ? { kind: "whole", value: sign * value } : { kind: "wrong", why: ROUNDED };
}

function signed(sign: bigint, value: bigint | string): bigint | undefined {
  return typeof value === "bigint" ? sign * value : undefined;
}

export const ROUNDED = "was rounded by a spreadsheet or another program, and has lost digits";
export const NO_NUMBER = "is not a number";
export const FRACTION = "is not a whole number";

/**
 * Parses `text` with `mark` as the decimal mark and the other of point and comma as the thousands separator. If the
 * result is not a whole number, returns the reason as a string.
 */
function wholeWith(mark: DecimalMark, text: string, scale: number | undefined): bigint | string {
  const other = mark === "." ? "," : "\\.";
  // The Indian system groups digits in pairs above the thousands, as in 1,23,456.
  const indian = mark === "." ? "|[1-9][0-9]?(?:,[0-9]{2})+,[0-9]{3}" : "";
  // A spreadsheet's format with optional digits, such as `#.##`, writes `19.` and `.5`.
  const form = new RegExp(`^([0-9]*|[1-9][0-9]{0,2}(?:${other}[0-9]{3})+${indian})(?:\\${mark}([0-9]*))?$`);
  const [, whole = "", fraction = ""] = form.exec(text) ?? [];
  if (whole + fraction === "") return NO_NUMBER;
  return toWhole(BigInt(whole.replace(/[^0-9]/g, "") + fraction), fraction.length, scale);
}

/** Returns `digits / 10 ** decimals * scale`, or {@link FRACTION}. Noise is a relative error of at most 1e-15. */
function toWhole(digits: bigint, decimals: number, scale: number | undefined): bigint | string {
  const scaled = digits * BigInt(scale ?? 1);
  const power = 10n ** BigInt(decimals);
  const nearest = (scaled + power / 2n) / power;
  const noise = scale === undefined ? 0n : scaled / 10n ** BigInt(FLOAT_DIGITS_MAX);
  return nearest * power >= scaled - noise && nearest * power <= scaled + noise ? nearest : FRACTION;
}

export interface Style {
  /** The decimal mark, if the user has specified it or an unambiguous number in the column has determined it. */
  readonly mark: DecimalMark | undefined;
}

/**
 * Returns the value of a parsed number under the column's decimal mark. Returns the reason as a string if the number is
 * invalid, or undefined if the value depends on a decimal mark that is not known.
 */
export function valueIn(written: Written, { mark }: Style): bigint | string | undefined {
  if (written.kind === "wrong") return written.why;
  if (written.kind === "whole") {
    const isAgainst = written.proves !== undefined && mark !== undefined && written.proves !== mark;
    return isAgainst
      ? `uses a different decimal mark than the rest of the column ("${mark}")`
      : written.value;
  }
  if (mark === undefined) return undefined;
  return (mark === "." ? written.point : written.comma) ?? FRACTION;
}
