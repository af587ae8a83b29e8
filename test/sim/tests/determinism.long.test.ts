import { describe, expect, it } from "vitest";
import { differenceOf, SAME_AGAIN } from "../checkers/same-seed-same-trace.ts";
import type { Profile } from "../engine/profile.ts";
import { World } from "../engine/world.ts";
import { type Trial, tryCase } from "../tool/trial.ts";

const MINUTES = 300_000;

function run(seed: number, profile: Partial<Profile>): Trial {
  return tryCase({ seed, profile: { ...new World(seed).profile, ...profile } });
}

/** Seeds of short runs: a long one takes as long as a hundred of them. */
function shortSeeds({ from, count }: { readonly from: number; readonly count: number }): readonly number[] {
  const seeds = Array.from({ length: 100 }, (_, at) => from + at);
  return seeds.filter((seed) => new World(seed).profile.length === "short").slice(0, count);
}

describe("the determinism of the simulator (I21)", () => {
  it.each([
    { kind: "with its default profile", from: 1, count: 4, profile: {} },
    { kind: "with the real codec", from: 50, count: 2, profile: { codec: true } },
    { kind: "with SQLite", from: 100, count: 1, profile: { sqlite: true } },
    { kind: "with the real codec and SQLite", from: 150, count: 1, profile: { codec: true, sqlite: true } },
  ])("two runs of a seed give identical traces $kind", { timeout: MINUTES }, (part) => {
    const { profile } = part;
    const seeds = shortSeeds(part);
    const traces = seeds.map((seed) => {
      const first = run(seed, profile);
      expect(differenceOf(first, run(seed, profile))).toBeUndefined();
      expect(first.result, first.broken?.message).toBeDefined();
      return first.result?.traceHash;
    });
    expect(new Set(traces).size).toBe(seeds.length);
  });

  it("the comparison of two runs reports a different trace hash, or a violation in only one run", () => {
    const one = tryCase({ seed: 5 }, { untilMs: 100 });
    const result = { seed: 5, events: 1, virtualMs: 1, committed: 1, traceHash: 1, coverage: {} };
    const first = { ...one, result: result as NonNullable<typeof one.result> };
    expect(differenceOf(first, first)).toBeUndefined();
    const second = { ...first, result: { ...first.result, traceHash: 2 } };
    expect(differenceOf(first, second)).toContain(SAME_AGAIN);
    const broken = { result: undefined, broken: { message: "I1: two lead", atMs: 3 } };
    expect(differenceOf(first, broken)).toContain("two lead");
  });
});
