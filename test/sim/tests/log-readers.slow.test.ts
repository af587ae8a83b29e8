import { expect, it } from "vitest";
import { sized } from "../../support/cases.ts";
import { World } from "../engine/world.ts";
import { logReaders } from "../workloads/log-readers.ts";

it("backup schedules get exactly the committed log from a simulated cluster with faults", {
  timeout: 600_000,
}, () => {
  const seen = new Set<string>();
  for (let seed = 1; seed <= sized(6, 40); seed++) {
    const readers = logReaders(seed);
    expect(
      () => new World(seed, { length: "short", observers: [readers] }).run(),
      `seed ${seed}`,
    ).not.toThrow();
    for (const name of readers.seen.keys()) seen.add(name);
  }
  expect([...seen].sort()).toEqual([
    "behind",
    "gone",
    "ok",
    "pages from the disk",
    "reads during a truncation",
    "reads during an installation",
  ]);
});
