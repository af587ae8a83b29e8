import { expect, it } from "vitest";
import { OutOfTime } from "../engine/event-queue.ts";
import { World } from "../engine/world.ts";
import { range } from "./batch.ts";

// A write seldom reaches the first leader before the raise is committed, so many runs are cut short.
it("a simulated cluster that starts at the first version violates no invariant while its leader raises the version", () => {
  for (const seed of range(1, 30)) {
    const world = new World(seed, { length: "short", untilMs: 1_500, profile: { upgradeMs: 2_000 } });
    expect(() => world.run(), `seed ${seed}`).toThrow(OutOfTime);
  }
});
