/** All times are virtual, so the results do not depend on this machine. */

import { describe, expect, it } from "vitest";
import { BUDGET_VERSION } from "../../src/base/index.ts";
import { MASS_KINDS } from "./mass-deadlines.ts";
import { type Morning, type Night, simulateMidnight, WAIT_MS_MAX } from "./midnight.ts";

/** A counter has two rows, so 4,000 counters are 240 ms of work. */
function simulate(night: Pick<Night, "due"> & Partial<Night>): Morning {
  return simulateMidnight({ seed: 1, rowMs: 0.03, probeMs: 4, ...night });
}

describe("a simulated cluster whose rows fall due together", { timeout: 300_000 }, () => {
  it("answers every request promptly, and releases the holds first", () => {
    const { waitsMs, holdsMs, drainMs } = simulate({ due: { counters: 4_000, holds: 500 } });
    expect(waitsMs.length).toBeGreaterThan(50);
    expect(waitsMs.at(-1)).toBeLessThan(WAIT_MS_MAX);
    expect(holdsMs).toBeLessThan(150);
    expect(drainMs).toBeLessThan(1_500);
  });

  it.each(MASS_KINDS)("removes without traffic: %s", (kind) => {
    // The counter causes the entry that shows the idempotency keys to have expired.
    const due = { ...(kind === "retries" && { counters: 1 }), [kind]: kind === "plans" ? 500 : 2_000 };
    expect(simulate({ due, probeMs: undefined, size: 1 }).drainMs).toBeLessThan(800);
  });

  it("shrinks the slices on a slow machine", () => {
    const { waitsMs } = simulate({ due: { counters: 4_000 }, rowMs: 0.1, size: 1 });
    expect(waitsMs[Math.floor(0.8 * waitsMs.length)]).toBeLessThan(30);
  });

  it("puts the writes that wait behind a slice into one entry", () => {
    const { waitsMs, entries } = simulate({ due: { holds: 3_000 }, probeMs: 1, size: 1 });
    expect(entries).toBeLessThan(waitsMs.length / 5);
  });

  it("slows down for a follower that is eight times slower", () => {
    const { waitsMs, lagMs, drainMs } = simulate({ due: { counters: 4_000 }, slowFactor: 8 });
    expect(waitsMs.at(-1)).toBeLessThan(WAIT_MS_MAX);
    expect(lagMs).toBeLessThan(500);
    expect(drainMs).toBeLessThan(4_000);
  });

  it.each(["failover", "restart"] as const)("continues after a %s", (fault) => {
    const { waitsMs, drainMs } = simulate({ due: { counters: 3_000, holds: 300 }, fault });
    expect(waitsMs.at(-1)).toBeLessThan(WAIT_MS_MAX);
    expect(drainMs).toBeLessThan(2_000);
  });

  it("queues few entries before the cluster has budgets", () => {
    const { waitsMs, drainMs } = simulate({ due: { counters: 7_000 }, clusterVersion: BUDGET_VERSION - 1 });
    expect(waitsMs.at(-1)).toBeLessThan(250);
    expect(drainMs).toBeLessThan(1_500);
  });
});
