/** Runs one round of the overload benchmark at one system. */

import { execFileSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { readCosts, sum } from "../events/steps.ts";
import { openLoad, type Step } from "../load/open-load.ts";
import { growth, type Metrics, scrape } from "../rows/metrics.ts";
import type { StartContext } from "../types.ts";
import type { Row, System } from "./systems.ts";

const TIMEOUT_SECONDS = 1;
/** These callers keep a system busy, but are too few and too patient to overload it. */
const WARMUP = { rate: 10_000, connectionsMax: 64, timeoutSeconds: 5 } as const;
const SUM_RETRIES = { attempts: 60, intervalMs: 1_000 } as const;

export interface Plan {
  readonly rates: readonly number[];
  /** The duration of each rate. */
  readonly seconds: number;
  readonly warmupSeconds: number;
  /** Lists of CPUs, in the syntax of taskset(1). */
  readonly nodeCpus: string;
  readonly generatorCpus: string;
  /** Whether to scrape Raftally's leader, which may not respond in a flood. */
  readonly readsMetrics: boolean;
}

interface Usage {
  /** The CPU use of all three nodes. */
  readonly cores: number;
  /** The share of the time in which the leader's HTTP thread was running or waiting for a core. */
  readonly httpActive?: number;
  /** The CPU use of that thread. */
  readonly httpCores?: number;
  readonly writesPerEntry?: number;
}

export type MeasuredStep = Step & Usage;

interface Reading {
  readonly atMs: number;
  readonly cpuMicros: number;
  readonly metrics: Metrics | undefined;
}

/** Later child processes inherit the CPUs. Pinning them after their start would leave etcd with threads for all cores. */
function pinChildren(cpus: string): void {
  execFileSync("taskset", ["--cpu-list", "--pid", cpus, `${process.pid}`]);
}

async function read({ pids, url }: System, { readsMetrics }: Plan): Promise<Reading> {
  return {
    atMs: performance.now(),
    cpuMicros: readCosts(pids).cpuMicros,
    metrics: readsMetrics && url !== undefined ? await scrape(url) : undefined,
  };
}

function findUsage(before: Reading, after: Reading): Usage {
  const seconds = (after.atMs - before.atMs) / 1_000;
  const cores = (after.cpuMicros - before.cpuMicros) / 1e6 / seconds;
  const [from, to] = [before.metrics, after.metrics];
  if (from === undefined || to === undefined) return { cores };
  const rate = (name: string): number => growth(from, to, `raftally_${name}_total`) / seconds;
  return {
    cores,
    httpActive: rate("http_thread_active_seconds"),
    httpCores: rate("http_thread_cpu_seconds"),
    writesPerEntry: rate("changes_acknowledged") / rate("wal_entries"),
  };
}

/** After a flood, a system may fail reads until it has worked off its queues. */
async function readSum(system: System): Promise<number> {
  for (let attempt = 1; ; attempt++) {
    try {
      return Number(await system.readSum());
    } catch (error) {
      if (attempt === SUM_RETRIES.attempts) throw error;
      await sleep(SUM_RETRIES.intervalMs);
    }
  }
}

/** @throws {Error} if the system has lost a served call, or holds more than the served, timed-out and failed calls */
export function checkSum(found: number, steps: readonly Step[]): void {
  const served = sum(steps.map((step) => step.served));
  const unknown = sum(steps.map(({ timedOut, failed }) => timedOut + failed));
  if (found < served || found > served + unknown)
    throw new Error(`the sum is ${found}, after ${served} served calls and ${unknown} of unknown outcome`);
}

async function measureUsage(system: System, plan: Plan, delaySeconds: number): Promise<Usage> {
  await sleep(1_000 * delaySeconds);
  const [before] = await Promise.all([read(system, plan), sleep(1_000 * plan.seconds)]);
  return findUsage(before, await read(system, plan));
}

async function offerLoads(system: System, plan: Plan): Promise<readonly MeasuredStep[]> {
  const { rates, seconds, warmupSeconds } = plan;
  // The first scrape loads code, which belongs in the warm-up.
  await read(system, plan);
  const warmup = await openLoad(system.target, {
    ...WARMUP,
    loads: [{ rate: WARMUP.rate, seconds: warmupSeconds }],
  });
  // Each rate continues unmeasured until its measured calls have ended. Otherwise a flood's last calls would be served at the next, lower rate.
  const loads = rates.flatMap((rate) => [
    { rate, seconds },
    { rate, seconds: TIMEOUT_SECONDS },
  ]);
  const generator = openLoad(system.target, { loads, timeoutSeconds: TIMEOUT_SECONDS });
  const usages = Promise.all(
    rates.map((_, at) => measureUsage(system, plan, at * (seconds + TIMEOUT_SECONDS))),
  );
  // After a failed scrape, the generator must not run on into the next round.
  await Promise.allSettled([generator, usages]);
  const steps = await generator;
  checkSum(await readSum(system), [...warmup, ...steps]);
  return (await usages).map((usage, at) => ({ ...(steps[2 * at] as Step), ...usage }));
}

/** Returns a step for each rate. */
export async function measure(row: Row, context: StartContext, plan: Plan): Promise<readonly MeasuredStep[]> {
  pinChildren(plan.nodeCpus);
  const system = await row.start(context);
  try {
    pinChildren(plan.generatorCpus);
    return await offerLoads(system, plan);
  } finally {
    await system.stop();
  }
}
