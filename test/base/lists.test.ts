import * as fc from "fast-check";
import { expect, it } from "vitest";
import { insertSorted, joined, takeAll } from "../../src/base/index.ts";
import { ownSeed } from "../support/cases.ts";

const numbers = fc.array(fc.integer({ min: -5, max: 5 }), { maxLength: 7 });

it("on random arrays, insertSorted equals a sort, joined equals a concatenation, and takeAll returns all items and empties the array", async () => {
  await fc.assert(
    fc.property(numbers, numbers, (first, second) => {
      const sorted: number[] = [];
      for (const value of first) insertSorted(sorted, value);
      expect(sorted).toEqual(first.toSorted((a, b) => a - b));
      expect(joined(first, second)).toEqual([...first, ...second]);
      const list = [...first];
      const taken = takeAll(list);
      list.push(9);
      expect([taken, list]).toEqual([first, [9]]);
    }),
    { seed: ownSeed(1) },
  );
});
