/** The differential tests, for a range of seeds. */

import { afterAll, expect, it } from "vitest";
import { LIMITS, type Limits } from "../../../src/counter/index.ts";
import { requires } from "../../support/capability.ts";
import { checkOutRelease, SECOND_RELEASE } from "../../support/released.ts";
import { compareWithRelease } from "./comparison.ts";
import { CAPACITY_CASES, CASES, Coverage } from "./coverage.ts";
import { loadRelease } from "./released.ts";

const TINY: Limits = {
  ...LIMITS,
  windowMs: 100,
  floorMs: 20,
  capacity: 4,
  sessionsMax: 3,
  sessionPendingMax: 4,
  idsRemoved: 2,
  expiredRemoved: 1,
};
const SMALL: Limits = {
  ...TINY,
  windowMs: 400,
  capacity: 40,
  sessionsMax: 12,
  idsRemoved: 7,
  expiredRemoved: 5,
};

const ENTRIES = 150;
/** Each case must be reached this often, so that it meets several states of the cache and of a flush. */
const REACHED_MIN = 3;

/** @param seeds - how many seeds to try with each set of small limits. Production limits need larger entries, and get half. */
export function differentialTests(firstSeed: number, seeds: number): void {
  let checkout: ReturnType<typeof checkOutRelease> | undefined;
  afterAll(() => checkout?.remove());

  it.for([
    { name: "tiny", limits: TINY, count: seeds, cases: [...CASES, ...CAPACITY_CASES] },
    { name: "small", limits: SMALL, count: seeds, cases: [...CASES, ...CAPACITY_CASES] },
    { name: "production", limits: LIMITS, count: seeds / 2, cases: CASES },
  ])(
    "agrees with the release through evictions, flushes and crashes, with $name limits",
    async ({ limits, count, cases }, context) => {
      requires(context, "history");
      checkout ??= checkOutRelease(SECOND_RELEASE.commit);
      const program = await loadRelease(checkout.folder);
      const coverage = new Coverage();
      // Each set of limits has its own seeds, and so its own mixes of commands.
      const from = firstSeed + 1_000 * limits.idsRemoved;
      for (let seed = from; seed < from + count; seed++)
        compareWithRelease({ program, seed, limits, entries: ENTRIES, coverage });
      expect(cases.filter((name) => (coverage.counts.get(name) ?? 0) < REACHED_MIN)).toEqual([]);
    },
  );
}
