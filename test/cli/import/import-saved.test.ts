/** Imports files that LibreOffice, psql and sqlite3 have saved. */

import { readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { check } from "../../../src/cli/import/counters/check.ts";
import { detectLayout } from "../../../src/cli/import/file/read.ts";
import { openSource } from "../../../src/cli/import/file/source.ts";

const FOLDER = join(import.meta.dirname, "../../fixtures/saved");

const PAGES = [
  ["/home", 1_234_567n],
  ['/café "new", all', 42n],
  ["/stock", -7n],
  ["/most", 2n ** 63n - 1n],
];
const STOCK = [
  ['crème, "fresh"', 1_234_567n],
  ["apples", 1_234n],
  ["lent", -12n],
];

const WANTED: Readonly<Record<string, unknown>> = {
  "libreoffice-english.csv": STOCK,
  "libreoffice-french-windows.csv": STOCK,
  "libreoffice-german-utf16.csv": STOCK,
  "libreoffice-german.csv": STOCK,
  "libreoffice-indian.csv": STOCK,
  "libreoffice-swiss.csv": STOCK,
  "psql-csv.csv": PAGES.map(([key, value]) =>
    value === 42n ? [key, value, Date.UTC(2030, 0, 31, 12)] : [key, value],
  ),
  "psql-grouped.csv": PAGES,
  "psql-json.json": PAGES,
  "psql-table.txt": PAGES,
  "psql-unaligned.tsv": PAGES,
  "sqlite3-box.txt": PAGES,
  "sqlite3-csv.csv": PAGES,
  "sqlite3-json.json": PAGES,
  "sqlite3-list.txt": PAGES,
};

async function read(name: string): Promise<unknown> {
  const source = await openSource(join(FOLDER, name), name.includes("windows") ? "windows-1252" : undefined);
  try {
    const layout = await detectLayout(source, {});
    const { entries } = await check(layout, {});
    const rows: unknown[] = [];
    for await (const some of entries())
      for (const { key, value, expires } of some)
        rows.push(expires === undefined ? [key, value] : [key, value, expires]);
    return rows;
  } catch (error) {
    return error instanceof Error ? error.message : error;
  }
}

it.each(readdirSync(FOLDER))(
  "the importer reads the right keys and values, with no option but the name of a legacy encoding, from %s, a real output of the program in its name",
  async (name) => {
    expect(await read(name)).toEqual(WANTED[name]);
  },
);
