import { expect, it } from "vitest";
import { World } from "./world.ts";

it.each([1, 60])(
  "applies each racing change of a webhook once, with seed %i",
  { timeout: 300_000 },
  (seed) => {
    const world = new World(seed, { length: "short", profile: { webhookOperators: 3 } });
    expect(() => world.run()).not.toThrow();
  },
);
