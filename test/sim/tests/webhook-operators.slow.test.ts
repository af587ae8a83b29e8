import { expect, it } from "vitest";
import { sized } from "../../support/cases.ts";
import { World } from "../engine/world.ts";

it.each(sized([1], [1, 60]))(
  "a simulated cluster applies each change once when three operators edit a webhook concurrently (seed %i)",
  { timeout: 300_000 },
  (seed) => {
    const world = new World(seed, { length: "short", profile: { webhookOperators: 3 } });
    expect(() => world.run()).not.toThrow();
  },
);
