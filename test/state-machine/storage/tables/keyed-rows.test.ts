import * as fc from "fast-check";
import { describe, expect, it, vi } from "vitest";
import { hash52, Prng } from "../../../../src/base/index.ts";
import { EMPTY_TOTALS } from "../../../../src/state-machine/index.ts";
import { IdOrder } from "../../../../src/state-machine/storage/tables/id-order.ts";
import { keyedTable } from "../../../../src/state-machine/storage/tables/keyed-rows.ts";
import { cases } from "../../../support/cases.ts";
import { MemoryDisk } from "../../kits/memory-disk.ts";

type Values = [amount: bigint, note: string];

const NOTES = keyedTable<Values>({
  name: "notes",
  format: 1,
  schema: "",
  columns: ["key", "id", "amount", "note"],
  hasBigints: true,
  decodeValues: ([amount, note]) =>
    typeof amount === "bigint" && typeof note === "string" ? [amount, note] : undefined,
  valueBytes: ([, note]) => note.length,
  hash: ({ set, id, values }) => hash52(["notes", set, id, ...values.map(String)]),
});

const IDS = ["a", "b", "c", "d"];
const anyStep = fc.record({
  kind: fc.constantFrom("add", "add", "add", "delete", "deleteLowest", "flush", "flush", "flush"),
  set: fc.constantFrom("k", "l"),
  id: fc.constantFrom(...IDS),
});

describe("table rows that are grouped under a counter key", () => {
  it("match a Map in lookups, sorted pages and deletions while random changes interleave with the steps of a flush to disk", async () => {
    const property = fc.property(fc.array(anyStep, { maxLength: 60, size: "max" }), (steps) => {
      const disk = new MemoryDisk();
      const rows = NOTES.open(disk, EMPTY_TOTALS, { bytesMax: 0, seed: 1 });
      const flushSteps = (function* flushForever() {
        for (;;) {
          const changes = structuredClone(rows.beginFlush());
          yield;
          yield NOTES.write(changes, disk.writer(NOTES));
          yield rows.endFlush();
        }
      })();
      const model = new Map<string, Values>();
      for (const [at, { kind, set, id }] of steps.entries()) {
        if (kind === "flush") flushSteps.next();
        else if (kind === "add") {
          rows.add(set, id, BigInt(at), `note ${at}`);
          model.set(set + id, [BigInt(at), `note ${at}`]);
        } else if (kind === "delete") {
          rows.delete(set, id);
          model.delete(set + id);
        } else {
          const deleted: unknown[] = [];
          rows.deleteLowest(set, 2, (...row) => deleted.push(row));
          const lowest = IDS.filter((one) => model.has(set + one)).slice(0, 2);
          expect(deleted).toEqual(lowest.map((one) => [one, model.get(set + one)]));
          for (const one of lowest) model.delete(set + one);
        }
        expect(IDS.map((one) => rows.get(set, one))).toEqual(IDS.map((one) => model.get(set + one)));
        const later = IDS.filter((one) => one > id && model.has(set + one)).slice(0, 2);
        expect(rows.page(set, id, 2)).toEqual(
          later.map((one) => ({ set, id: one, values: model.get(set + one) })),
        );
      }
    });
    await fc.assert(property, { numRuns: cases(200) });
  });

  it.each(["delete", "deleteLowest"])(
    "are not read from disk again by every later page query once %s() has removed them in memory",
    (kind) => {
      const disk = new MemoryDisk();
      const rows = NOTES.open(disk, EMPTY_TOTALS, { bytesMax: 0, seed: 1 });
      const flush = (): void => {
        NOTES.write(rows.beginFlush(), disk.writer(NOTES));
        rows.endFlush();
      };
      for (let id = 1_000; id <= 1_500; id++) rows.add("k", `${id}`, 1n, "");
      flush();
      const range = vi.spyOn(disk, "range");
      for (let id = 1_000; id < 1_500; id++) {
        if (kind === "delete") rows.delete("k", `${id}`);
        else rows.deleteLowest("k", 1, () => undefined);
        expect(rows.page("k", "", 1)).toMatchObject([{ id: `${id + 1}` }]);
      }
      expect(range.mock.results.flatMap(({ value }) => value).length).toBeLessThan(5_000);
      for (const id of ["1100", "1200"]) rows.add("k", id, 1n, "");
      flush();
      rows.delete("k", "1100");
      expect(rows.page("k", "", 1)).toMatchObject([{ id: "1200" }]);
    },
  );
});

describe("the sorted index of row IDs that are not yet written to disk", () => {
  it.each([40, 1_000])(
    "returns correctly sorted pages while up to %i IDs are added and removed, and checks under 30 IDs per page on average",
    (count) => {
      const random = new Prng(count);
      const anyId = (): string => `${random.between(1, count)}`;
      const ids = new Set(Array.from({ length: count }, anyId));
      const order = new IdOrder(ids);
      let checks = 0;
      const exists = (id: string): boolean => {
        checks++;
        return ids.has(id);
      };
      for (let step = 0; step < 1_000; step++) {
        const [id, after] = [anyId(), random.pick(["", anyId()])];
        ids.add(id);
        for (let copies = random.pick([1, 1, 1, 20]); copies > 0; copies--) order.add(id);
        const page = order.page(after, 3, exists);
        expect(page).toEqual(
          [...ids]
            .filter((one) => one > after)
            .sort()
            .slice(0, 3),
        );
        if (random.chance(0.25)) for (const one of page) ids.delete(one);
      }
      expect(checks).toBeLessThan(30_000);
    },
  );
});
