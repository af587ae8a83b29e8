/** The memory limit of the working set. */

import { describe, expect, it } from "vitest";
import { Prng } from "../../../../src/base/index.ts";
import {
  applyPayload,
  type Change,
  type CounterRow,
  EMPTY_TOTALS,
  LIMITS,
  WorkingSet,
} from "../../../../src/state-machine/index.ts";
import { MemoryDisk } from "../../kits/memory-disk.ts";

/** About 200 counters fit. */
const BYTES_MAX = 20_000;
const KEYS = Array.from({ length: 2_000 }, (_, at) => `k${at}`);

class CountingDisk extends MemoryDisk {
  reads = 0;

  override counter(key: string): CounterRow | undefined {
    this.reads++;
    return super.counter(key);
  }
}

function add(key: string): Change {
  return { kind: "add", key, by: 1n };
}

function perform(table: WorkingSet, changes: readonly Change[]): void {
  const items = changes.map((operation) => ({ kind: "command", command: { operation } }) as const);
  applyPayload(table, { format: 2, elapsed: 1, items }, LIMITS);
}

/** A working set whose disk has the value 1 for each of {@link KEYS}. */
function filled(): { readonly table: WorkingSet; readonly disk: CountingDisk } {
  const disk = new CountingDisk();
  const table = new WorkingSet(disk, EMPTY_TOTALS, { bytesMax: BYTES_MAX, seed: 1 });
  perform(table, KEYS.map(add));
  disk.write(table.beginFlush());
  table.endFlush();
  table.evict();
  return { table, disk };
}

describe("the counter cache, with ten times more counters on disk than fit in it", () => {
  it("stays within its byte limit under random increments and reads, and every read returns the counter's latest value", () => {
    const { table, disk } = filled();
    const random = new Prng(1);
    const values = new Map(KEYS.map((key) => [key, 1n]));
    for (let entry = 0; entry < 1_000; entry++) {
      const keys = Array.from({ length: 10 }, () => random.pick(KEYS));
      perform(table, keys.map(add));
      for (const key of keys) values.set(key, (values.get(key) ?? 0n) + 1n);
      expect(table.bytes).toBeLessThanOrEqual(BYTES_MAX);
      const key = random.chance(0.5) ? random.pick(KEYS) : `absent${entry}`;
      expect(table.read(key)?.value).toBe(values.get(key));
      expect(table.bytes).toBeLessThanOrEqual(BYTES_MAX);
      if (!table.needsFlush) continue;
      disk.write(table.beginFlush());
      table.endFlush();
    }
    const cached = KEYS.filter((key) => table.counterRows.find(key) >= 0).length;
    expect(cached).toBeGreaterThan(KEYS.length / 20);
    expect(cached).toBeLessThanOrEqual(KEYS.length / 9);
    expect(KEYS.map((key) => table.read(key)?.value)).toEqual([...values.values()]);
  });

  it("does not evict a frequently read counter", () => {
    const { table, disk } = filled();
    let misses = 0;
    for (const key of KEYS) {
      table.read(key);
      const before = disk.reads;
      table.read("k0");
      misses += disk.reads - before;
    }
    expect(misses).toBe(0);
  });

  it("keeps changed and deleted counters, even beyond its byte limit, until they have been flushed to disk", () => {
    const { table, disk } = filled();
    const expected: (bigint | undefined)[] = KEYS.map(() => 1n);
    const change = (from: number, to: number): void => {
      for (let at = from; at < to; at++) {
        perform(table, [at % 2 === 0 ? add(`k${at}`) : { kind: "delete", key: `k${at}` }]);
        expected[at] = at % 2 === 0 ? (expected[at] ?? 0n) + 1n : undefined;
      }
    };
    const expectValues = (): void => expect(KEYS.map((key) => table.read(key)?.value)).toEqual(expected);
    change(0, 600);
    expectValues();
    const flush = table.beginFlush();
    // Some counters change again while the flush is running.
    change(300, 900);
    expectValues();
    disk.write(flush);
    table.endFlush();
    expectValues();
    expect(table.isFull).toBe(true);
    disk.write(table.beginFlush());
    table.endFlush();
    expectValues();
    expect([table.isFull, table.needsFlush, table.dirtyRows]).toEqual([false, false, 0]);
    expect(table.bytes).toBeLessThanOrEqual(BYTES_MAX);
  });
});
