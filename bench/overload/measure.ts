/** Measures one system: its capacity under a CPU limit, its behavior at multiples of that capacity, and its recovery. */

import { setTimeout as sleep } from "node:timers/promises";
import { Histogram } from "../load/histogram.ts";
import { type CpuLimit, PERCENT_MIN } from "./cpu-limit.ts";
import { findRecovery, RECOVERED_SECONDS, type Result, Schedule, TIMEOUT_MS } from "./open-loop.ts";
import type { Call, Outcome } from "./pool.ts";
import type { System } from "./systems.ts";

/** The offered loads, as multiples of the capacity. */
const FACTORS = [0.5, 1, 2, 4] as const;
const RECOVERY_FACTOR = 0.25;
/** The capacity is the better rate of these numbers of callers. More callers make larger batches. */
const CALLERS = [64, 256] as const;
/** The callers that measure the capacity never give up, so they cause no shedding. */
const PATIENT_MS = 30_000;
const WARMUP = { rounds: 12, rate: 2_000, seconds: 0.25 } as const;
export const STATUS_TIMEOUT_MS = 5_000;
const STATUS_INTERVAL_MS = 1_000;

export interface Plan {
  /** The CPU limit of each node, in percent of a core. */
  readonly percent: number;
  /** A system that serves more calls a second gets less CPU, because the generator could not offer four times as many. */
  readonly capacityMax: number;
  readonly warmupSeconds: number;
  /** The duration of each load. */
  readonly seconds: number;
  /** The longest recovery that is waited for. */
  readonly recoverySeconds: number;
}

export interface Step {
  readonly factor: number;
  /** The calls served in time, as a share of the capacity. */
  readonly served: number;
  /** The share of the calls that had each outcome. */
  readonly shares: Readonly<Record<Outcome, number>>;
  /** Of the served calls. */
  readonly latencies: Histogram;
  readonly lags: Histogram;
  /** The duration of each status request; Infinity if it failed. */
  readonly statusMs: readonly number[];
}

export interface Measurement {
  readonly percent: number;
  /** Calls a second. */
  readonly capacity: number;
  readonly steps: readonly Step[];
  /** Undefined if the system did not recover in time. */
  readonly recoverySeconds: number | undefined;
  readonly elections: number;
  /** The calls that the system applied although their callers saw a timeout or a failure. */
  readonly wasted: number;
  readonly unsent: number;
}

function createCounts(): Record<Outcome, number> {
  return { served: 0, refused: 0, timedOut: 0, failed: 0 };
}

/** The rate of callers that each wait for their response. The first quarter of the time does not count. */
async function measureRate(call: Call, callers: number, seconds: number): Promise<number> {
  let [served, isRunning] = [0, true];
  const work = async (): Promise<void> => {
    while (isRunning) if ((await call(PATIENT_MS)) === "served") served += 1;
  };
  const working = Array.from({ length: callers }, work);
  await sleep(250 * seconds);
  const [before, startMs] = [served, performance.now()];
  await sleep(750 * seconds);
  const rate = (1_000 * (served - before)) / (performance.now() - startMs);
  isRunning = false;
  await Promise.all(working);
  return rate;
}

async function findCapacity(
  call: Call,
  limit: CpuLimit,
  plan: Plan,
): Promise<Pick<Measurement, "percent" | "capacity">> {
  for (let { percent } = plan; ; ) {
    limit.set(percent);
    let capacity = 0;
    for (const callers of CALLERS)
      capacity = Math.max(capacity, await measureRate(call, callers, plan.seconds / 2));
    if (capacity === 0) throw new Error(`no call was served with ${percent}% of a core`);
    if (capacity <= plan.capacityMax || percent === PERCENT_MIN) return { percent, capacity };
    // A node has fixed costs, so its capacity falls faster than its limit.
    percent = Math.max(PERCENT_MIN, Math.floor(percent * Math.max(0.5, plan.capacityMax / capacity)));
  }
}

async function timeStatus({ requestStatus }: System, delayMs: number): Promise<number> {
  await sleep(delayMs);
  const startMs = performance.now();
  const outcome = await requestStatus(STATUS_TIMEOUT_MS);
  return outcome === "served" ? performance.now() - startMs : Number.POSITIVE_INFINITY;
}

function summarize(factor: number, results: readonly Result[], statusMs: readonly number[]): Step {
  const [shares, latencies, lags] = [createCounts(), new Histogram(), new Histogram()];
  for (const { outcome, latencyMs, lagMs } of results) {
    shares[outcome] += 1 / results.length;
    lags.record(lagMs);
    if (outcome === "served") latencies.record(latencyMs);
  }
  return { factor, served: factor * shares.served, shares, latencies, lags, statusMs };
}

async function measureRecovery(schedule: Schedule, rate: number, plan: Plan): Promise<number | undefined> {
  const seconds: Promise<Result[]>[] = [];
  const evaluate = async (ended: typeof seconds): Promise<number | undefined> =>
    findRecovery(
      (await Promise.all(ended)).flat().map(({ outcome }) => outcome),
      rate,
    );
  while (seconds.length < plan.recoverySeconds + RECOVERED_SECONDS) {
    seconds.push(Promise.all(await schedule.offer(rate, 1)));
    // Waiting for the latest calls would delay the schedule.
    if ((await evaluate(seconds.slice(0, -1 - TIMEOUT_MS / 1_000))) !== undefined) break;
  }
  return await evaluate(seconds);
}

async function offerLoads(
  system: System,
  schedule: Schedule,
  capacity: number,
  plan: Plan,
): Promise<Pick<Measurement, "steps" | "recoverySeconds">> {
  const loads = [];
  for (const factor of FACTORS) {
    const length = Math.ceil((1_000 * plan.seconds) / STATUS_INTERVAL_MS);
    const statuses = Array.from({ length }, (_, at) => timeStatus(system, at * STATUS_INTERVAL_MS));
    loads.push({ factor, statuses, calls: await schedule.offer(factor * capacity, plan.seconds) });
  }
  const recoverySeconds = await measureRecovery(schedule, Math.ceil(RECOVERY_FACTOR * capacity), plan);
  const steps: Step[] = [];
  for (const { factor, calls, statuses } of loads)
    steps.push(summarize(factor, await Promise.all(calls), await Promise.all(statuses)));
  return { steps, recoverySeconds };
}

/** @throws {Error} if the system has lost a served call, or applied a refused one beyond those of unknown outcome */
export async function measure(system: System, limit: CpuLimit, plan: Plan): Promise<Measurement> {
  const counts = createCounts();
  const call: Call = async (timeoutMs) => {
    const outcome = await system.callers.call(timeoutMs);
    counts[outcome] += 1;
    return outcome;
  };
  // Under the limit, optimizing the code and opening the connections would lower the measured capacity.
  await measureRate(call, Math.max(...CALLERS), plan.warmupSeconds);
  // A node in production has also seen small batches and new connections.
  for (let left = WARMUP.rounds; left > 0; left--) {
    await Promise.all(await new Schedule(call).offer(WARMUP.rate, WARMUP.seconds));
    system.callers.closeIdle();
  }
  await measureRate(call, Math.max(...CALLERS), 1);
  const termBefore = (await system.readTerm?.()) ?? 0;
  const { percent, capacity } = await findCapacity(call, limit, plan);
  const loads = await offerLoads(system, new Schedule(call), capacity, plan);
  limit.set(undefined);
  system.callers.closeIdle();
  const sum = Number(await system.readSum());
  const [wasted, unknown] = [sum - counts.served, counts.timedOut + counts.failed];
  if (wasted < 0 || wasted > unknown)
    throw new Error(
      `the sum is ${sum}, after ${counts.served} served calls and ${unknown} of unknown outcome`,
    );
  const elections = ((await system.readTerm?.()) ?? 0) - termBefore;
  return { percent, capacity, ...loads, elections, wasted, unsent: system.callers.unsent };
}
