import { expect, it, vi } from "vitest";
import { beginTransaction } from "../../../../src/state-machine/entries/apply/begin.ts";
import { keepHold } from "../../../../src/state-machine/features/events/events.ts";
import {
  applyPayload,
  EMPTY_TOTALS,
  LIMITS,
  type Operation,
  WorkingSet,
} from "../../../../src/state-machine/index.ts";
import { NEW_HOLDS_MAX } from "../../../../src/state-machine/storage/counter-rows/new-holds.ts";
import { HELD_MAX } from "../../../../src/state-machine/storage/counter-rows/sum-rows.ts";
import { add, item } from "../../generators/commands.ts";
import { MemoryDisk } from "../../kits/memory-disk.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

const OPTIONS = { bytesMax: Number.POSITIVE_INFINITY, seed: 1 };

function hold(key: string, once: string): Operation {
  return add(key, 2n, { once, event: {}, expiry: { afterMs: 1_000, holds: true } });
}

function resolve(key: string, id: string): Operation {
  return { kind: "resolveHold", key, id, confirms: true };
}

/** Applies each entry both to a working set that is flushed on request, and to one that is loaded again after each entry. */
class Pair {
  readonly disk = new MemoryDisk();
  readonly lazy = new WorkingSet(this.disk, EMPTY_TOTALS, OPTIONS);
  eager = new MemoryTable();

  apply(operations: readonly Operation[]) {
    const items = operations.map((operation) => item(operation));
    const payload = { format: 7, elapsed: 0, workLimit: 100, items, time: 1 } as const;
    expect(applyPayload(this.lazy, payload, LIMITS)).toEqual(applyPayload(this.eager, payload, LIMITS));
    expect(this.lazy.totals()).toEqual(this.eager.totals());
    this.eager = this.eager.clone();
  }

  flush() {
    const flush = this.lazy.beginFlush();
    this.disk.write(flush);
    this.lazy.endFlush();
    expect(this.disk.digestOfRows()).toBe(this.lazy.totals().digest);
    return flush;
  }
}

it("when more than 1,024 holds are created, only 1,024 are kept without a database row, and the next disk write stores all open holds", () => {
  const pair = new Pair();
  const keys = Array.from({ length: HELD_MAX + 10 }, (_, at) => `${at}`);
  pair.apply(keys.map((key) => hold(key, "x")));
  expect(pair.lazy.newHolds.size).toBe(NEW_HOLDS_MAX);
  pair.apply(keys.filter((_, at) => at % 2 === 0).map((key) => resolve(key, "x")));
  pair.flush();
  expect(pair.lazy.totals().heldCounters).toBe(keys.length / 2);
});

it("a hold that is created and confirmed between two writes of the state to disk causes no read or write of hold rows", () => {
  const pair = new Pair();
  pair.apply([hold("other", "stored"), add("a", 1n, { once: "first", event: {} })]);
  pair.flush();
  const [idle, get] = [pair.flush(), vi.spyOn(pair.disk, "get")];
  pair.apply([hold("a", "x")]);
  pair.apply([resolve("a", "x")]);
  const [read, flush] = [get.mock.calls.map(([table]) => table.name), pair.flush()];
  for (const name of ["members", "events", "ends", "sums"]) {
    expect(read).not.toContain(name);
    expect(flush.get(name)).toEqual(idle.get(name) ?? "a table");
  }
});

it.each([4, 7] as const)(
  "a log entry of format %i that confirms a hold and reuses its ID gives the same state whether or not the hold was on disk",
  (format) => {
    const [lazy, eager] = [new WorkingSet(new MemoryDisk(), EMPTY_TOTALS, OPTIONS), new MemoryTable()].map(
      (table) => {
        const head = { format, elapsed: 0, time: 1 };
        applyPayload(table, { ...head, items: [item(hold("a", "x"))] }, LIMITS);
        const transaction = beginTransaction(table, head, LIMITS);
        const { writeSet, totals } = transaction;
        const counter = writeSet.at("a");
        keepHold(transaction, counter, "x", 2n);
        writeSet.putId(counter, "x", {
          isPresent: true,
          hold: { key: "a", at: 9, hold: { id: "x", by: 1n } },
        });
        writeSet.finish();
        return totals;
      },
    );
    expect(lazy).toEqual(eager);
  },
);
