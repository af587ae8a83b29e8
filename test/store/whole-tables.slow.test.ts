/** Reading tables in pages, compared with a single query. */

import Sqlite, { type Database } from "better-sqlite3";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { COUNTERS, type Item, type Totals, WorkingSet } from "../../src/state-machine/index.ts";
import { OUTCOMES } from "../../src/state-machine/storage/working-set/outcome-rows.ts";
import { readTable } from "../../src/store/state/sqlite-rows.ts";
import { readMeta, verifyRows } from "../../src/store/state/sqlite-schema.ts";
import { StateDatabase } from "../../src/store/state/state-database.ts";
import { StoredState } from "../../src/store/state/stored-state.ts";
import { CLUSTER, INITIAL, LogMaker, makeDirectory, removeDirectory } from "./state-log.ts";

/** More than three pages of each. */
const ROWS = 650;

let directory = "";
let database: Database;

function copyOutcomeTo(serial: number): string {
  return `INSERT INTO outcomes SELECT ${serial}, ${OUTCOMES.columns.slice(1)}, hash FROM outcomes WHERE serial = 1`;
}

function reopen(): Database {
  database?.close();
  database = new Sqlite(`${directory}/state.db`);
  return database;
}

function allowAnyType(): Database {
  database.unsafeMode();
  database.pragma("writable_schema = ON");
  database.exec("UPDATE sqlite_schema SET sql = replace(sql, 'STRICT', '') WHERE name = 'outcomes'");
  return reopen();
}

function openWorkingSet(totals: Totals): WorkingSet {
  const stored = new StoredState(database, totals);
  const table = new WorkingSet(stored, totals, { bytesMax: 1_000_000, seed: 1 });
  stored.endReading();
  return table;
}

beforeEach(() => {
  directory = makeDirectory();
  const path = `${directory}/state.db`;
  const state = new StateDatabase({ path, clusterId: CLUSTER, initial: INITIAL, walBytesMax: 16_777_216 });
  const log = new LogMaker(5);
  const items = Array.from({ length: ROWS }, (_, at): Item => {
    // Keys whose order as UTF-16 is another than as UTF-8 are among them.
    const key = `${["a", "é", "￼", "😀"][at % 4]}${at}`;
    const by = at % 3 === 0 ? 9_223_372_036_854_775_000n : BigInt(at + 1);
    const operation = { kind: "add", key, by } as const;
    return { kind: "command", command: { operation, idempotency: { kind: "key", key: `key ${key}` } } };
  });
  state.apply([log.commands(items)], false);
  state.close();
  reopen();
});

afterEach(() => {
  database.close();
  removeDirectory(directory);
});

describe("reading a whole table of state.db in pages", () => {
  it("returns the same rows as a single SELECT", () => {
    const counters = database.prepare("SELECT * FROM counters ORDER BY key").raw().safeIntegers().all();
    // A join could lose an empty blob, or end at a zero byte.
    database.exec(
      "UPDATE outcomes SET outcome = iif(serial % 200 < 2, x'', x'00ff00') WHERE serial % 10 < 2",
    );
    const outcomes = database.prepare("SELECT * FROM outcomes ORDER BY serial").raw().all();
    expect(counters).toHaveLength(ROWS);
    expect(outcomes).toHaveLength(ROWS);
    expect([...readTable(database, COUNTERS, ROWS)]).toEqual(counters);
    expect([...readTable(database, OUTCOMES, ROWS)]).toEqual(outcomes);
  });

  it.each([0, 1, 200, 401, ROWS - 1])(
    "stops after one extra row if the caller expects %i rows and the table has 650",
    (expected) => {
      expect([...readTable(database, COUNTERS, expected)]).toHaveLength(expected + 1);
      expect([...readTable(database, OUTCOMES, expected)]).toHaveLength(expected + 1);
    },
  );

  it.each([
    [
      "an inserted counter whose key is empty",
      "INSERT INTO counters VALUES ('', 1, 1, 1)",
      /a row of counters \(""\)/,
    ],
    [
      "an inserted idempotency record with the row number 0, before the first valid row",
      copyOutcomeTo(0),
      /a row of outcomes/,
    ],
    [
      "an inserted idempotency record with a negative row number, before the first valid row",
      copyOutcomeTo(-3),
      /a row of outcomes/,
    ],
  ])("fails the integrity check if the table contains %s", (_name, sql, found) => {
    const { totals } = readMeta(database);
    expect(() => verifyRows(database, totals)).not.toThrow();
    database.exec(sql);
    expect(() => verifyRows(database, totals)).toThrow(found);
  });

  it.each([
    ["is longer", "CAST(outcome || x'00' AS BLOB)"],
    ["is empty", "x''"],
    ["is a number", "5"],
    ["is text", "hex(outcome)"],
  ])("names the damaged row if an outcome in the middle of a page %s", (_name, value) => {
    allowAnyType().exec(`UPDATE outcomes SET outcome = ${value} WHERE serial = 300`);
    const key = database.prepare("SELECT key FROM outcomes WHERE serial = 300").pluck().get();
    expect(() => verifyRows(database, readMeta(database).totals)).toThrow(`outcomes ("${key}")`);
  });

  it("fails the integrity check if an idempotency key's outcome is stored as text instead of a blob with the same bytes", () => {
    allowAnyType().exec(
      "UPDATE outcomes SET outcome = CAST(outcome AS TEXT) WHERE serial = (SELECT max(serial) FROM outcomes)",
    );
    const { totals } = readMeta(database);
    expect(() => verifyRows(database, totals)).toThrow(
      expect.toBeMessage("outcome row damaged", /(?<=\(").*(?="\))/),
    );
  });

  it.each([
    ["is missing", "DELETE FROM outcomes WHERE serial = 400"],
    [
      "is not included in the stored row count",
      "UPDATE meta SET totals = replace(totals, ':650,\"outcome', ':649,\"outcome')",
    ],
  ])("throws while loading the idempotency records at startup if one row %s", (_name, sql) => {
    const { totals } = readMeta(database);
    expect(() => openWorkingSet(totals)).not.toThrow();
    database.exec(sql);
    const { rememberedKeys } = JSON.parse(
      database.prepare<[], string>("SELECT totals FROM meta").pluck().get() ?? "",
    ) as typeof totals;
    expect(() => openWorkingSet({ ...totals, rememberedKeys })).toThrow(
      expect.toBeMessage("outcome rows missing"),
    );
  });
});
