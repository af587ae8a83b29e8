/** The working set over SQLite, compared with the working set over the fake disk. */

import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { applyPayload, compareKeys } from "../../src/counter/index.ts";
import { verifyRows } from "../../src/store/state/sqlite-schema.ts";
import { anyHistory, SMALL } from "../counter/commands.ts";
import { MemoryTable } from "../counter/memory-table.ts";
import { cases } from "../support/cases.ts";
import { SteppedFlush } from "./stepped-flush.ts";

describe("the working set over SQLite", () => {
  it("gives the outcomes, totals and counters of the one in memory, whenever its rows are written", () => {
    const steps = fc.array(fc.constantFrom("flush", "begin", "write", "end", "wait"), { minLength: 1 });
    fc.assert(
      fc.property(anyHistory, steps, fc.constantFrom(100, 10_000), (history, steps, bytesMax) => {
        const late = new SteppedFlush(bytesMax);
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
          if (step !== "wait") late[step]();
        }
        late.flush();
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
