import { expect, it } from "vitest";
import type { Observer } from "../engine/observer.ts";
import type { SimDisk } from "../engine/sim-disk.ts";
import { World } from "../engine/world.ts";
import { range } from "./batch.ts";

it("simulated runs violate no invariant while nodes cache only a few applied entries (P15)", {
  timeout: 900_000,
}, () => {
  for (const seed of range(1, 40)) {
    const profile = { cachedEntries: 4 ** (seed % 3) };
    expect(() => new World(seed, { length: "short", profile }).run(), `seed ${seed}`).not.toThrow();
  }
});

it("simulated runs violate no invariant while restarts read only the latest log segments", {
  timeout: 900_000,
}, () => {
  const disks = new Set<SimDisk>();
  const observers: Partial<Observer>[] = [{ started: ({ disk }) => disks.add(disk) }];
  for (const seed of range(41, 56)) {
    const profile = { cachedEntries: 4, segmentBytes: 700, crashEveryMs: 400 };
    const world = new World(seed, { length: "short", profile, observers });
    expect(() => world.run(), `seed ${seed}`).not.toThrow();
  }
  expect([...disks].reduce((sum, { shortStarts }) => sum + shortStarts, 0)).toBeGreaterThan(20);
});
