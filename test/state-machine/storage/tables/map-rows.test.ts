import { expect, it } from "vitest";
import { Prng } from "../../../../src/base/index.ts";
import { type MapChanges, MapRows, mapTable } from "../../../../src/state-machine/storage/tables/map-rows.ts";
import type { StoredRows } from "../../../../src/state-machine/storage/tables/table.ts";

interface Row {
  readonly key: number;
  readonly size: number;
}

const TABLE = mapTable<Row>({
  name: "rows",
  format: 1,
  schema: "",
  columns: ["key", "size"],
  encode: ({ key, size }) => [key, size],
  decode: () => undefined,
  bytes: ({ size }) => size,
  hash: () => 0,
});

function open(cacheBytes: number) {
  const disk = new Map<number, Row>();
  const reads: number[] = [];
  const get = (_: unknown, key: number) => {
    reads.push(key);
    return disk.get(key);
  };
  const write = ({ deleted, values }: MapChanges): void => {
    for (const key of deleted) disk.delete(Number(key));
    for (let at = 0; at < values.length; at += 3)
      disk.set(Number(values[at]), { key: Number(values[at]), size: Number(values[at + 1]) });
  };
  return { rows: new MapRows(TABLE, { get } as unknown as StoredRows, cacheBytes), reads, write };
}

it.each([0, 700, 1e6])(
  "the rows of a map table stay current during and after flushes, and their cache stays within %i bytes",
  (cacheBytes) => {
    const { rows, write } = open(cacheBytes);
    const [prng, model] = [new Prng(1), new Map<number, Row | undefined>()];
    let running: MapChanges | undefined;
    for (let step = 0; step < 5_000; step++) {
      const key = prng.between(0, 11);
      if (prng.chance(0.4)) {
        model.set(key, prng.chance(0.3) ? undefined : { key, size: prng.between(1, 99) });
        rows.put(key, model.get(key));
      } else if (prng.chance(0.8)) expect(rows.get(key)).toEqual(model.get(key));
      else if (running === undefined) running = rows.beginFlush();
      else {
        write(running);
        rows.endFlush();
        running = undefined;
        expect(rows.unflushedBytes === 0).toBe(rows.dirtyRows === 0);
      }
      rows.verify();
      expect(rows.bytes - rows.unflushedBytes).toBeGreaterThanOrEqual(0);
      expect(rows.bytes - rows.unflushedBytes).toBeLessThanOrEqual(cacheBytes);
    }
  },
);

it.each([
  [1e6, []],
  [0, [1, 1]],
])(
  "with a cache of %i bytes, two lookups of a flushed row read the keys %j from the disk",
  (cacheBytes, expected) => {
    const { rows, reads, write } = open(cacheBytes);
    rows.put(1, { key: 1, size: 5 });
    write(rows.beginFlush());
    rows.endFlush();
    for (const _ of [1, 2]) expect(rows.get(1)).toEqual({ key: 1, size: 5 });
    expect(reads).toEqual(expected);
  },
);
