import { expect, it } from "vitest";
import { World } from "../engine/world.ts";
import { range } from "./batch.ts";

it("simulated runs with Redis strings and hashes violate no invariant, in memory and in SQLite", {
  timeout: 900_000,
}, () => {
  for (const seed of range(1, 16)) {
    const profile = { smallValues: 0.7, sqlite: seed % 4 === 0 };
    expect(() => new World(seed, { length: "short", profile }).run(), `seed ${seed}`).not.toThrow();
  }
});
