/** All times are virtual, so the results do not depend on this machine. */

import { describe, expect, it } from "vitest";
import { MASS_KINDS } from "../workloads/mass-deadlines.ts";
import { type Morning, type Night, STALL_MS, simulateMidnight, WAIT_MS_MAX } from "./midnight.ts";

/** A counter has two rows, so 4,000 counters are 240 ms of work. */
function simulate(night: Pick<Night, "due"> & Partial<Night>): Morning {
  return simulateMidnight({ seed: 1, rowMs: 0.03, probeMs: 4, ...night });
}

describe("a simulated cluster in which thousands of rows expire at once", { timeout: 300_000 }, () => {
  it("answers every request promptly, and releases expired reservations before it removes counters", () => {
    const { waitsMs, holdsMs, drainMs } = simulate({ due: { counters: 4_000, holds: 500 } });
    expect(waitsMs.length).toBeGreaterThan(50);
    expect(waitsMs.at(-1)).toBeLessThan(WAIT_MS_MAX);
    expect(holdsMs).toBeLessThan(150);
    expect(drainMs).toBeLessThan(1_500);
  });

  const ROWS = {
    counters: "expired counters",
    holds: "expired holds",
    ids: "deduplication IDs of an expired counter",
    events: "usage events of an expired counter",
    buckets: "token buckets that are full again",
    plans: "scheduled plan changes",
    retries: "expired idempotency keys",
  };

  it.each(MASS_KINDS.map((kind) => [ROWS[kind], kind] as const))(
    "processes all due rows within 800 ms even without any client traffic, if the rows are %s",
    (_, kind) => {
      // The counter causes the entry that shows the idempotency keys to have expired.
      const due = { ...(kind === "retries" && { counters: 1 }), [kind]: kind === "plans" ? 500 : 2_000 };
      expect(simulate({ due, probeMs: undefined, size: 1 }).drainMs).toBeLessThan(800);
    },
  );

  it.each([
    ["900 reservations expire", { holds: 900, fault: undefined }],
    ["4,000 reservations expire", { holds: 4_000, fault: undefined }],
    ["4,000 reservations expire, despite a failover", { holds: 4_000, fault: "failover" }],
  ] as const)("keeps the value that a client sets on a counter just after %s", (_, { holds, fault }) => {
    const { values, waitsMs } = simulate({ due: { holds }, setTo: 50n, rowMs: 0.01, fault });
    expect(new Set(values)).toEqual(new Set([50n]));
    expect(waitsMs.at(-1)).toBeLessThan(WAIT_MS_MAX);
  });

  it("expires rows in smaller batches on a slow machine, so that latency stays low", () => {
    const { waitsMs } = simulate({ due: { counters: 4_000 }, rowMs: 0.1, size: 1 });
    expect(waitsMs[Math.floor(0.8 * waitsMs.length)]).toBeLessThan(30);
  });

  it("needs under one log entry per five requests, because the writes that wait behind a batch of expiries share an entry", () => {
    const { waitsMs, entries } = simulate({ due: { holds: 3_000 }, probeMs: 1, size: 1 });
    expect(entries).toBeLessThan(waitsMs.length / 5);
  });

  it("slows the expiry down for a follower that is eight times slower, so that its lag stays small", () => {
    const { waitsMs, lagMs, drainMs } = simulate({ due: { counters: 4_000 }, slowFactor: 8 });
    expect(waitsMs.at(-1)).toBeLessThan(WAIT_MS_MAX);
    expect(lagMs).toBeLessThan(500);
    expect(drainMs).toBeLessThan(4_000);
  });

  it("marks no node as unhealthy while a follower applies many expiry batches at once", () => {
    const { sick, drainMs } = simulate({ due: { counters: 8_000 }, rowMs: 0.1, slowFactor: 3 });
    expect([sick, drainMs > 4_000]).toEqual([[], true]);
  });

  it("releases the expired holds at most 150 ms later if a follower hangs than if it is dead", () => {
    const due = { holds: 5_000 };
    const { holdsMs, waitsMs } = simulate({ due, follower: "hung" });
    expect(holdsMs).toBeLessThan(simulate({ due, follower: "dead" }).holdsMs + 150);
    expect(waitsMs.at(-1)).toBeLessThan(WAIT_MS_MAX);
  });

  it("pauses the expiry work while the network stalls, so that no request waits much longer than the stall", () => {
    const { waitsMs, holdsMs } = simulate({ due: { holds: 7_000 }, fault: "stall" });
    expect(holdsMs).toBeGreaterThan(500 + 2 * STALL_MS);
    expect(waitsMs.at(-1)).toBeLessThan(STALL_MS + 40);
  });

  it.each(["failover", "restart"] as const)(
    "still removes all expired rows within 2 s, with latency under 75 ms, after a %s",
    (fault) => {
      const { waitsMs, drainMs } = simulate({ due: { counters: 3_000, holds: 300 }, fault });
      expect(waitsMs.at(-1)).toBeLessThan(WAIT_MS_MAX);
      expect(drainMs).toBeLessThan(2_000);
    },
  );
});

describe("a mass expiry in a simulated cluster with a round trip of 100 ms", { timeout: 300_000 }, () => {
  const roundTripMs = 100;

  it.each([
    ["with", 4],
    ["without", undefined],
  ])("releases 10,000 holds within 1.5 s %s traffic", (_, probeMs) => {
    const { holdsMs, waitsMs } = simulate({ due: { holds: 10_000 }, roundTripMs, probeMs });
    expect(holdsMs).toBeLessThan(1_500);
    // A read may wait for the confirmation of an earlier read, and then for its own.
    expect(waitsMs.at(-1) ?? 0).toBeLessThan(2 * roundTripMs + 40);
    expect(waitsMs[waitsMs.length >> 1] ?? 0).toBeLessThan(roundTripMs + 25);
  });

  it("proposes writes during an apply of expiries, because their entry takes longer to commit than the apply", () => {
    const { entries, waitsMs } = simulate({ due: { holds: 10_000 }, roundTripMs });
    // A leader that waits for each apply has about one entry for two requests.
    expect(entries / waitsMs.length).toBeGreaterThan(0.65);
  });

  it("removes 6,000 expired counters within 1.2 s, because it does not wait for each batch to commit", () => {
    expect(simulate({ due: { counters: 6_000 }, roundTripMs }).drainMs).toBeLessThan(1_200);
  });

  it("keeps the lag of an eight times slower follower under 1.5 s", () => {
    expect(simulate({ due: { counters: 8_000 }, roundTripMs, slowFactor: 8 }).lagMs).toBeLessThan(1_500);
  });
});
