import { expect, it } from "vitest";
import { hash52, Prng } from "../../../src/base/index.ts";
import { World } from "../engine/world.ts";
import { MASS_KINDS } from "../workloads/mass-deadlines.ts";
import { range } from "./batch.ts";
import { type Night, simulateMidnight, WAIT_MS_MAX } from "./midnight.ts";

function drawNight(seed: number): Night {
  const prng = new Prng(hash52([seed, "night"]));
  const others = MASS_KINDS.filter(() => prng.chance(0.4)).map((kind) => [kind, prng.between(100, 1_000)]);
  const fault = prng.pick([undefined, undefined, "failover", "restart"] as const);
  // The log time stands still during a restart, so the idempotency keys would not be due.
  const skipped = fault === "restart" && { retries: 0 };
  return {
    seed,
    due: { ...Object.fromEntries(others), ...skipped, counters: prng.between(1, 2_000) },
    rowMs: prng.pick([0.01, 0.02, 0.03]),
    // After a fault, the slow node could lead.
    slowFactor: fault === undefined ? prng.pick([1, 3, 6]) : 1,
    probeMs: prng.pick([undefined, 2, 10]),
    fault,
  };
}

it.each([...range(1, 12)])(
  "a simulated cluster keeps latency under 75 ms and removes all rows within 5 s when many expire at once (seed %i)",
  { timeout: 300_000 },
  (seed) => {
    const { waitsMs, holdsMs, drainMs, lagMs } = simulateMidnight(drawNight(seed));
    expect(waitsMs.at(-1) ?? 0).toBeLessThan(WAIT_MS_MAX);
    expect(holdsMs).toBeLessThan(1_000);
    expect(lagMs).toBeLessThan(1_000);
    expect(drainMs).toBeLessThan(5_000);
  },
);

it.each([...range(1, 6)])(
  "a simulated cluster with round trips of 10 to 100 ms keeps latency low and removes a mass of expired rows within 5 s (seed %i)",
  { timeout: 300_000 },
  (seed) => {
    const roundTripMs = new Prng(hash52([seed, "distance"])).between(10, 100);
    const { waitsMs, holdsMs, drainMs } = simulateMidnight({ ...drawNight(seed), roundTripMs });
    // A new leader first commits an entry of its own term.
    expect(waitsMs.at(-1) ?? 0).toBeLessThan(3 * roundTripMs + WAIT_MS_MAX);
    expect(holdsMs).toBeLessThan(2_000);
    expect(drainMs).toBeLessThan(5_000);
  },
);

it.each([...range(1, 12)])(
  "a simulated cluster violates no invariant under random faults while many expired rows await removal (seed %i)",
  { timeout: 300_000 },
  (seed) => {
    const world = new World(seed, { length: "short", profile: { massRows: 240, rowMs: 0.1 } });
    expect(() => world.run()).not.toThrow();
  },
);
