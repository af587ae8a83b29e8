import { expect, it } from "vitest";
import { sized } from "../../support/cases.ts";
import { World } from "../engine/world.ts";
import { range } from "./batch.ts";

it("counters match the reference model when clients set a stock level that has open reservations", {
  timeout: 300_000,
}, () => {
  for (const seed of range(sized(4, 1), 4)) {
    const profile = { billing: 0.6, stockCounts: true, sqlite: seed === 4 };
    expect(() => new World(seed, { length: "short", profile }).run(), `seed ${seed}`).not.toThrow();
  }
});
