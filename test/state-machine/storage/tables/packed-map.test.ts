import { expect, it, onTestFinished, vi } from "vitest";
import { Prng } from "../../../../src/base/index.ts";
import { KeyIndex } from "../../../../src/state-machine/storage/tables/key-index.ts";
import { PackedMap } from "../../../../src/state-machine/storage/tables/packed-map.ts";

/** Code units that share some of their bits, or resemble a part of another's encoding. */
const UNITS = [
  "\0",
  "\u0001",
  "\u007f",
  "\u0080",
  "\u00ff",
  "\u017f",
  "\u407f",
  "\u4080",
  "\ud800",
  "\uffff",
];

it.each(["differ", "collide"])(
  "a packed map returns the same values as a built-in Map if the hashes of its keys %s",
  (hashes) => {
    if (hashes === "collide") vi.spyOn(KeyIndex.prototype, "hash").mockReturnValue(7);
    onTestFinished(() => void vi.restoreAllMocks());
    const [prng, map, model] = [new Prng(1), new PackedMap(1), new Map<string, number>()];
    for (let step = 1; step <= 3_000; step++) {
      const key = Array.from({ length: prng.between(0, 3) }, () => prng.pick(UNITS)).join("");
      const position = map.open(key);
      expect(map.get(position)).toBe(model.get(key) ?? 0);
      if (prng.chance(0.3)) continue;
      map.set(position, -step);
      model.set(key, -step);
    }
  },
);
