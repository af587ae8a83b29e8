import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { KeyIndex } from "../../../../src/state-machine/storage/tables/key-index.ts";
import { cases } from "../../../support/cases.ts";

/** All values that have this hash, in ascending order. */
function lookUp(index: KeyIndex, hash: number): number[] {
  const values: number[] = [];
  for (let bucket = index.next(hash, -1); bucket >= 0; bucket = index.next(hash, bucket))
    values.push(index.value(bucket));
  return values.sort((a, b) => a - b);
}

describe("KeyIndex, a hash table from key hashes to row numbers", () => {
  it("finds the same values as a built-in Map after random insertions and removals, even if hashes collide", async () => {
    // Hashes near 0 form clusters that wrap around the end of the table.
    const anyHash = fc.oneof(fc.integer({ min: -6, max: 6 }), fc.integer());
    const anyHashes = fc.array(anyHash, { minLength: 40, maxLength: 40 });
    const anySteps = fc.array(fc.nat(39), { maxLength: 400, size: "max" });
    await fc.assert(
      fc.property(anyHashes, anySteps, (hashes, steps) => {
        const index = new KeyIndex(1);
        const hashByValue = new Map<number, number>();
        for (const step of steps) {
          const [hash, value] = [hashes[step] ?? 0, step + 1];
          if (hashByValue.delete(value)) index.remove(hash, value);
          else {
            hashByValue.set(value, hash);
            index.add(hash, value);
          }
        }
        expect(index.size).toBe(hashByValue.size);
        for (const hash of hashes) {
          const values = [...hashByValue.keys()].filter((value) => hashByValue.get(value) === hash);
          expect(lookUp(index, hash)).toEqual(values.sort((a, b) => a - b));
        }
      }),
      { numRuns: cases(200) },
    );
  });

  it("finds exactly the newest 3,000 of 20,000 inserted keys when the older keys are removed along the way", () => {
    const index = new KeyIndex(7);
    const hash = (serial: number): number => index.hash(`request-${serial}`);
    for (let serial = 1; serial <= 20_000; serial++) {
      index.add(hash(serial), serial);
      if (serial > 3_000) index.remove(hash(serial - 3_000), serial - 3_000);
    }
    expect(index.size).toBe(3_000);
    const serials = Array.from({ length: 20_000 }, (_, at) => at + 1);
    const held = serials.filter((serial) => lookUp(index, hash(serial)).includes(serial));
    expect([held.length, held[0], held.at(-1)]).toEqual([3_000, 17_001, 20_000]);
  });

  it("gives similar keys different hashes, which depend on the seed", () => {
    const keys = Array.from({ length: 10_000 }, (_, at) => `user:${at}`);
    const hashes = [new KeyIndex(1), new KeyIndex(2 ** 32 - 1)].flatMap((index) =>
      keys.map((key) => index.hash(key)),
    );
    expect(new Set(hashes).size).toBeGreaterThan(19_990);
  });

  it("throws when asked to remove a value that is not stored under the given hash", () => {
    const index = new KeyIndex(1);
    index.add(5, 1);
    expect(() => index.remove(5, 2)).toThrow("a removed key is in the index");
    expect(() => index.remove(6, 1)).toThrow("a removed key is in the index");
  });
});
