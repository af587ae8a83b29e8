/** Runs each of the benchmark's workloads for Raftally briefly, and checks its counts. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { raftallyApplication } from "../../../bench/application/rows.ts";
import { withBaseline } from "../../../bench/baseline.ts";
import { CONTENDERS } from "../../../bench/contenders/all.ts";
import { LEADER_CHANGED } from "../../../bench/contenders/raftally-cluster.ts";
import { limiterRows } from "../../../bench/rows/limiter.ts";
import { mainRows } from "../../../bench/rows/main.ts";
import { ROW_CONTENDERS } from "../../../bench/rows/rows.ts";
import { selected } from "../../../bench/selection.ts";
import { FAST_WORLD } from "../../../bench/slow/world.ts";
import type { Contender, Sample, Timing } from "../../../bench/types.ts";
import { requires } from "../../support/capability.ts";

const SLOW_WORLD = { fsyncMs: 5, rttMs: 1 };

describe("the benchmark's workloads", () => {
  const all = withBaseline(selected(CONTENDERS, { only: [], quick: false }), {
    commit: "HEAD",
    secondsMax: 3,
  });
  const series = all.flatMap(({ contender: { id }, workloads }) =>
    workloads.map((workload) => `${id}/${workload.id}`),
  );

  it("have unique names, including their copies for the baseline commit", () => {
    expect(new Set(series).size).toBe(series.length);
  });

  it("are scheduled for the baseline commit right after the current commit, with a shorter duration", () => {
    const ids = all.map(({ contender: { id } }) => id);
    expect(ids.slice(1, 6)).toEqual([
      "redis-durable",
      "raftally-main",
      "baseline-main",
      "limiter",
      "baseline-limiter",
    ]);
    const [ours, baseline] = [all[2], all[3]].map((one) => one?.workloads.find(({ id }) => id === "plain"));
    expect([ours?.seconds, baseline?.seconds]).toEqual([10, 3]);
  });

  it("are unavailable under injected disk and network delays, except raftally-slow, which is available only with them", async (context) => {
    requires(context, "compiler");
    for (const { id, probe } of ROW_CONTENDERS) {
      const [fast, slow] = [await probe(FAST_WORLD), await probe(SLOW_WORLD)];
      expect([id, fast.available, slow.available]).toEqual([
        id,
        id !== "raftally-slow",
        id === "raftally-slow",
      ]);
    }
  });
});

/**
 * Briefly runs every workload, or those that are named, and returns the samples by their IDs. Each count is checked at
 * once, because a leader change in a later workload would retry the test and hide a loss.
 */
async function perform(
  contender: Contender,
  world = FAST_WORLD,
  only?: readonly string[],
): Promise<Map<string, Sample>> {
  const directory = mkdtempSync(join(tmpdir(), "raftally-"));
  const { signal } = new AbortController();
  const timing: Timing = {
    ...{ warmupSeconds: 0.3, seconds: 1.5, quick: true, generator: "sockets", signal },
    progress: () => undefined,
  };
  const system = await contender.start({ directory, world, signal });
  onTestFinished(async () => {
    await system.stop();
    rmSync(directory, { recursive: true, force: true });
  });
  const samples = new Map<string, Sample>();
  for (const id of only ?? contender.workloads.map((workload) => workload.id)) {
    const sample = await system.run(id, timing);
    expectCounted(id, sample);
    samples.set(id, sample);
  }
  return samples;
}

function rowOf(id: string): Contender {
  const found = ROW_CONTENDERS.find((one) => one.id === id);
  if (found === undefined) throw new Error(`there is no ${id}`);
  return found;
}

function expectCounted(id: string, { check, figures }: Sample): void {
  expect(check.found, id).toBeGreaterThanOrEqual(check.acknowledged);
  expect(check.found, id).toBeLessThanOrEqual(check.acknowledged + BigInt(check.underway));
  for (const [name, value] of Object.entries(figures))
    expect(value, `${id} ${name}`).toBeGreaterThanOrEqual(0);
}

describe("the application benchmark", { timeout: 120_000 }, () => {
  it("ends a short run with counters that match its acknowledged calls, and reports the CPU time of the application and the servers", async (context) => {
    requires(context, "compiler");
    const samples = await perform(raftallyApplication(1_000));
    for (const [id, { figures }] of samples) {
      expect(figures.appCost, id).toBeGreaterThan(0);
      expect(figures.clusterCost, id).toBeGreaterThan(0);
    }
  });
});

// On a busy machine the leader may change under load, and then nothing is measured. Any other failure is final.
// The condition must be a RegExp, because Vitest 4.1 drops a function and then retries every failure.
const retry = { count: 2, condition: new RegExp(`^${LEADER_CHANGED}`) };

describe("short benchmark runs on real nodes", { timeout: 180_000, retry }, () => {
  it("measure the write stall after a leader kill and after a leadership transfer, and lose no count", async () => {
    const samples = await perform(rowOf("raftally-failover"));
    const { p50 = 0, max = 0 } = samples.get("leader-killed")?.figures ?? {};
    expect(p50).toBeGreaterThan(0);
    expect(max).toBeGreaterThanOrEqual(p50);
    expect(samples.get("leader-killed")?.check.acknowledged).toBeGreaterThan(0n);
    expect(samples.get("transfer")?.figures.stall).toBeGreaterThan(0);
  });

  it("find every acknowledged increment of random keys in the counters, for each kind of increment and after a SIGKILL", async (context) => {
    requires(context, "redis-tools", "compiler");
    const samples = await perform(mainRows(1_000));
    for (const [id, { check }] of samples) expect(check.acknowledged, id).toBeGreaterThan(0n);
    expect(samples.get("restart")?.figures.ready).toBeGreaterThan(0);
  });

  it("still get a correct count for the first workload if a slow disk leaves warm-up increments unfinished", async (context) => {
    requires(context, "redis-tools", "compiler");
    await perform(mainRows(1_000), { fsyncMs: 200, rttMs: 0 }, ["incr-pipelined"]);
  });

  it("find every acknowledged limit check and usage event in the counters", async (context) => {
    requires(context, "compiler");
    const only = ["bucket", "period-known", "credit", "blocked", "event"];
    const samples = await perform(limiterRows(1_000), FAST_WORLD, only);
    for (const [id, { check }] of samples) expect(check.acknowledged, id).toBeGreaterThan(0n);
  });

  it("report a plausible memory use of an idle node", async () => {
    const samples = await perform(rowOf("raftally-endurance"));
    expect(samples.get("idle")?.figures.memoryIdle).toBeGreaterThan(30);
  });

  it("lose no increment with 5 ms fsyncs and 1 ms round trips, and report a median latency of at least 6 ms and plausible costs", async (context) => {
    requires(context, "compiler");
    const samples = await perform(rowOf("raftally-slow"), SLOW_WORLD, [
      "hot-key-1",
      "hot-key-64",
      "sessions-64",
    ]);
    expect(samples.get("hot-key-1")?.figures.p50).toBeGreaterThanOrEqual(6);
    const { batch = 0, written = 0, wire = 0, ...others } = samples.get("hot-key-64")?.figures ?? {};
    expect(batch).toBeGreaterThanOrEqual(1);
    expect(written).toBeGreaterThan(1);
    expect(written).toBeLessThan(500);
    expect(wire).toBeGreaterThan(written);
    for (const name of ["syncs", "nodeCpu", "loopDelay"] as const)
      expect(others[name], name).toBeGreaterThan(0);
  });
});
