/** All times are virtual, so the results do not depend on this machine. */

import { describe, expect, it } from "vitest";
import { RUN_MS, type Slowdown, type SlowRun, simulateSlowNodes } from "./slow-nodes.ts";

const SEEDS = [1, 2];
const HANG_MS = 2 * RUN_MS;
const FAULTS = [
  { part: "log", ms: 250 },
  { part: "log", ms: HANG_MS },
  { part: "apply", ms: 500 },
  { part: "apply", ms: HANG_MS },
  { part: "frontEnd", ms: 600 },
  { part: "frontEnd", ms: HANG_MS },
  { part: "flush", ms: HANG_MS },
] as const;
const STEPS = { log: "log write", apply: "apply", frontEnd: "front-end task", flush: "state flush" };
const CASES = FAULTS.map(
  (fault) =>
    [
      `${STEPS[fault.part]} ${fault.ms === HANG_MS ? "hangs" : `takes ${fault.ms} ms longer`}`,
      fault,
    ] as const,
);

function simulate(faults: readonly Slowdown[], run: Partial<SlowRun> = {}) {
  return SEEDS.map((seed) => simulateSlowNodes({ seed, faults, ...run }));
}

describe("a simulated cluster with one slow node", { timeout: 120_000 }, () => {
  it.each(CASES)("replaces a leader within 4 s and one election if each %s on that leader", (_, fault) => {
    for (const { recoveryMs, ...rest } of simulate([{ ...fault, of: "leader" }])) {
      expect(recoveryMs).toBeLessThan(4_000);
      expect(rest).toEqual({
        elections: 1,
        everSick: ["leader"],
        stillSick: ["leader"],
        slowParts: [fault.part],
      });
    }
  });

  it.each(CASES)("keeps its leader and fails no request if each %s on one follower", (_, fault) => {
    for (const result of simulate([{ ...fault, of: "follower" }]))
      expect(result).toMatchObject({ recoveryMs: 0, elections: 0, stillSick: ["follower"] });
  });

  it.each([
    ["one sync in ten is slow", { share: 0.1 }, {}],
    ["there are only two checks a second", {}, { checkMs: 500 }],
    ["the cluster has five nodes", {}, { size: 5 }],
    ["the nodes are 60 ms apart", {}, { roundTripMs: 60 }],
  ])("replaces a leader with slow syncs within 10 s even if %s", (_, fault, run) => {
    for (const result of simulate([{ part: "log", ms: 250, of: "leader", ...fault }], run)) {
      expect(result.elections).toBe(1);
      expect(result.recoveryMs).toBeLessThan(10_000);
    }
  });

  it("does not replace a leader that has a slow log with a follower that has a slow front end", () => {
    const faults = [
      { part: "log", ms: 250, of: "leader" },
      { part: "frontEnd", ms: 600, of: "follower" },
    ] as const;
    for (const { elections, recoveryMs } of simulate(faults))
      expect([elections, recoveryMs < 3_000]).toEqual([1, true]);
  });

  it("replaces a stuck leader although all disks are slow", () => {
    const faults = [
      { part: "log", ms: 90, of: "all" },
      { part: "frontEnd", ms: HANG_MS, of: "leader", fromMs: 5_000 },
    ] as const;
    for (const { elections, recoveryMs } of simulate(faults))
      expect([elections, recoveryMs < 5_000 + 4_000]).toEqual([1, true]);
  });

  it("does not transfer leadership to the slow node, even on request", () => {
    for (const result of simulate([{ part: "log", ms: 150, of: "follower" }], { transferAtMs: 5_000 }))
      expect(result.elections).toBe(0);
  });

  it("marks the node as healthy again when its fault has ended", () => {
    for (const result of simulate([{ part: "log", ms: 250, of: "leader", untilMs: RUN_MS - 6_000 }]))
      expect(result).toMatchObject({ elections: 1, everSick: ["leader"], stillSick: [], slowParts: [] });
  });
});

describe("a simulated cluster in which a new leader would not help", { timeout: 120_000 }, () => {
  const CALM = { elections: 0, everSick: [] };

  it.each(CASES.filter(([, { part, ms }]) => part === "flush" || ms < HANG_MS))(
    "keeps its leader if each %s on all nodes alike",
    (_, fault) => {
      for (const result of simulate([{ ...fault, of: "all" }]))
        expect(result).toMatchObject({ ...CALM, slowParts: [fault.part] });
    },
  );

  it("marks no follower as unhealthy if both followers have slow disks", () => {
    for (const result of simulate([{ part: "log", ms: 120, of: "followers" }]))
      expect(result).toMatchObject(CALM);
  });

  it("keeps a leader that is only a little slower than its followers", () => {
    const faults = [
      { part: "log", ms: 100, of: "leader" },
      { part: "log", ms: 50, of: "followers" },
    ] as const;
    for (const result of simulate(faults)) expect(result).toMatchObject({ ...CALM, slowParts: ["log"] });
  });

  it.each<[string, Slowdown[], Partial<SlowRun>]>([
    ["the nodes are 200 ms apart", [], { roundTripMs: 200 }],
    ["a few of its syncs are slow", [{ part: "log", ms: 200, of: "leader", share: 0.02 }], {}],
    ["its syncs are slow for a second", [{ part: "log", ms: 250, of: "leader", untilMs: 1_000 }], {}],
    ["reads keep its state thread busy", [{ part: "query", ms: 190, of: "whoever leads" }], {}],
    ["it has used up its CPU quota", [{ part: "cpu", ms: 95, of: "whoever leads" }], { checkMs: 5 }],
  ])("keeps its leader, and reports no component as slow, if %s", (_, faults, run) => {
    for (const result of simulate(faults, run)) expect(result).toMatchObject({ ...CALM, slowParts: [] });
  });

  it("keeps a slow leader whose followers are of an older release", () => {
    for (const result of simulate([{ part: "log", ms: 250, of: "leader" }], {
      hasOlderFollowers: true,
      checkMs: 400,
    }))
      expect(result).toMatchObject({ ...CALM, slowParts: ["log"] });
  });

  it("reports the slow component of a single node, without marking the node as unhealthy", () => {
    for (const result of simulate([{ part: "apply", ms: 500, of: "leader" }], { size: 1 }))
      expect(result).toMatchObject({ ...CALM, slowParts: ["apply"] });
  });

  it("stops transferring leadership once every node has been slow as the leader", () => {
    for (const result of simulate([{ part: "log", ms: 200, of: "whoever leads" }]))
      expect(result).toMatchObject({ elections: 2, stillSick: [] });
  });
});
