import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { INT64_MAX, INT64_MIN } from "../../../../src/base/index.ts";
import {
  applyPayload,
  type Batch,
  type ItemOutcome,
  outcomeOf,
} from "../../../../src/state-machine/index.ts";
import { cases, least } from "../../../support/cases.ts";
import {
  add,
  anyPlainAdd,
  apply,
  batch,
  item,
  keyed,
  saidOnce,
  seen,
  set,
  ticketAt,
  WIDE,
} from "../../generators/commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

const near = fc.constantFrom(0n, 7n, INT64_MAX, INT64_MAX - 3n, INT64_MIN, INT64_MIN + 2n);

function outcomesOf(table: MemoryTable, operation: Batch): readonly ItemOutcome[] {
  return applyPayload(table, { elapsed: 0, items: [item(operation)] }, WIDE);
}

/** The counters only: a batch with an idempotency key is remembered besides. */
function countersOf(table: MemoryTable): unknown {
  const { revision, counters } = table.totals();
  return { counters: (seen(table) as { counters: unknown }).counters, totals: { revision, counters } };
}

describe("a batch of plain adds", () => {
  it("has the same outcome whether or not repeated adds are encoded only once, even near overflow", async () => {
    let refused = 0;
    await fc.assert(
      fc.property(near, fc.array(anyPlainAdd, { minLength: 1, maxLength: 9 }), (start, adds) => {
        const whole = new MemoryTable();
        apply(whole, set("a", start), { limits: WIDE });
        const [once, apart] = [whole.clone(), whole.clone()];
        const expected = apply(apart, batch(...adds), { once: keyed("k"), limits: WIDE });
        const operations: readonly (readonly [MemoryTable, Batch])[] = [
          [whole, { kind: "batch", changes: adds }],
          [once, saidOnce(adds)],
        ];
        for (const [table, operation] of operations) {
          const outcomes = outcomesOf(table, operation);
          expect(outcomeOf(outcomes, ticketAt(0))).toEqual(expected);
          expect(countersOf(table)).toEqual(countersOf(apart));
          expect(table.digestOfRows()).toBe(table.totals().digest);
          refused += expected.kind === "refused" ? 1 : 0;
        }
      }),
      { numRuns: cases(1_000) },
    );
    expect(refused).toBeGreaterThan(least(200));
  });

  it("returns the value after each add, and one revision for each counter", () => {
    const operation = saidOnce([add("b", 5n), add("a"), add("b", 5n), add("b", -2n), add("a")]);
    expect(operation.changes).toHaveLength(3);
    const outcome = outcomeOf(outcomesOf(new MemoryTable(), operation), ticketAt(0));
    expect(outcome.kind === "done" && outcome.results).toEqual([
      { key: "b", value: 5n, revision: 1, changed: true },
      { key: "a", value: 1n, revision: 2, changed: true },
      { key: "b", value: 10n, revision: 1, changed: true },
      { key: "b", value: 8n, revision: 1, changed: true },
      { key: "a", value: 2n, revision: 2, changed: true },
    ]);
  });

  it("is refused entirely if a repeated add overflows, and reports the position of that add", () => {
    const table = new MemoryTable();
    apply(table, set("a", INT64_MAX - 2n), { limits: WIDE });
    const before = seen(table);
    const operation = saidOnce([add("a"), add("b"), add("a"), add("a"), add("b")]);
    const [outcome] = outcomesOf(table, operation);
    expect(outcome).toMatchObject({
      kind: "command",
      outcome: { kind: "refused", code: "COUNTER_OVERFLOW", position: 3 },
    });
    expect(seen(table)).toEqual(before);
  });

  it("succeeds if alternating adds reach the 64-bit maximum without exceeding it", () => {
    const table = new MemoryTable();
    apply(table, set("a", INT64_MAX - 1n), { limits: WIDE });
    const operation = saidOnce([add("a"), add("a", -1n), add("a"), add("a", -1n)]);
    const [outcome] = outcomesOf(table, operation);
    expect(outcome).toMatchObject({ kind: "command", outcome: { kind: "done" } });
    expect(table.counter("a")?.value).toBe(INT64_MAX - 1n);
  });
});
