import { describe, expect, it } from "vitest";
import { disksKeepTheirReserve, FLOOR_BYTES } from "../checkers/disks-keep-their-reserve.ts";
import { range } from "./batch.ts";
import { command, effects, entry, fake, hook, PLAIN, payload } from "./checkers/fakes.ts";
import { simulateFillingDisks } from "./filling-disks.ts";

describe("the simulated cluster on disks that fill up", () => {
  it("violates no invariant, and no node writes into its disk reserve", { timeout: 900_000 }, () => {
    const coverage = { refusals: 0, appliedWhenLow: 0, handovers: 0, appendsWhenFull: 0 };
    for (const seed of range(1, 30))
      expect(() => simulateFillingDisks(seed, coverage), `seed ${seed}`).not.toThrow();
    expect(Object.entries(coverage).filter(([, times]) => times === 0)).toEqual([]);
  });
});

describe("the checker of the disk reserve (free space in which a leader may only delete, down to a hard minimum)", () => {
  const DELETE = { operation: { kind: "delete", key: "a" } } as const;

  it.each([
    ["allows a leader that adds data above the reserve", true, PLAIN, 5, false],
    ["rejects a leader that adds data below the reserve", true, PLAIN, 3, true],
    ["allows a leader that deletes below the reserve", true, DELETE, 3, false],
    ["rejects a leader that deletes below the minimum of free space", true, DELETE, 0.9, true],
    ["allows a follower that appends just below the minimum of free space", false, PLAIN, 0.9, false],
    ["rejects a follower that appends far below the minimum of free space", false, PLAIN, 0.4, true],
  ])("%s", (_title, leads, written, floors, fires) => {
    const checker = disksKeepTheirReserve({
      reserveBytes: 4 * FLOOR_BYTES,
      freeBytes: () => floors * FLOOR_BYTES,
    });
    const write = { seq: 1, append: [entry(undefined, 1, payload([command(written)]))] };
    const trace = leads ? [{ kind: "entry", commands: 1, bytes: 1 } as const] : [];
    const check = (): void => hook(checker, "acted")(fake(1), effects({ write, trace }));
    if (fires) expect(check).toThrow("disks keep their reserve");
    else expect(check).not.toThrow();
  });
});
