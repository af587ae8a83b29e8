import * as fc from "fast-check";
import { expect, it } from "vitest";
import { SmallMap } from "../../../../src/state-machine/storage/tables/small-map.ts";
import { ownSeed } from "../../../support/cases.ts";

const KEYS = ["", "a", "b"];

it("a small map has the same entries as a built-in Map, in the same order, after any sets and deletes", async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.constantFrom(...KEYS), fc.boolean()), { maxLength: 12 }), (steps) => {
      const [map, model] = [new SmallMap<number>(), new Map<string, number>()];
      for (const [value, [key, isSet]] of steps.entries()) {
        for (const one of [map, model]) {
          if (isSet) one.set(key, value);
          else one.delete(key);
        }
        const visited: [string, number][] = [];
        map.forEach((known, name) => void visited.push([name, known]));
        expect(visited).toEqual([...model]);
        expect([...map.values()]).toEqual([...model.values()]);
        expect(map.size).toBe(model.size);
        expect(KEYS.map((name) => map.get(name))).toEqual(KEYS.map((name) => model.get(name)));
      }
    }),
    { seed: ownSeed(1), numRuns: 300 },
  );
});
