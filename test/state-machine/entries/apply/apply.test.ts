import { describe, expect, it } from "vitest";
import { applyPayload, type Item, type Operation, outcomeOf } from "../../../../src/state-machine/index.ts";
import {
  add,
  apply,
  batch,
  item,
  OPEN,
  place,
  remove,
  SMALL,
  set,
  ticketAt,
  WIDE,
} from "../../generators/commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

/** Counts what an entry asks of its table. */
class CountingTable extends MemoryTable {
  readonly calls: string[] = [];

  constructor() {
    super();
    const { counterRows: rows, sessionRows } = this;
    const [put, remove, putSession] = [
      rows.put.bind(rows),
      rows.delete.bind(rows),
      sessionRows.put.bind(sessionRows),
    ];
    rows.put = (slot, value, ...rest) => {
      this.calls.push(`put ${rows.key(slot)}=${value}`);
      return put(slot, value, ...rest);
    };
    rows.delete = (slot, revision) => {
      this.calls.push(`delete ${rows.key(slot)}`);
      remove(slot, revision);
    };
    sessionRows.put = (row) => {
      this.calls.push(`session ${row.id}`);
      putSession(row);
    };
  }
}

function calls(table: CountingTable, items: Item[]): string[] {
  table.calls.length = 0;
  applyPayload(table, { elapsed: 0, items }, SMALL);
  return table.calls;
}

describe("applying a log entry", () => {
  it("writes each counter's row once, however many of the entry's commands change it", () => {
    const items = [item(add("a")), item(set("b", 5n)), item(add("a", 2n)), item(batch(add("b"), add("a")))];
    expect(calls(new CountingTable(), items)).toEqual(["put a=4", "put b=6"]);
  });

  it("writes no counter row if all commands are no-ops or refused", () => {
    const table = new CountingTable();
    apply(table, set("a", 5n));
    const refused = batch(add("a"), remove("a"), set("b", 1n), set("a", 1n, 99));
    const items = [item(add("a", 0n)), item(set("a", 5n)), item(add("a", 1n, { max: 5n })), item(refused)];
    expect(calls(table, items)).toEqual([]);
  });

  it("records only a deletion for a counter that the entry creates and deletes", () => {
    const table = new CountingTable();
    expect(calls(table, [item(add("a", 1n, { once: "m" })), item(remove("a"))])).toEqual(["delete a"]);
    expect(table.totals()).toMatchObject({ revision: 2, counters: 0, digest: 0 });
    expect(table.hasId("a", "m")).toBe(false);
  });

  it("writes the row of a client's retry-deduplication session once, however many of the entry's commands use it", () => {
    const table = new CountingTable();
    apply(table, OPEN);
    const items = [1, 2, 3].map((seq) => item(add("a"), place(1, seq, 1)));
    expect(calls(table, items)).toEqual(["put a=3", "session 1"]);
  });

  it("replaces the value and the deduplication IDs of a counter that the entry deletes and recreates", () => {
    const table = new CountingTable();
    apply(table, add("a", 1n, { once: "old" }));
    applyPayload(
      table,
      { elapsed: 0, items: [item(remove("a")), item(add("a", 7n, { once: "new" }))] },
      SMALL,
    );
    expect(table.counter("a")).toEqual({ key: "a", value: 7n, revision: 3 });
    expect([table.hasId("a", "old"), table.hasId("a", "new")]).toEqual([false, true]);
    expect(table.totals()).toMatchObject({ counters: 1, digest: table.digestOfRows() });
  });

  it("adds the entry's elapsed time to the state machine's clock, even if the entry has no commands", () => {
    const table = new MemoryTable();
    expect(applyPayload(table, { elapsed: 7, items: [] }, SMALL)).toEqual([]);
    applyPayload(table, { elapsed: 5, items: [] }, SMALL);
    expect(table.totals().logTime).toBe(12);
  });
});

describe("when more rows expire than one log entry removes", () => {
  /** The values that the commands of one entry lead to; undefined for one that is refused. */
  function applyAt(table: MemoryTable, time: number, ...operations: Operation[]): readonly unknown[] {
    const items = operations.map((one) => item(one));
    const outcomes = applyPayload(table, { format: 2, elapsed: 1, time, items }, WIDE);
    expect(table.digestOfRows()).toBe(table.totals().digest);
    return operations.map((_, at) => {
      const outcome = outcomeOf(outcomes, ticketAt(at));
      return outcome.kind === "done" ? outcome.results[0]?.value : undefined;
    });
  }

  /** So many that only `last` is left. */
  function crowded(last: Operation): MemoryTable {
    const table = new MemoryTable();
    const many = Array.from({ length: 1_000 }, (_, at) => add(`p${at}`, 1n, { expiry: { at: 2_000 } }));
    applyAt(table, 1_000, ...many, last);
    return table;
  }

  it("an expired counter restarts from 0 and keeps every later increment, even if a refused batch touched it before its removal", () => {
    const calls = (): Operation => add("calls", 1n, { max: 5n });
    const table = crowded(add("calls", 1n, { expiry: { at: 2_001 } }));
    const refused = batch(add("calls", 1n, { max: 5n }), add("full", 1n, { max: 0n }));
    expect(applyAt(table, 2_001, refused, calls())).toEqual([undefined, 1n]);
    expect([2_002, 2_003, 2_004].flatMap((time) => applyAt(table, time, calls()))).toEqual([2n, 3n, 4n]);
  });

  it("a hold that reuses the ID of an expired hold counts as new, and lasts until its own expiry", () => {
    const expiry = { afterMs: 900, holds: true } as const;
    const seat = (): Operation => add("seats", -2n, { once: "order-1", min: -2n, expiry });
    const table = crowded(add("seats", -2n, { once: "order-1", expiry: { at: 2_001, holds: true } }));
    expect(applyAt(table, 2_001, seat())).toEqual([-2n]);
    // It was taken anew: the entries that clear away the first one leave it alone.
    for (const time of [2_002, 2_003]) applyAt(table, time);
    expect(table.counter("seats")?.value).toBe(-2n);
    applyAt(table, 2_901);
    expect(table.counter("seats")?.value).toBe(0n);
  });
});
