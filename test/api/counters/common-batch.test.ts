import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { parseBatch, parseCommonBatch } from "../../../src/api/routes/counters/batch.ts";
import { type Batch, changesOf } from "../../../src/state-machine/index.ts";
import { cases, least } from "../../support/cases.ts";

/** The result of the general parser. */
function generally(text: string): Batch {
  const other = escaped(text);
  expect(parseCommonBatch(other)).toBeUndefined();
  return parseBatch(other);
}

/** The same text with a letter of its first name escaped, which means the same in JSON, but which the fast parser declines. */
function escaped(text: string): string {
  return text.replace('"operations"', '"\\u006fperations"');
}

const space = fc.constantFrom("", " ", "\n", "\t  ", "\r\n");
const key = fc.oneof(
  { weight: 12, arbitrary: fc.constantFrom('"a"', '"b"', '"page:1"', '"with space~"') },
  fc.constantFrom(
    '"a"',
    '"."',
    '".."',
    '"page:1"',
    '"é"',
    '"a\\n"',
    '"a\\u0062"',
    '""',
    `"${"k".repeat(513)}"`,
  ),
  fc.string({ minLength: 1, maxLength: 12 }).map((text) => JSON.stringify(text)),
);
const by = fc.oneof(
  { weight: 12, arbitrary: fc.integer().map(String) },
  fc.constantFrom("1", "0", "-0", "01", "1.0", "1e2", "-1", "999999999999999", "9223372036854775807", "null"),
);
const operation = fc
  .tuple(key, fc.option(by), space, fc.integer({ min: 0, max: 9 }))
  .map(([name, amount, gap, order]) => {
    const fields = [`"key"${gap}:${name}`, ...(amount === null ? [] : [`"by":${gap}${amount}`])];
    return `{${gap}${(order === 0 ? fields.reverse() : fields).join(`${gap},`)}${gap}}`;
  });
const text = fc
  .tuple(
    fc.array(operation, { maxLength: 5 }),
    space,
    fc.constantFrom("", "", "", "", ",", "]", "}", " x", ',"more":1'),
  )
  .map(
    ([operations, gap, tail]) => `{${gap}"operations"${gap}:[${operations.join(`${gap},`)}]${gap}${tail}}`,
  );

describe("the fast parser for simple batches", () => {
  it("agrees with the general parser on every random body that it accepts", async () => {
    let common = 0;
    await fc.assert(
      fc.property(text, (body) => {
        const batch = parseCommonBatch(body);
        if (batch === undefined) return;
        common += 1;
        expect(changesOf(batch)).toStrictEqual(changesOf(generally(body)));
      }),
      { numRuns: cases(3_000) },
    );
    expect(common).toBeGreaterThan(least(100));
  });

  it("agrees with the general parser on repeated operations, varied spacing and braces in keys", async () => {
    const pieces = fc.constantFrom(
      '{"key":"a"}',
      '{"key":"a" }',
      '{"key":"a","by":1}',
      '{"key":"a","by":2}',
      '{"key":"a}"}',
      '{"key":"a},b"}',
      '{"key":"},{"}',
      '{"key":"a"} ',
      ' {"key":"a"}',
      '{"key":"ab"}',
    );
    const repeated = fc.array(pieces, { minLength: 1, maxLength: 60 });
    await fc.assert(
      fc.property(repeated, (operations) => {
        const body = `{"operations":[${operations.join(",")}]}`;
        const batch = parseCommonBatch(body);
        expect(batch).toBeDefined();
        if (batch !== undefined) expect(changesOf(batch)).toStrictEqual(changesOf(generally(body)));
      }),
      { numRuns: cases(500) },
    );
  });

  it.each([
    [
      "two operations, one without an amount",
      '{"operations":[{"key":"a","by":5},{"key":"b"}]}',
      ["a", 5n, "b", 1n],
    ],
    [
      "extra whitespace and punctuation in a key",
      ' { "operations" : [ { "key" : "a b:c~!" , "by" : -12 } ] } \n',
      ["a b:c~!", -12n],
    ],
    ["the amount -0", '{"operations":[{"key":"a","by":-0}]}', ["a", 0n]],
  ] as const)("parses the keys and amounts of a body with %s", (_, body, expected) => {
    const batch = parseCommonBatch(body);
    const changes = batch === undefined ? [] : changesOf(batch);
    expect(changes.flatMap((change) => (change.kind === "add" ? [change.key, change.by] : []))).toEqual(
      expected,
    );
  });

  it.each([
    ["no operation", '{"operations":[]}'],
    ['the reserved key ".."', '{"operations":[{"key":".."}]}'],
    ["a JSON escape in a key", '{"operations":[{"key":"\\u0061"}]}'],
    ["a key beyond ASCII", '{"operations":[{"key":"é"}]}'],
    ["a control character in a key", '{"operations":[{"key":"a\u007f"}]}'],
    ["a number of sixteen digits", '{"operations":[{"key":"a","by":1234567890123456}]}'],
    ["a fraction", '{"operations":[{"key":"a","by":1.0}]}'],
    ["a field other than key and by", '{"operations":[{"key":"a","once":"m"}]}'],
    ["a field given twice", '{"operations":[{"key":"a","key":"b"}]}'],
    ["operations given twice", '{"operations":[{"key":"a"}],"operations":[{"key":"b"}]}'],
    ["a trailing comma", '{"operations":[{"key":"a"},]}'],
    ["trailing text", '{"operations":[{"key":"a"}]}x'],
    [
      "more than 1,000 operations",
      `{"operations":[${Array.from({ length: 1_001 }, () => '{"key":"a"}').join(",")}]}`,
    ],
  ])("declines a body with %s, so that the general parser takes it", (_name, body) => {
    expect(parseCommonBatch(body)).toBeUndefined();
  });

  it("parses a batch of 1,000 equal operations, and stores the operation once", () => {
    const operations = Array.from({ length: 1_000 }, () => '{"key":"a"}').join(",");
    const batch = parseCommonBatch(`{"operations":[${operations}]}`);
    expect(batch).toMatchObject({ changes: { length: 1 }, order: { length: 1_000 } });
  });
});
