/** The table in SQLite against the one in memory, which is short enough to be checked by reading. */

import Sqlite from "better-sqlite3";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { applyPayload, EMPTY_TOTALS } from "../../src/counter/index.ts";
import { type PackedRows, RowWriter } from "../../src/store/state/changed-rows.ts";
import { compareKeys } from "../../src/store/state/scan.ts";
import { createState, verifyRows } from "../../src/store/state/sqlite-schema.ts";
import { SqliteTable } from "../../src/store/state/sqlite-table.ts";
import { anyHistory, SMALL } from "../counter/commands.ts";
import { MemoryTable } from "../counter/memory-table.ts";
import { cases } from "../support/cases.ts";
import { CLUSTER, INITIAL } from "./state-log.ts";

/** A table whose rows are written somewhat later than they depart, as by the thread that commits. */
class LateTable {
  readonly database = new Sqlite(":memory:");
  readonly table: SqliteTable;
  readonly #writer: RowWriter;
  #leaving: PackedRows | undefined;

  constructor(cacheBytesMax: number) {
    createState(this.database, CLUSTER, INITIAL);
    this.#writer = new RowWriter(this.database);
    this.table = new SqliteTable(this.database, EMPTY_TOTALS, {
      beforeWrite: () => this.arrive(),
      cacheBytesMax,
    });
  }

  depart(): void {
    this.arrive();
    this.#leaving = this.table.beginFlush();
  }

  /** SQLite has the rows, and the table has not heard of it. */
  write(): void {
    if (this.#leaving !== undefined) this.#writer.write(this.#leaving);
    this.#leaving &&= { ...this.#leaving, ...NOTHING };
  }

  arrive(): void {
    if (this.#leaving === undefined) return;
    this.write();
    this.#leaving = undefined;
    this.table.endFlush();
  }
}

const NONE = new Float64Array();
const NOTHING: PackedRows = {
  counters: { keys: "", values: new BigInt64Array(), revisions: NONE, gone: [] },
  outcomes: { keys: [], numbers: NONE, gone: NONE },
  sessions: { numbers: NONE, gone: NONE },
  bytes: new Uint8Array(),
};

describe("the table in SQLite", () => {
  it("gives the outcomes, totals and counters of the one in memory, whenever its rows are written", () => {
    const steps = fc.array(fc.constantFrom("flush", "depart", "write", "arrive", "wait"), { minLength: 1 });
    fc.assert(
      fc.property(anyHistory, steps, fc.constantFrom(100, 10_000), (history, steps, cacheBytesMax) => {
        const late = new LateTable(cacheBytesMax);
        const { table, database } = late;
        const model = new MemoryTable();
        for (const [at, payload] of history.entries()) {
          const outcomes = applyPayload(table, payload, SMALL);
          expect(outcomes).toEqual(applyPayload(model, payload, SMALL));
          expect(table.totals()).toEqual(model.totals());
          const shown = [...model.shown()].sort((a, b) => compareKeys(a.key, b.key));
          expect(table.list("", undefined, 1_000)).toEqual(shown);
          const [first, second] = shown;
          if (first !== undefined)
            expect(table.list("", first.key, 1)).toEqual(second === undefined ? [] : [second]);
          const step = steps[at % steps.length] ?? "wait";
          if (step === "flush") {
            late.arrive();
            table.flush();
          } else if (step !== "wait") late[step]();
        }
        late.arrive();
        table.flush();
        verifyRows(database, table.totals());
        database.close();
      }),
      { numRuns: cases(300) },
    );
  });
});

describe("the order of keys", () => {
  it("is that of their UTF-8 bytes", () => {
    const unit = fc.constantFrom("a", "b", "\u0800", "\uD7FF", "\uE000", "\uFFFD", "\u{10000}", "\u{1F600}");
    fc.assert(
      fc.property(fc.string({ unit }), fc.string({ unit }), (one, other) => {
        const order = Buffer.compare(Buffer.from(one), Buffer.from(other));
        expect(Math.sign(compareKeys(one, other))).toBe(order);
      }),
      {
        examples: [
          ["\u{1F600}", "\uFF5E"],
          ["a\uE000", "a\u{10000}"],
          ["a", "ab"],
        ],
      },
    );
  });
});
