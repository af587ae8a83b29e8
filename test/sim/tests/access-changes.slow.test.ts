import { expect, it } from "vitest";
import { sized } from "../../support/cases.ts";
import { World } from "../engine/world.ts";

it.each(sized([1], [1, 2, 3, 4]))(
  "a retried write counts once in a simulated cluster whose access rules change between attempts (seed %i)",
  { timeout: 300_000 },
  (seed) => {
    const world = new World(seed, { length: "short", profile: { accessEveryMs: 100 } });
    expect(() => world.run()).not.toThrow();
  },
);
