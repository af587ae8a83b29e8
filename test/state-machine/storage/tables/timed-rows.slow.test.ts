import { describe, expect, it } from "vitest";
import { Prng } from "../../../../src/base/index.ts";
import { TimedRows } from "../../../../src/state-machine/storage/tables/timed-rows.ts";
import { cases } from "../../../support/cases.ts";

interface Row {
  readonly id: number;
  readonly at: number;
}

const compare = (a: Row, b: Row): number => a.at - b.at || a.id - b.id;

function open() {
  const disk = new Map<number, Row>();
  const reads = { pages: 0 };
  const rows = new TimedRows<number, Row>({
    key: ({ id }) => id,
    time: ({ at }) => at,
    rank: () => 0,
    compare,
    bytes: () => 1,
    stored(after) {
      reads.pages++;
      return [...disk.values()]
        .filter((row) => !after || compare(row, after) > 0)
        .sort(compare)
        .slice(0, 5);
    },
  });
  const steps = (function* flushForever() {
    for (;;) {
      const changes = rows.beginFlush();
      yield;
      for (const { row, isDeleted } of changes) {
        if (isDeleted) disk.delete(row.id);
        else disk.set(row.id, row);
      }
      yield;
      yield rows.endFlush();
    }
  })();
  /** A flush has three steps: it begins, is written, and ends. */
  const advanceFlush = (count: number): void => {
    for (let step = 0; step < count; step++) steps.next();
  };
  return { rows, reads, advanceFlush };
}

describe("table rows that are sorted by timestamp", () => {
  it("are returned oldest first while random insertions and deletions interleave with the steps of a flush to disk", () => {
    for (let seed = 1; seed <= cases(100); seed++) {
      const random = new Prng(seed);
      const { rows, advanceFlush } = open();
      const model = new Map<number, Row>();
      for (let step = 0; step < 100; step++) {
        for (let left = random.pick([0, 1, 3, 40]); left > 0; left--) {
          const row = { id: random.between(1, 80), at: random.between(1, 30) };
          rows.put(row);
          model.set(row.id, row);
        }
        advanceFlush(random.between(0, 3));
        const limit = random.pick([0, 1, 10, 100]);
        const due = rows.upTo(30, limit);
        expect(due).toEqual([...model.values()].sort(compare).slice(0, limit));
        for (const row of due.filter(() => random.chance(0.5))) {
          rows.delete(row);
          model.delete(row.id);
        }
      }
    }
  });

  it("are skipped without a reread if 400 of them were deleted during a flush to disk, so that the next query reads only one page", () => {
    const { rows, reads, advanceFlush } = open();
    for (let id = 1; id <= 500; id++) rows.put({ id, at: 9 });
    advanceFlush(3);
    rows.put({ id: 0, at: 1 });
    advanceFlush(1);
    for (const row of rows.upTo(9, 401).slice(1)) rows.delete(row);
    reads.pages = 0;
    advanceFlush(2);
    expect(rows.upTo(9, 2).map(({ id }) => id)).toEqual([0, 401]);
    expect(reads.pages).toBe(1);
  });
});
