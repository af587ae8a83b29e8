import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { parseExact, printExact } from "../../src/client/index.ts";
import { anyText } from "../support/any-text.ts";

describe("the client's JSON parser and printer for 64-bit integers", () => {
  it("keeps every digit of a 64-bit integer in both directions", () => {
    const text = '{"value":9223372036854775807,"low":-9223372036854775808}';
    const parsed = parseExact(text);
    expect(parsed).toEqual({ value: 9223372036854775807n, low: -9223372036854775808n });
    expect(printExact(parsed)).toBe(text);
  });

  it("parses integers up to 2^53 - 1 as numbers, and larger integers as bigints", () => {
    expect(parseExact("[9007199254740991,9007199254740992,9007199254740993]")).toEqual([
      9007199254740991,
      9007199254740992n,
      9007199254740993n,
    ]);
  });

  it("does not convert strings of digits or floating-point numbers to bigints", () => {
    expect(parseExact('["9007199254740993",1.5,1e300,-0.25]')).toEqual([
      "9007199254740993",
      1.5,
      1e300,
      -0.25,
    ]);
  });

  it("parses random JSON as JSON.parse does, except for integers beyond 2^53", async () => {
    const long = [
      "1234567890123456",
      "9007199254740993",
      "-9223372036854775808",
      "1e300",
      "0.1234567890123456789",
    ];
    const spaced = fc.constantFrom("", " ", "\n ");
    const { tie } = fc.letrec<{ tie: string }>((again) => ({
      tie: fc.oneof(
        { maxDepth: 4 },
        fc.constantFrom("null", "true", "0", ...long),
        // Texts that look like parts of JSON.
        fc
          .array(fc.constantFrom(...long, ",", ":", "[", "]", "}", '"', "\\", " ", "\u0001"), {
            maxLength: 5,
          })
          .map((parts) => JSON.stringify(parts.join(""))),
        fc
          .tuple(fc.array(again("tie"), { maxLength: 4 }), spaced)
          .map(([all, gap]) => `[${all.join(`${gap},${gap}`)}]`),
        fc
          .tuple(fc.array(again("tie"), { maxLength: 4 }), spaced, fc.constantFrom("a", "__proto__", ...long))
          .map(
            ([all, gap, name]) =>
              `{${all.map((one, at) => `"${name}${at || ""}"${gap}:${gap}${one}`).join()}}`,
          ),
      ),
    }));
    const parse = JSON.parse as (
      text: string,
      revive: (name: string, value: unknown, context: { source: string }) => unknown,
    ) => unknown;
    const wanted = (text: string): unknown =>
      parse(text, (_name, value, { source }) =>
        /^-?[0-9]+$/.test(source) && !Number.isSafeInteger(value) ? BigInt(source) : value,
      );
    await fc.assert(
      fc.property(tie, (text) => {
        expect(parseExact(text)).toStrictEqual(wanted(text));
      }),
      { numRuns: 500 },
    );
  });

  it.each([
    ["with leading zeros", "[0000000000000001]"],
    ["with a minus sign and a leading zero", "[-01234567890123456]"],
    ["inside an unterminated string", '"a,1234567890123456'],
    ["that is followed by another number without a comma", "[1234567890123456 1]"],
  ])("throws a SyntaxError for a long integer %s", (_, text) => {
    expect(() => parseExact(text)).toThrow(SyntaxError);
  });

  it("prints random values without bigints as JSON.stringify does", async () => {
    const { tie } = fc.letrec((again) => ({
      tie: fc.oneof(
        { maxDepth: 4 },
        fc.constantFrom(null, true, false),
        fc.integer(),
        anyText(),
        fc.array(again("tie"), { maxLength: 4 }),
        fc.dictionary(fc.string(), again("tie"), { maxKeys: 4 }),
      ),
    }));
    await fc.assert(
      fc.property(tie, (value) => {
        expect(printExact(value)).toBe(JSON.stringify(value));
        expect(printExact(value, 2)).toBe(JSON.stringify(value, undefined, 2));
      }),
    );
  });

  it("round-trips any 64-bit bigint", async () => {
    await fc.assert(
      fc.property(fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n), (value) => {
        expect(BigInt(parseExact(printExact(value)) as bigint)).toBe(value);
      }),
    );
  });

  it("leaves out fields that are undefined", () => {
    expect(printExact({ by: 1n, min: undefined })).toBe('{"by":1}');
  });

  it("prints functions, dates and infinite numbers as JSON.stringify does", () => {
    const value = { settle() {}, at: new Date(0), retryAfterMs: Infinity, list: [undefined, () => 1] };
    expect(printExact(value)).toBe(JSON.stringify(value));
  });

  it("prints undefined, the result for a missing counter, as null", () => {
    expect(printExact(undefined)).toBe("null");
  });
});
