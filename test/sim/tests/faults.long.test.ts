import { describe, expect, it } from "vitest";
import { type FaultId, Faults } from "../engine/faults.ts";
import { World } from "../engine/world.ts";

function faults(only?: readonly FaultId[]): Faults {
  const set = only === undefined ? undefined : new Set(only);
  return new Faults({ seed: 7, only: set, now: () => 5, note: () => undefined });
}

describe("the simulator's list of faults", () => {
  it("numbers faults per kind, and gives a fault the same random numbers even if other faults are left out", () => {
    const one = faults();
    one.due("crash");
    one.due("pause");
    const second = one.due("crash");
    const other = faults(["crash 2"]);
    expect(other.due("crash")).toBeUndefined();
    const same = other.due("crash");
    expect(second?.id).toBe("crash 2");
    expect(same?.id).toBe("crash 2");
    expect(same?.prng.next()).toBe(second?.prng.next());
    expect(one.due("crash")?.prng.next()).not.toBe(one.due("pause")?.prng.next());
  });

  it("lists a scheduled crash that took effect, with its first description, and omits a scheduled pause that never did", () => {
    const list = faults();
    const crash = list.due("crash");
    list.due("pause");
    crash?.note("n1 crashes");
    crash?.note("n1 starts again");
    expect(list.happened).toEqual([{ id: "crash 1", atMs: 5, what: "n1 crashes" }]);
  });
});

describe("a replay of a seed with a subset of its faults", () => {
  it("injects only the selected faults, at their original times", () => {
    const profile = {
      crashEveryMs: 300,
      pauseEveryMs: 300,
      partitionEveryMs: 300,
      changeEveryMs: 0,
      faultyMs: 2_500,
      clients: 3,
      thinkMs: 30,
      diskMs: 3,
    } as const;
    const length = "short";
    const whole = new World(3, { profile, length });
    whole.run();
    const kept = whole.faults.filter(({ id }) => id.startsWith("crash ")).slice(0, 3);
    expect(kept).toHaveLength(3);
    const part = new World(3, { profile, length, only: new Set(kept.map(({ id }) => id)) });
    part.run();
    // One may find a process down that another fault would have started, and then has not happened.
    expect(part.faults.length).toBeGreaterThan(0);
    const moments = kept.map(({ id, atMs }) => ({ id, atMs }));
    for (const { id, atMs } of part.faults) expect(moments).toContainEqual({ id, atMs });
  });

  it("gives the original trace if every fault is selected", () => {
    const whole = new World(11);
    const { traceHash } = whole.run();
    const all = new Set(whole.faults.map(({ id }) => id));
    expect(all.size).toBeGreaterThan(3);
    const noted = new World(11, { only: all });
    expect(noted.run().traceHash).toBe(traceHash);
  });
});
