/** Imports JSON such as `{"a":{"count":1}}`. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { afterAll, describe, expect, it } from "vitest";
import { INT64_MAX, INT64_MIN } from "../../../src/base/index.ts";
import { type CheckOptions, check } from "../../../src/cli/import/counters/check.ts";
import { COLUMNS_MAX } from "../../../src/cli/import/file/columns.ts";
import type { LayoutOptions } from "../../../src/cli/import/file/layout.ts";
import { detectLayout } from "../../../src/cli/import/file/read.ts";
import { openSource } from "../../../src/cli/import/file/source.ts";
import { ImportError } from "../../../src/cli/import/report/findings.ts";
import { temporaryDirectory } from "../../store/real-log.ts";
import { cases, ownSeed } from "../../support/cases.ts";

const directory = temporaryDirectory();
afterAll(() => directory.remove());

async function read(text: string, options: LayoutOptions & CheckOptions = {}) {
  const file = join(directory.path, "counts.json");
  writeFileSync(file, text);
  const layout = await detectLayout(await openSource(file), options);
  const rows: string[] = [];
  for await (const entries of (await check(layout, options)).entries())
    for (const { key, value, expires } of entries)
      rows.push(`${key}=${value}${expires ? ` ${expires}` : ""}`);
  return { rows, notes: layout.notes, ignored: layout.columns().ignored };
}

describe("the import of a JSON map of objects", () => {
  it("reads each name and 64-bit value in the file's order, with any spacing, and with or without a wrapper", async () => {
    const name = fc.oneof(
      fc.constantFrom("__proto__", "constructor", "key", "id", "name", "value", "count", "7", "007", 'é"},{'),
      fc.stringMatching(/^[a-z0-9/:]{1,8}$/),
    );
    const file = fc.record({
      counters: fc.array(fc.tuple(name, fc.bigInt({ min: INT64_MIN, max: INT64_MAX })), { minLength: 1 }),
      field: fc.constantFrom("count", "value", "views", "__proto__"),
      other: fc.constantFrom("", '"id":7,', '"key":"x",', '"updated":"2026-01-02",', '"tags":[{}],'),
      space: fc.constantFrom("", " ", "\n", "\r\n\t"),
      wrapper: fc.constantFrom("", '"packages"', '"total":3,"counter"', '"at":"noon","packages"'),
    });
    await fc.assert(
      fc.property(file, async ({ counters, field, other, space, wrapper }) => {
        fc.pre(counters.length > 1 || wrapper !== "" || field === "count" || field === "value");
        const members = counters.map(
          ([key, value]) => `${JSON.stringify(key)}:${space}{${other}"${field}":${value}${space}}`,
        );
        const map = `{${space}${members.join(`,${space}`)}${space}}`;
        const { rows } = await read(wrapper ? `{${wrapper}:${space}${map}}` : map, {
          add: true,
          totals: "keep",
        });
        expect(rows).toEqual(counters.map(([key, value]) => `${key}=${value}`));
      }),
      { seed: ownSeed(52_361), numRuns: cases(100) },
    );
  });

  it("reports the ignored fields of the objects and of the wrapper", async () => {
    expect(await read('{"total":3,"packages":{"a":{"id":"x","count":1},"b":{"count":2}}}')).toEqual({
      rows: ["a=1", "b=2"],
      ignored: ["id"],
      notes: [expect.stringMatching(/"packages".*"total"/)],
    });
  });

  it.each([
    ["two fields fit", '{"a":{"count":1,"total":2}}', "total"],
    ["two fields fit inside a wrapper", '{"total":3,"pages":{"a":{"count":1,"total":2}}}', "total"],
    ["the only object could be a wrapper", '{"a":{"n":2,"by":{}}}', "n"],
    ["the only object could be a map of numbers", '{"a":{"visits":2}}', "visits"],
    ["no field fits", '{"all":{"a":{"year":2}}}', "year"],
  ])("asks for --value-column if %s, and then reads that field", async (_, text, valueColumn) => {
    await expect(read(text)).rejects.toMatchObject({ advice: expect.stringMatching(/^--value-column/) });
    expect((await read(text, { valueColumn })).rows).toEqual(["a=2"]);
  });

  it.each([
    ["reads an expiry", '{"a":{"n":1,"ttl":"90s"},"b":{"n":2}}', {}, ["a=1 90s", "b=2"]],
    ["accepts the names key and value", '{"key":{"n":1},"value":{"n":2}}', {}, ["key=1", "value=2"]],
    ["ignores deeper objects", '{"a":{"n":1,"by":{}},"b":{"n":2}}', {}, ["a=1", "b=2"]],
    ["obeys --key-column", '{"a":{"id":"x","count":1}}', { keyColumn: "id" }, ["x=1"]],
    ["does not apply inside one counter", '{"name":"x","total":3,"days":{"a":{"n":1}}}', {}, ["x=3"]],
    ["does not apply beside a list", '{"all":[{"key":"x","n":3}],"days":{"a":{"n":1}}}', {}, ["x=3"]],
  ])("%s", async (_, text, options, rows) => {
    expect((await read(text, options)).rows).toEqual(rows);
  });

  it("asks for --duplicates if a name repeats", async () => {
    await expect(read('{"a":{"n":1},"a":{"n":2}}')).rejects.toMatchObject({
      advice: expect.stringContaining("--duplicates"),
    });
  });

  it.each([
    ["numbers in a wrapper", '{"total":3,"packages":{"a":1}}'],
    ["numbers in a wrapper without other fields", '{"views":{"home":10,"stock":5}}'],
    ["sparse counts by day", '{"a":{"2026-01-01":4},"b":{"2026-01-01":1,"2026-01-02":9}}'],
    ["a number among the objects", '{"a":{"n":1},"b":2}'],
    ["a number after very many objects", `{${'"a":{"n":1},'.repeat(COLUMNS_MAX + 2)}"b":2}`],
    ["a null among wrapped objects", '{"total":3,"packages":{"a":{"n":1},"b":null}}'],
    ["a wrapper with two nested fields", '{"packages":{"a":{"n":1}},"tags":[]}'],
    ["two wrappers", '{"data":{"total":3,"packages":{"a":{"n":1}}}}'],
    ["empty objects", '{"a":{},"b":{}}'],
    ["an empty map in a wrapper", '{"total":3,"packages":{}}'],
  ])("refuses %s, even with --skip-bad-rows", async (_, text) => {
    await expect(read(text, { add: true, onBadRow: () => undefined })).rejects.toThrow(ImportError);
  });
});

describe("the import of a column whose name may mean a time", () => {
  const files = (name: string, first: unknown, second: unknown): readonly string[] => {
    const [a, b] = [first, second].map((value) => ({ likedBy: ["x"], [name]: value }));
    const list = [
      { page: "a", ...a },
      { page: "b", ...b },
    ];
    const table = `page,notes,${name}\na,x,${first}\nb,x,${second}\n`;
    return [JSON.stringify({ a, b }), JSON.stringify(list), table];
  };

  it.each([
    ["lastUpdated", 1_717_249_655_000],
    ["created", 1_717_249_655],
    ["modified_us", 1_717_249_655_000_000],
    ["lastseen", 1_717_249_655],
  ])("reads Unix times under %s only with --value-column", async (valueColumn, time) => {
    for (const text of files(valueColumn, time, time)) {
      await expect(read(text)).rejects.toMatchObject({ advice: expect.stringMatching(/^--value-column/) });
      expect((await read(text, { valueColumn })).rows).toEqual([`a=${time}`, `b=${time}`]);
    }
  });

  it.each([
    ["small numbers", "created", 12, 13],
    ["numbers of which only one could be a time", "seen", 1_717_249_655, 12],
    ["numbers between Unix seconds and ms", "updated", 17_172_496_550, 17_172_496_551],
    ["numbers beyond this century", "updated", 9_717_249_655, 9_717_249_656],
    ["Unix times under another name", "bytes", 1_717_249_655, 1_717_249_656],
  ])("counts %s", async (_, name, first, second) => {
    for (const text of files(name, first, second))
      expect((await read(text)).rows).toEqual([`a=${first}`, `b=${second}`]);
  });

  it("reads a map of numbers", async () => {
    expect((await read('{"created":12}')).rows).toEqual(["created=12"]);
  });

  it.each([
    ["two columns", "user,seen\na,1717249655\n", { headerLine: 1 }],
    ["a list with --key-column", '[{"user":"a","seen":1717249655}]', { keyColumn: "user" }],
  ])("reads numbers that could be Unix times if they are the only choice in %s", async (_, text, options) => {
    expect(await read(text, options)).toMatchObject({ rows: ["a=1717249655"], notes: [] });
  });
});

const advising = (option: string) => ({ name: "ImportError", advice: expect.stringContaining(option) });

describe("a rival of the value column", () => {
  /** The same two rows as a map, a list and a table. */
  const files = (fields: Readonly<Record<string, unknown>>): readonly string[] => [
    JSON.stringify({ a: fields, b: fields }),
    JSON.stringify(["a", "b"].map((name) => ({ sku: name, ...fields }))),
    `sku,${Object.keys(fields)}\na,${Object.values(fields)}\nb,${Object.values(fields)}\n`,
  ];
  const readRows: typeof read = (text, options) =>
    read(text, text.startsWith("sku") ? { ...options, headerLine: 1 } : options);
  const BIG = 1_717_249_655;

  it.each([
    ["bytes_seen", { bytes_seen: BIG, port: 443 }, "port"],
    ["rowsUpdated", { rowsUpdated: BIG, amount: 443 }, "amount"],
    ["seen", { seen: BIG, port: 443 }, "port"],
    ["tokens_this_month", { tokens_this_month: 9, tokens: 443 }, "tokens"],
    ["credits_used", { credits_used: 0.5, credits: 443 }, "credits"],
    ["balance", { phone: 443, balance: 12.5 }, "phone"],
  ])("named %s stops the import until --value-column chooses", async (rival, fields, valueColumn) => {
    const refusal = advising(`--value-column ${rival}`);
    for (const text of files(fields)) {
      await expect(readRows(text)).rejects.toMatchObject(refusal);
      expect(await readRows(text, { valueColumn })).toMatchObject({ rows: ["a=443", "b=443"], notes: [] });
    }
    for (const text of files(fields).slice(1))
      await expect(readRows(text, { keyColumn: "sku" })).rejects.toMatchObject(refusal);
  });

  it.each([
    { views: 443, lastUpdated: BIG },
    { views: 443, created: BIG, user_last_seen_ms: BIG * 1_000, updatedat: BIG },
    { count: 443, bytes_seen: BIG },
    { value_bytes: 443, bytes_per_second: 0.5, bytes_note: true, price: 0.5 },
  ])("is absent for %j", async (fields) => {
    for (const text of files(fields))
      expect(await readRows(text)).toMatchObject({ rows: ["a=443", "b=443"], notes: [] });
  });

  it("stops the import even if few objects have it", async () => {
    const text = '[{"id":"a","bytes":1},{"id":"b","bytes":2},{"id":"c","bytes":3,"bytes_out":4}]';
    await expect(readRows(text)).rejects.toMatchObject(advising("--value-column bytes_out"));
  });
});

describe("the import of a JSON map with numbers as names", () => {
  const pages = (first: number, second: number, field = "page"): string =>
    `{"${first}":{"${field}":"home","views":10},"${second}":{"${field}":"about","views":5}}`;

  it.each([
    ["pandas", pages(0, 1), ["0=10", "1=5"]],
    ["TinyDB", `{"_default":${pages(1, 2)}}`, ["1=10", "2=5"]],
  ])("stops at the row numbers of %s until --key-column or --exact-names decides", async (_, text, rows) => {
    await expect(read(text)).rejects.toMatchObject(advising("--key-column page, or --exact-names"));
    expect(await read(text, { exactNames: true })).toMatchObject({ rows, notes: [] });
    expect(await read(text, { keyColumn: "page" })).toMatchObject({
      rows: ["home=10", "about=5"],
      notes: [],
    });
  });

  it.each([
    ["the names start at 2", pages(2, 3)],
    ["the names have a gap", pages(1, 3)],
    ["no field has text", '{"0":{"views":10},"1":{"views":5}}'],
    ["the only text is a description", pages(0, 1, "description")],
  ])("needs no option if %s", async (_, text) => {
    expect((await read(text)).notes).toEqual([]);
  });
});
