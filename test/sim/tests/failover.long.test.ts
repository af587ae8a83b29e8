import { describe, expect, it } from "vitest";
import { releasedReducer } from "../engine/released.ts";
import { type Death, type Outage, outage, summary } from "./failover.ts";

const SYNCS_MS = [1, 10, 50, 100, 200, 300, 400, 700, 1_000] as const;
const SEEDS = 40;

function outages(death: Omit<Death, "seed">, seeds: number = SEEDS): readonly Outage[] {
  return Array.from({ length: seeds }, (_, seed) => outage({ seed, ...death }));
}

describe("after the leader of a simulated cluster dies", () => {
  const all: Outage[] = [];

  it.each(SYNCS_MS)("writes resume within a few fsync times if an fsync takes %s ms", (syncMs) => {
    const some = outages({ syncMs });
    all.push(...some);
    const { p50, p99 } = summary(some);
    expect(p50).toBeLessThanOrEqual(500 + 4 * syncMs);
    expect(p99).toBeLessThanOrEqual(2_000 + 8 * syncMs);
  });

  it("at least 98% of the elections need only one term, across all disk speeds", () => {
    expect(summary(all).atOnce).toBeGreaterThanOrEqual(0.98);
  });

  it.each([1, 300, 1_000])(
    "without closing its connections, writes still resume within a few fsync times if an fsync takes %s ms",
    (syncMs) => {
      const { p50, p99 } = summary(outages({ syncMs, silent: true }));
      expect(p50).toBeLessThanOrEqual(500 + 4 * syncMs);
      expect(p99).toBeLessThanOrEqual(2_000 + 8 * syncMs);
    },
  );
});

describe("a failover in a mixed-version cluster", () => {
  it("is no slower with one old and one current survivor than with two old survivors", async (context) => {
    const released = await releasedReducer(context);
    const death = { syncMs: 200, victim: "n3" };
    const before = summary(outages({ ...death, cores: { n1: released, n2: released, n3: released } }, 60));
    for (const old of ["n1", "n2"]) {
      const mixed = summary(outages({ ...death, cores: { [old]: released } }, 60));
      expect(mixed.p50, `${old} is old`).toBeLessThanOrEqual(before.p50);
      expect(mixed.p90, `${old} is old`).toBeLessThanOrEqual(before.p90);
      expect(mixed.atOnce, `${old} is old`).toBeGreaterThanOrEqual(before.atOnce);
    }
  });
});
