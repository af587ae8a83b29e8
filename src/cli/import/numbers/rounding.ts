/** The exact arithmetic of `--round`. A *fine* amount is a fixed-point number that keeps the digits which rounding drops. */

import { countOf } from "../../../base/index.ts";

const FINE_DECIMALS = 40;
/** The fine amount of the value 1. */
export const FINE_UNIT = 10n ** BigInt(FINE_DECIMALS);

export interface Rounding {
  /** The rounded value less the exact one, as a fine amount. */
  readonly difference: bigint;
  /** Whether the difference is floating-point noise, which `--scale` also removes without `--round`. */
  readonly isNoise: boolean;
}

/** A number of the file, multiplied by the scale. */
export interface Amount {
  readonly value: bigint;
  /** Set only with `--round`. */
  readonly rounding?: Rounding | undefined;
}

/** Returns the fine amount before rounding. */
export function toExact({ value, rounding }: Amount): bigint {
  return value * FINE_UNIT - (rounding?.difference ?? 0n);
}

export function addAmounts(a: Amount, b: Amount): Amount {
  const value = a.value + b.value;
  if (a.rounding === undefined || b.rounding === undefined)
    return { value, rounding: a.rounding ?? b.rounding };
  const difference = a.rounding.difference + b.rounding.difference;
  return { value, rounding: { difference, isNoise: a.rounding.isNoise && b.rounding.isNoise } };
}

/** Formats a fine amount as a decimal number without trailing zeros. */
export function formatFine(fine: bigint): string {
  const digits = String(fine < 0n ? -fine : fine).padStart(FINE_DECIMALS + 1, "0");
  const fraction = digits.slice(-FINE_DECIMALS).replace(/0+$/, "");
  return `${fine < 0n ? "-" : ""}${digits.slice(0, -FINE_DECIMALS)}${fraction === "" ? "" : `.${fraction}`}`;
}

/** Adds up the differences of a file's rows. */
export class RoundingTotal {
  #rows = 0;
  #difference = 0n;

  add(rounding: Rounding | undefined): void {
    if (rounding === undefined) return;
    this.#rows += 1;
    this.#difference += rounding.difference;
  }

  remove(rounding: Rounding | undefined): void {
    if (rounding === undefined) return;
    this.#rows -= 1;
    this.#difference -= rounding.difference;
  }

  describe(scale = 1): string {
    const signed = (fine: bigint): string => `${fine > 0n ? "+" : ""}${formatFine(fine)}`;
    const unscaled = scale === 1 ? "" : `, or ${signed(this.#difference / BigInt(scale))} in the file's unit`;
    return `Rounding changes ${countOf(this.#rows, "row")}, and the total by ${signed(this.#difference)}${unscaled}.`;
  }

  /** The difference is a string, because a JSON number would lose digits in most parsers. */
  toJSON(): { readonly rows: number; readonly difference: string } {
    return { rows: this.#rows, difference: formatFine(this.#difference) };
  }
}
