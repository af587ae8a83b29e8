/** The CSV and TSV parser, including its fast path for files without quotes. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { afterEach, beforeEach, expect, it } from "vitest";
import type { Row } from "../../../src/cli/import/file/layout.ts";
import { detectLayout } from "../../../src/cli/import/file/read.ts";
import { openSource } from "../../../src/cli/import/file/source.ts";
import { type ExportedCounter, formatLines } from "../../../src/cli/shared/formats.ts";
import { temporaryDirectory } from "../../store/real-log.ts";
import { cases } from "../../support/cases.ts";

let directory: ReturnType<typeof temporaryDirectory>;

beforeEach(() => {
  directory = temporaryDirectory();
});

afterEach(() => directory.remove());

async function rowsOf(text: string): Promise<readonly Row[]> {
  const file = join(directory.path, "table.csv");
  writeFileSync(file, text);
  const source = await openSource(file);
  const rows: Row[] = [];
  for await (const some of (await detectLayout(source, {})).rows()) rows.push(...some);
  return rows;
}

it("the importer parses random unquoted CSV lines into the same rows whether or not a later line has quotes, which disables its fast path", async () => {
  const cell = fc.constantFrom("", " ", "a", "ä'b", "1.5", "-3", "=x");
  const line = fc.oneof(
    fc.constant(""),
    fc.array(cell, { minLength: 1, maxLength: 3 }).map((all) => all.join(";")),
  );
  const text = fc
    .tuple(fc.array(line, { maxLength: 8 }), fc.constantFrom("\n", "\r\n", "\r"))
    .map(([lines, end]) => ["key;value;note", "first;1;", ...lines, ""].join(end));
  await fc.assert(
    fc.property(text, async (plain) => {
      const quoted = await rowsOf(`${plain}"last";2;`);
      expect(quoted.at(-1)).toMatchObject({ key: "last", value: "2" });
      expect(await rowsOf(plain)).toEqual(quoted.slice(0, -1));
    }),
    { numRuns: cases(100) },
  );
});

it("keys survive a CSV or TSV export and import, even with quotes and surrounding spaces", async () => {
  const key = fc.string({
    unit: fc.constantFrom("'", "=", "a", '"', ",", ";", " ", "\u00a0", "\ufeff"),
    minLength: 1,
    maxLength: 4,
  });
  await fc.assert(
    fc.property(fc.array(key, { minLength: 1 }), fc.constantFrom("csv", "tsv"), async (keys, format) => {
      const lines: string[] = [];
      const counters: readonly ExportedCounter[] = keys.map((one) => ({ key: one, value: 1n }));
      for await (const line of formatLines(counters, format)) lines.push(`${line}\n`);
      expect(await rowsOf(lines.join(""))).toMatchObject(keys.map((key) => ({ key })));
    }),
    { numRuns: cases(200) },
  );
});

it("the importer parses a CSV line of 600,000 characters, and the line after it, without losing any text", async () => {
  const long = "x".repeat(600_000);
  const rows = await rowsOf(`key,value\n${long},1\nb,2`);
  expect(rows).toMatchObject([
    { line: 2, key: long, value: "1" },
    { line: 3, key: "b", value: "2" },
  ]);
});
