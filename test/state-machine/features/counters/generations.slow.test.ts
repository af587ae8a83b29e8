/** The IDs of a deleted counter are removed over several entries. */

import { describe, expect, it } from "vitest";
import { applyPayload, type Limits, type Operation, outcomeOf } from "../../../../src/state-machine/index.ts";
import type { ColumnValue, Range } from "../../../../src/state-machine/storage/tables/table.ts";
import { add, item, remove, ticketAt, WIDE } from "../../generators/commands.ts";
import { MemoryDisk } from "../../kits/memory-disk.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

const LIMITS: Limits = { ...WIDE, idsRemoved: 10 };

class Counters {
  readonly table: MemoryTable;
  time = 1_000;

  constructor(disk?: MemoryDisk) {
    this.table = new MemoryTable(disk);
  }

  apply(...operations: Operation[]) {
    this.time += 1;
    const payload = {
      format: 2 as const,
      elapsed: 1,
      time: this.time,
      items: operations.map((one) => item(one)),
    };
    const outcomes = applyPayload(this.table, payload, LIMITS);
    expect(this.table.digestOfRows()).toBe(this.table.totals().digest);
    return operations.map((_, at) => outcomeOf(outcomes, ticketAt(at)));
  }

  count(id: string): boolean {
    const [outcome] = this.apply(add("a", 1n, { once: id }));
    return outcome?.kind === "done" && outcome.results[0]?.changed === true;
  }
}

function withMembers(count: number): Counters {
  const counters = new Counters();
  const ids = Array.from({ length: count }, (_, at) => `m${String(at).padStart(3, "0")}`);
  counters.apply(...ids.map((once) => add("a", 1n, { once })));
  return counters;
}

describe("a deleted counter with more deduplication IDs than one log entry removes", () => {
  it("counts a previously used ID as new once it is recreated, and still deduplicates that ID after the old IDs are cleaned up", () => {
    const counters = withMembers(55);
    counters.apply(remove("a"));
    expect(counters.count("m040")).toBe(true);
    expect(counters.count("m040")).toBe(false);
    // What is removed meanwhile are the earlier members.
    for (let entry = 0; entry < 10; entry++) counters.apply();
    expect(counters.count("m040")).toBe(false);
    expect(counters.count("m041")).toBe(true);
  });

  it("keeps reporting pending cleanup until all its IDs are removed, and leaves no rows behind", () => {
    const counters = withMembers(55);
    const { digest } = new MemoryTable().totals();
    counters.apply(remove("a"));
    let entries = 0;
    while (counters.table.totals().ends > 0) {
      expect(counters.table.totals().nextEnd).toBeLessThanOrEqual(counters.time);
      counters.apply();
      entries++;
    }
    expect(entries).toBe(5);
    expect(counters.table.totals()).toMatchObject({ counters: 0, digest });
  });

  it("leaves no rows behind if it is recreated and then expires or is deleted during the cleanup", () => {
    const counters = withMembers(35);
    counters.apply(remove("a"));
    counters.apply(...Array.from({ length: 25 }, (_, at) => add("a", 1n, { once: `n${at}` })));
    counters.apply(add("a", 1n, { expiry: { afterMs: 0 } }));
    counters.apply();
    expect(counters.count("n1")).toBe(true);
    counters.apply(remove("a"));
    for (let entry = 0; entry < 10; entry++) counters.apply();
    expect(counters.table.totals()).toMatchObject({ counters: 0, ends: 0, digest: 0 });
  });

  it("counts an ID as new if one entry adds it, deletes the counter and adds it again, and deduplicates it from then on", () => {
    const counters = withMembers(600);
    const [, , again] = counters.apply(add("a", 1n, { once: "x" }), remove("a"), add("a", 1n, { once: "x" }));
    expect(again).toMatchObject({ results: [{ value: 1n, changed: true }] });
    expect(counters.count("x")).toBe(false);
    for (let entry = 0; entry < 70; entry++) counters.apply();
    expect(counters.count("x")).toBe(false);
  });

  it("reads at most two sets of old IDs from disk in one cleanup entry, even after it was deleted and recreated 40 times", () => {
    let setsRead = 0;
    class CountingDisk extends MemoryDisk {
      override range<Row>(range: Range<Row>, values: readonly ColumnValue[], limit?: number): readonly Row[] {
        const rows = super.range(range, values, limit);
        if (range.table.name === "members" && range.hasEnd) setsRead += rows.length;
        return rows;
      }
    }
    const counters = new Counters(new CountingDisk());
    // Each entry leaves more IDs behind than the next may remove, so the sets pile up.
    const adds = Array.from({ length: 30 }, (_, at) => add("a", 1n, { once: `m${at}` }));
    for (let entry = 0; entry < 40; entry++) counters.apply(remove("a"), ...adds);
    setsRead = 0;
    counters.apply();
    expect([1, 2]).toContain(setsRead);
  });

  it("is recreated with new holds, whose amounts and IDs are unaffected when the old holds expire and are cleaned up", () => {
    const counters = new Counters();
    const hold = (once: string, afterMs: number) => add("a", 1n, { once, expiry: { afterMs, holds: true } });
    counters.apply(...Array.from({ length: 40 }, (_, at) => hold(`m${at}`, 3)));
    counters.apply(remove("a"));
    counters.apply(hold("m39", 1_000), hold("other", 3));
    for (let entry = 0; entry < 12; entry++) counters.apply();
    const row = counters.table.counter("a");
    expect(row?.value).toBe(1n);
    expect(counters.count("m39")).toBe(false);
  });

  it("is removed with all its IDs at once by a log entry in the oldest format, as nodes of older releases do", () => {
    const counters = withMembers(55);
    applyPayload(counters.table, { elapsed: 1, items: [item(remove("a"))] }, LIMITS);
    expect(counters.table.totals()).toMatchObject({ counters: 0, ends: 0, digest: 0 });
  });
});

describe("a counter that is recreated after a deletion with many expired holds", () => {
  const hold = (once: string, at: number) => add("a", 1n, { once, expiry: { at, holds: true } });

  function deleted(): Counters {
    const counters = new Counters();
    counters.apply(...Array.from({ length: 15 }, (_, at) => hold(`m${at}`, 1_005)));
    counters.time = 1_010;
    counters.apply(remove("a"));
    counters.apply(hold("ann", 1_100));
    return counters;
  }

  it("counts a new hold only once when the request is retried", () => {
    const [again] = deleted().apply(hold("ann", 1_100));
    expect(again).toMatchObject({ results: [{ value: 1n, changed: false }] });
  });

  it("returns to 0 when a new hold expires, unaffected by the old holds", () => {
    const counters = deleted();
    counters.time = 1_200;
    counters.apply();
    expect(counters.table.counter("a")?.value).toBe(0n);
  });
});

it("releases an expired hold promptly while 1,500 expired counters with many deduplication IDs await cleanup", () => {
  const counters = new Counters();
  const ids = Array.from({ length: 20 }, (_, at) => `m${at}`);
  const DAYS = 1_500;
  const at = counters.time + DAYS + 10;
  for (let day = 0; day < DAYS; day++)
    counters.apply(...ids.map((once) => add(`day${day}`, 1n, { once, expiry: { at } })));
  counters.apply(add("seats", 1n, { once: "ann", expiry: { at: at + 5, holds: true } }));
  counters.time = at + 5;
  for (let entry = 0; entry < 3; entry++) counters.apply();
  expect(counters.table.counter("seats")?.value).toBe(0n);
});
