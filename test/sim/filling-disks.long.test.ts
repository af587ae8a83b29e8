import { describe, expect, it } from "vitest";
import { range } from "./batch.ts";
import { disksKeepTheirReserve, FLOOR_BYTES } from "./checkers/disks-keep-their-reserve.ts";
import { command, effects, entry, fake, hook, PLAIN, payload } from "./fakes.ts";
import { simulateFillingDisks } from "./filling-disks.ts";

describe("the simulated cluster on disks that fill up", () => {
  it("keeps every promise and every reserve", { timeout: 900_000 }, () => {
    const coverage = { refusals: 0, appliedWhenLow: 0, handovers: 0, appendsWhenFull: 0 };
    for (const seed of range(1, 30))
      expect(() => simulateFillingDisks(seed, coverage), `seed ${seed}`).not.toThrow();
    expect(Object.entries(coverage).filter(([, times]) => times === 0)).toEqual([]);
  });
});

describe("the checker of reserves", () => {
  const DELETE = { operation: { kind: "delete", key: "a" } } as const;

  it.each([
    ["a leader that adds data above the reserve", true, PLAIN, 5, false],
    ["a leader that adds data below the reserve", true, PLAIN, 3, true],
    ["a leader that deletes below the reserve", true, DELETE, 3, false],
    ["a leader that deletes below the floor", true, DELETE, 0.9, true],
    ["a follower just below the floor", false, PLAIN, 0.9, false],
    ["a follower far below the floor", false, PLAIN, 0.4, true],
  ])("judges %s", (_title, leads, written, floors, fires) => {
    const checker = disksKeepTheirReserve({
      reserveBytes: 4 * FLOOR_BYTES,
      freeBytes: () => floors * FLOOR_BYTES,
    });
    const write = { seq: 1, append: [entry(undefined, 1, payload([command(written)]))] };
    const trace = leads ? [{ kind: "entry", commands: 1, bytes: 1 } as const] : [];
    const check = (): void => hook(checker, "drained")(fake(1), effects({ write, trace }));
    if (fires) expect(check).toThrow("disks keep their reserve");
    else expect(check).not.toThrow();
  });
});
