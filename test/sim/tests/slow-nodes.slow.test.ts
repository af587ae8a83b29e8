/** All times are virtual, so the results do not depend on this machine. */

import { describe, expect, it } from "vitest";
import { sized } from "../../support/cases.ts";
import { RUN_MS, type Slowdown, type SlowRun, simulateSlowNodes } from "./slow-nodes.ts";

const SEEDS = sized([1], [1, 2]);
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
const STEPS = {
  log: "log write",
  apply: "apply",
  frontEnd: "task of the API thread",
  flush: "write of the state to disk",
};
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
        failures: [],
        surplus: 0,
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

  it("recovers within 3 s and a single election if the leader has a slow disk and one follower has a slow API thread", () => {
    const faults = [
      { part: "log", ms: 250, of: "leader" },
      { part: "frontEnd", ms: 600, of: "follower" },
    ] as const;
    for (const { elections, recoveryMs } of simulate(faults))
      expect([elections, recoveryMs < 3_000]).toEqual([1, true]);
  });

  it("replaces a leader whose API thread hangs, even though the disks of all nodes are slow", () => {
    const faults = [
      { part: "log", ms: 90, of: "all" },
      { part: "frontEnd", ms: HANG_MS, of: "leader", fromMs: 5_000 },
    ] as const;
    for (const { elections, recoveryMs } of simulate(faults))
      expect([elections, recoveryMs < 5_000 + 4_000]).toEqual([1, true]);
  });

  it("holds no election if an operator asks to transfer leadership to a follower with a slow disk", () => {
    for (const result of simulate([{ part: "log", ms: 150, of: "follower" }], { transferAtMs: 5_000 }))
      expect(result.elections).toBe(0);
  });

  it("marks a former leader as healthy again once its disk is no longer slow", () => {
    for (const result of simulate([{ part: "log", ms: 250, of: "leader", untilMs: RUN_MS - 6_000 }]))
      expect(result).toMatchObject({ elections: 1, everSick: ["leader"], stillSick: [], slowParts: [] });
  });
});

describe("a simulated cluster with slowness that a change of leader would not fix", {
  timeout: 120_000,
}, () => {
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

  it("reports slow applies in a one-node cluster, but does not mark the node as unhealthy", () => {
    for (const result of simulate([{ part: "apply", ms: 500, of: "leader" }], { size: 1 }))
      expect(result).toMatchObject({ ...CALM, slowParts: ["apply"] });
  });

  it("stops after two leadership transfers if the disk of each node becomes slow as soon as that node leads", () => {
    for (const result of simulate([{ part: "log", ms: 200, of: "whoever leads" }]))
      expect(result).toMatchObject({ elections: 2, stillSick: [] });
  });
});

describe("callers that know one node and never retry", { timeout: 120_000 }, () => {
  const PLAIN = { hasPlainCallers: true };
  const slowDisk = (of: Slowdown["of"], untilMs: number): Slowdown => ({ part: "log", ms: 400, of, untilMs });

  it.each(["leader", "follower"] as const)(
    "lose no write if the disk of a %s pauses for 3.5 s, although that node refuses Sentinel clients and its reads time out",
    (of) => {
      const pause = { part: "log", ms: 1, of, isPause: true, fromMs: 1_000, untilMs: 4_500 } as const;
      const failures = [`Sentinel write at ${of}: SHUTTING_DOWN`, `read at ${of}: READ_TIMEOUT`];
      for (const result of simulate([pause], PLAIN)) expect(result).toMatchObject({ failures, surplus: 0 });
    },
  );

  it.each(["leader", "follower"] as const)(
    "lose no write and no read if the syncs of a %s take 400 ms, although that node refuses Sentinel clients",
    (of) => {
      const failures = [`Sentinel write at ${of}: SHUTTING_DOWN`];
      for (const result of simulate([slowDisk(of, 10_000)], PLAIN))
        expect(result).toMatchObject({ failures, surplus: 0, everSick: [of] });
    },
  );

  it.each([
    [
      "the leader's recovers 2 s after the others",
      [slowDisk("leader", 10_000), slowDisk("followers", 8_000)],
    ],
    [
      "a follower's recovers 2 s after the others",
      [slowDisk("leader", 8_000), slowDisk("follower", 10_000), slowDisk("other follower", 8_000)],
    ],
    [
      "they recover one after the other",
      [slowDisk("leader", 9_000), slowDisk("follower", 10_000), slowDisk("other follower", 8_000)],
    ],
  ])("get no error, and no node is sick, if all disks are slow and %s", (_, faults) => {
    for (const result of simulate(faults, PLAIN))
      expect(result).toMatchObject({ failures: [], surplus: 0, everSick: [] });
  });
});

describe("a simulated cluster with a delay of 200 ms each way on the leader's links", {
  timeout: 120_000,
}, () => {
  it("keeps its leader, and fails no read or write at any node", () => {
    for (const result of simulate([], { leaderDelayMs: 200, hasPlainCallers: true }))
      expect(result).toMatchObject({ elections: 0, failures: [], surplus: 0 });
  });
});
