import { expect, it } from "vitest";
import { range } from "./batch.ts";
import { World } from "./world.ts";

it("keeps every promise while nodes hold only a few applied entries in memory (P15)", {
  timeout: 900_000,
}, () => {
  for (const seed of range(1, 40)) {
    const profile = { cachedEntries: 4 ** (seed % 3) };
    expect(() => new World(seed, { length: "short", profile }).run(), `seed ${seed}`).not.toThrow();
  }
});
