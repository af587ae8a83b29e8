/** The working set over SQLite, compared with the working set over the fake disk. */

import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { defined } from "../../src/base/index.ts";
import { applyPayload, compareKeys, type Item } from "../../src/state-machine/index.ts";
import { verifyRows } from "../../src/store/state/sqlite-schema.ts";
import { anyHistoryOfAnyFormat } from "../state-machine/generators/billing-commands.ts";
import { add, item, keyed, SMALL } from "../state-machine/generators/commands.ts";
import { MemoryTable } from "../state-machine/kits/memory-table.ts";
import { cases } from "../support/cases.ts";
import { SteppedFlush } from "./stepped-flush.ts";

describe("the write-back cache over SQLite", () => {
  it("gives the same outcomes, totals and counters as the in-memory model, however flushes interleave", async () => {
    const steps = fc.array(fc.constantFrom("flush", "begin", "write", "end", "wait"), { minLength: 1 });
    await fc.assert(
      fc.property(anyHistoryOfAnyFormat, steps, fc.constantFrom(100, 10_000), (history, steps, bytesMax) => {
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

  it("lists the new value of a counter that is created again while its expired row is still in SQLite", () => {
    const late = new SteppedFlush(10_000);
    const limits = { ...SMALL, expiredRemoved: 0 };
    const apply = (time: number, ...items: Item[]): unknown =>
      applyPayload(late.table, { format: 2, elapsed: 0, time, items }, limits);
    apply(1, item(add("a", 1n, { expiry: { at: 5 } })));
    // An entry without items has no work limit to remove the expired counter.
    apply(10);
    late.flush();
    expect(late.table.totals().counters).toBe(1);
    apply(11, item(add("a", 7n)));
    expect(late.table.list("", undefined, 10)).toMatchObject([{ key: "a", value: 7n }]);
  });

  it("lists a key as a counter once an increment turns its stored Redis string into an integer, even before the flush to disk", () => {
    const late = new SteppedFlush(10_000);
    const apply = (...items: Item[]): unknown =>
      applyPayload(late.table, { format: 7, elapsed: 0, time: 1, items }, SMALL);
    apply(item({ kind: "setSmall", key: "s", small: "s0.5" }));
    late.flush();
    apply(item({ kind: "addFloat", key: "s", by: "0.5" }));
    expect(late.table.list("", undefined, 9)).toEqual([{ key: "s", value: 1n, revision: 2 }]);
  });

  it("does not return a prefetched idempotency record as the oldest once its deletion has been flushed to disk", () => {
    const late = new SteppedFlush(10_000);
    const items = ["k1", "k2", "k3"].map((key) => item(add("a"), keyed(key)));
    applyPayload(late.table, { elapsed: 0, items }, { ...SMALL, capacity: 10 });
    late.flush();
    const outcomes = late.table.outcomeRows;
    const remove = (key: string): void =>
      outcomes.delete(defined(outcomes.get(key), "test: the key is remembered"));
    expect(outcomes.oldest()?.key).toBe("k1");
    remove("k2");
    late.flush();
    remove("k1");
    expect(outcomes.oldest()?.key).toBe("k3");
  });

  it("does not return a prefetched idempotency record as the oldest while its deletion is being flushed to disk", () => {
    const late = new SteppedFlush(10_000);
    const items = ["k1", "k2", "k3"].map((key) => item(add("a"), keyed(key)));
    applyPayload(late.table, { elapsed: 0, items }, { ...SMALL, capacity: 10 });
    late.flush();
    const outcomes = late.table.outcomeRows;
    const remove = (key: string): void =>
      outcomes.delete(defined(outcomes.get(key), "test: the key is remembered"));
    expect(outcomes.oldest()?.key).toBe("k1");
    remove("k2");
    late.begin();
    remove("k1");
    expect(outcomes.oldest()?.key).toBe("k3");
  });
});

describe("compareKeys", () => {
  it("orders any two strings as their UTF-8 bytes do, even where the UTF-16 order differs", async () => {
    const unit = fc.constantFrom("a", "b", "\u0800", "\uD7FF", "\uE000", "\uFFFD", "\u{10000}", "\u{1F600}");
    await fc.assert(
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
