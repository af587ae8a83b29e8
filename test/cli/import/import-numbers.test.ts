import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { FRACTION, NO_NUMBER, ROUNDED, readNumber, valueIn } from "../../../src/cli/import/numbers/parse.ts";
import { cases, ownSeed } from "../../support/cases.ts";

const RUNS = { seed: ownSeed(39_117), numRuns: cases(2_000) };

function read(text: string, mark?: "." | ",", scale?: number): unknown {
  const amount = valueIn(readNumber(text, { scale }), { mark });
  return typeof amount === "object" ? amount.value : amount;
}

describe("a number imported with --scale, which multiplies it into an integer,", () => {
  const scaled = (text: string, scale?: number): unknown => read(text, undefined, scale);

  it.each([
    ["6.6000000000000005 times 100 is rounded to 660", "6.6000000000000005", 100, 660n],
    ["-6,5999999999999996 times 100 is rounded to -660", "-6,5999999999999996", 100, -660n],
    ["6.6000000000000005e-05 times a million is rounded to 66", "6.6000000000000005e-05", 1_000_000, 66n],
    ["3.0000000000000004 times 1 is rounded to 3", "3.0000000000000004", 1, 3n],
    [
      "3.0000000000000004 is refused as a fraction if no scale is given",
      "3.0000000000000004",
      undefined,
      FRACTION,
    ],
    ["1.000000000000001, just within the float tolerance, is rounded to 1", "1.000000000000001", 1, 1n],
    ["1.0000000000000011, just above the float tolerance, is refused", "1.0000000000000011", 1, FRACTION],
    ["0.9999999999999989, too far below 1, is refused", "0.9999999999999989", 1, FRACTION],
    ["5.551115123125783e-17 times 100 is refused, not rounded to 0", "5.551115123125783e-17", 100, FRACTION],
    ["6.605 has no value yet, because its dot may separate thousands", "6.605", 100, undefined],
    ["0.605 times 100 is refused as a fraction", "0.605", 100, FRACTION],
    ["9223372036854775807.0 times 1 keeps every digit", "9223372036854775807.0", 1, 2n ** 63n - 1n],
  ])("is parsed so that %s", (_, text, scale, wanted) => {
    expect(scaled(text, scale)).toBe(wanted);
  });

  it("loses its rounding error, and gives the exact scaled sum, if it is the floating-point sum of two amounts", async () => {
    const units = fc.integer({ min: 0, max: 10 ** 12 });
    await fc.assert(
      fc.property(units, units, fc.constantFrom(8, 100, 1_000, 10 ** 9), (a, b, scale) => {
        const sum = a / scale + b / scale;
        for (const text of [String(sum), sum.toExponential(16)])
          expect(read(text, ".", scale)).toBe(BigInt(a + b));
      }),
      RUNS,
    );
  });

  it("is rounded to an integer only if its relative error is at most 1e-15", async () => {
    const error = fc.bigInt({ min: -20n, max: 20n }).filter((tenths) => tenths !== -10n);
    await fc.assert(
      fc.property(fc.bigInt({ min: 1n, max: 10n ** 14n }), error, (cents, tenths) => {
        const digits = String(cents * (10n ** 16n + tenths)).padStart(19, "0");
        const text = `${digits.slice(0, -18)}.${digits.slice(-18)}`;
        expect(scaled(text, 100)).toBe(tenths >= -10n && tenths <= 10n ? cents : FRACTION);
      }),
      RUNS,
    );
  });
});

describe("an imported integer", () => {
  it.each([
    ["42", 42n],
    [" -7 ", -7n],
    ["+5", 5n],
    ["\u22123", -3n],
    ["007", 7n],
    ["9223372036854775807", 9_223_372_036_854_775_807n],
    ["12.00", 12n],
    ["12,0", 12n],
    ["19.", 19n],
    ["-1.234,", -1_234n],
    ["1.234.567", 1_234_567n],
    ["1,234,567", 1_234_567n],
    ["1.234,00", 1_234n],
    ["1,234.00", 1_234n],
    ["1 234 567", 1_234_567n],
    ["1\u202f234", 1_234n],
    ["1'234", 1_234n],
    ["-1 234,00", -1_234n],
    ["(40)", -40n],
    ["(1,234.00)", -1_234n],
    ["1.0E+3", 1_000n],
    ["-2,5e4", -25_000n],
    ["1.2345678E7", 12_345_678n],
  ])("written as %j parses to %s without --decimal-mark", (text, value) => {
    expect(read(text)).toBe(value);
  });

  it.each([
    ["1.234", FRACTION, 1_234n],
    ["1,234", 1_234n, FRACTION],
    ["1.000", 1n, 1_000n],
  ])(
    "%j has no value while the decimal mark is unknown, and is read differently for a decimal point and a decimal comma",
    (text, withPoint, withComma) => {
      expect(read(text)).toBeUndefined();
      expect([read(text, "."), read(text, ",")]).toEqual([withPoint, withComma]);
    },
  );

  it.each([
    ["12.5", FRACTION],
    ["0.123", FRACTION],
    [".5", FRACTION],
    [".", NO_NUMBER],
    ["25.03.", NO_NUMBER],
    ["1.23E+15", ROUNDED],
    ["4.00638E+12", ROUNDED],
    ["1.23457E+06", ROUNDED],
    ["1E+11", ROUNDED],
    ["1.2345E+3", FRACTION],
    ["(-40)", NO_NUMBER],
    ["many", NO_NUMBER],
    ["1.23.4", NO_NUMBER],
    ["12 34", NO_NUMBER],
    ["--1", NO_NUMBER],
    ["0x10", NO_NUMBER],
  ])("%j is refused because it %s", (text, why) => {
    expect(read(text)).toBe(why);
  });

  it("parses to its original value with any thousands separator and decimal mark", async () => {
    const value = fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n });
    const mark = fc.constantFrom(
      [".", ","] as const,
      [",", "."] as const,
      [" ", "."] as const,
      ["'", ","] as const,
    );
    await fc.assert(
      fc.property(value, mark, fc.boolean(), (number, [thousands, decimal], isWhole) => {
        const grouped = String(number).replace(/\B(?=([0-9]{3})+$)/g, thousands);
        const text = isWhole ? grouped : `${grouped}${decimal}00`;
        expect(read(text, decimal)).toBe(number);
        if (number < 0n) expect(read(`(${text.slice(1)})`, decimal)).toBe(number);
        // Without the decimal mark, the number may be undecided but never wrong.
        expect([number, undefined]).toContain(read(text));
      }),
      RUNS,
    );
  });

  it("in scientific notation parses exactly with all its digits, and is refused if digits were rounded off", async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1_000, max: 10 ** 15 - 1 }), fc.nat(), (number, cut) => {
        const decimals = String(number).length - 1;
        expect(read(number.toExponential(decimals))).toBe(BigInt(number));
        if (decimals >= 10) expect(read(number.toExponential(cut % decimals))).toBe(ROUNDED);
      }),
      RUNS,
    );
  });

  it("from random text of digits, signs and separators is either refused or has exactly the digits and the sign of that text", async () => {
    const text = fc.string({ unit: fc.constantFrom(..."0019.,' -+()"), maxLength: 10 });
    await fc.assert(
      fc.property(text, fc.constantFrom(".", ","), (given, mark) => {
        const value = read(given, mark);
        if (typeof value !== "bigint") return;
        const [whole = "", fraction = ""] = given.split(mark);
        expect(fraction).not.toMatch(/[1-9]/);
        expect(value).toBe(BigInt(whole.replace(/[^0-9]/g, "")) * (/[-(]/.test(given) ? -1n : 1n));
      }),
      RUNS,
    );
  });
});
