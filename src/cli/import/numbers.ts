/**
 * Parses whole numbers as people and spreadsheets write them. `1.234` means 1234 in German and a fraction in English,
 * so the decimal mark (point or comma) must be detected. One unambiguous number determines the mark for its whole
 * column.
 */

/** What separates the whole part from the fraction. */
export type DecimalMark = "." | ",";

/** A parsed number: unambiguous, dependent on the decimal mark, or invalid. */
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
const ROUNDED = /^[0-9]+(?:[.,][0-9]+)?e[+-]?[0-9]+$/i;

export function readNumber(text: string): Written {
  const trimmed = text.trim();
  const sign = /^[-\u2212]/.test(trimmed) ? -1n : 1n;
  const digits = trimmed.replace(/^[-+\u2212]/, "");
  if (PLAIN.test(digits)) return { kind: "whole", value: sign * BigInt(digits) };
  if (ROUNDED.test(digits)) return { kind: "wrong", why: "was rounded by a spreadsheet" };
  const spaced = SPACED.exec(digits)?.[0];
  const rest = spaced === undefined ? digits : spaced.replace(/[^0-9]/g, "") + digits.slice(spaced.length);
  if (PLAIN.test(rest)) return { kind: "whole", value: sign * BigInt(rest) };
  const [point, comma] = [wholeWith(".", rest), wholeWith(",", rest)];
  if (typeof point === "string" && typeof comma === "string")
    return { kind: "wrong", why: point === comma ? point : "is no whole number" };
  const value = { point: signed(sign, point), comma: signed(sign, comma) };
  if (typeof point === "bigint" && typeof comma === "string" && comma === NO_NUMBER)
    return { kind: "whole", value: sign * point, proves: "." };
  if (typeof comma === "bigint" && typeof point === "string" && point === NO_NUMBER)
    return { kind: "whole", value: sign * comma, proves: "," };
  return { kind: "ambiguous", ...value };
}

function signed(sign: bigint, value: bigint | string): bigint | undefined {
  return typeof value === "bigint" ? sign * value : undefined;
}

const NO_NUMBER = "is no number";
const FRACTION = "is no whole number";

/**
 * Parses `text` with `mark` as the decimal mark and the other of point and comma as the thousands separator. If the
 * result is not a whole number, returns the reason as a string.
 */
function wholeWith(mark: DecimalMark, text: string): bigint | string {
  const other = mark === "." ? "," : "\\.";
  // The Indian system groups digits in pairs above the thousands, as in 1,23,456.
  const indian = mark === "." ? "|[1-9][0-9]?(?:,[0-9]{2})+,[0-9]{3}" : "";
  const form = new RegExp(`^([0-9]+|[1-9][0-9]{0,2}(?:${other}[0-9]{3})+${indian})(?:\\${mark}([0-9]+))?$`);
  const [, whole, fraction = ""] = form.exec(text) ?? [];
  if (whole === undefined) return NO_NUMBER;
  return /^0*$/.test(fraction) ? BigInt(whole.replace(/[^0-9]/g, "")) : FRACTION;
}

/** What is known so far about the number format of a column. */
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
    return isAgainst ? "is written otherwise than the numbers before it" : written.value;
  }
  if (mark === undefined) return undefined;
  return (mark === "." ? written.point : written.comma) ?? FRACTION;
}
