/**
 * The arithmetic of INCRBYFLOAT. A decimal is a bigint in units of 10^-17, so sums are exact and equal on every node.
 * Redis prints 17 places too, and adds in a binary format that depends on its machine.
 */

const PLACES = 17;
/** Enough for every double. */
const WHOLE_DIGITS_MAX = 309;
const NUMBER = /^([+-]?)(?=\.?[0-9])([0-9]*)(?:\.([0-9]*))?(?:[eE]([+-]?[0-9]+))?$/;

/** Rounds half away from zero. Returns undefined if the text is not a number, or has too many digits before the point. */
export function parseDecimal(text: string): bigint | undefined {
  const [, sign, whole = "", fraction = "", exponent = "0"] = NUMBER.exec(text) ?? [];
  if (sign === undefined) return undefined;
  const digits = (whole + fraction).replace(/^0+/, "");
  const wholeDigits = digits.length - fraction.length + Number(exponent);
  if (digits === "" || wholeDigits < -PLACES) return 0n;
  if (wholeDigits > WHOLE_DIGITS_MAX) return undefined;
  // One more place decides the rounding.
  const length = wholeDigits + PLACES + 1;
  const units = (BigInt(digits.slice(0, length).padEnd(length, "0")) + 5n) / 10n;
  return sign === "-" ? -units : units;
}

/** Prints no exponent and no trailing zeros. Returns undefined for a number that `parseDecimal` would refuse. */
export function formatDecimal(units: bigint): string | undefined {
  const digits = `${units < 0n ? -units : units}`.padStart(PLACES + 1, "0");
  const whole = digits.slice(0, -PLACES);
  const fraction = digits.slice(-PLACES).replace(/0+$/, "");
  if (whole.length > WHOLE_DIGITS_MAX) return undefined;
  return `${units < 0n ? "-" : ""}${whole}${fraction === "" ? "" : "."}${fraction}`;
}
