/** Load from redis-benchmark, on any port that speaks the protocol of Redis. */

import { output } from "../child.ts";
import type { Figures, Timing } from "../types.ts";
import type { LoadResult } from "./closed-loop.ts";
import { KEY_MARK } from "./http-work.ts";

/** The connections of the main rows: the default of redis-benchmark. */
export const REDIS_CONNECTIONS = 50;
export const PIPELINE = 16;
/** redis-benchmark takes a number of requests, not a time. A first run of this many round trips estimates the rate. */
const TRIAL_ROUND_TRIPS = 2_000;
/** A phase ends when this share of its time has passed. */
const ENOUGH = 0.95;

/** What it increments. */
export interface RedisWork {
  /** The key, or with several keys the start of all of them. */
  readonly key: string;
  readonly keys: number;
  readonly connections: number;
  /** Commands sent before it waits for an answer. */
  readonly pipeline: number;
  /** The SHA-1 of a loaded script that increments the key. By default the command is INCR. */
  readonly script?: string;
}

/** The output of redis-benchmark with --csv. */
export function csvIn(printed: string): Figures & { readonly rate: number } {
  const lines = printed
    .split("\n")
    .map((line) => [...line.matchAll(/"([^"]*)"/g)].map(([, cell = ""]) => cell));
  const at = lines.findIndex((line) => line[0] === "test" && line[1] === "rps");
  const [names, values] = [lines[at], lines[at + 1]];
  const number = (name: string): number => Number(values?.[names?.indexOf(name) ?? -1] ?? Number.NaN);
  const rate = number("rps");
  if (at < 0 || !Number.isFinite(rate))
    throw new Error(`redis-benchmark did not end as it should: ${printed.trim()}`);
  return {
    rate,
    p50: number("p50_latency_ms"),
    p99: number("p99_latency_ms"),
    max: number("max_latency_ms"),
  };
}

async function once(
  port: number,
  { key, keys, connections, pipeline, script }: RedisWork,
  requests: number,
  signal: AbortSignal,
): Promise<ReturnType<typeof csvIn>> {
  const load = ["-c", String(connections), "-n", String(requests), "-P", String(pipeline), "--csv"];
  const words = script === undefined ? ["INCR"] : ["EVALSHA", script, "1"];
  const command = keys > 1 ? ["-r", String(keys), ...words, `${key}:${KEY_MARK}`] : [...words, key];
  const line = ["-h", "127.0.0.1", "-p", String(port), ...load, ...command];
  return csvIn(await output("redis-benchmark", line, { signal }));
}

type Run = ReturnType<typeof csvIn> & { readonly requests: number };

/** Repeats redis-benchmark until the time has passed, because the estimated rate may be too low. */
async function runFor(port: number, work: RedisWork, phase: Phase): Promise<readonly Run[]> {
  const runs: Run[] = [];
  const unit = work.connections * work.pipeline;
  for (let seconds = 0; seconds < phase.seconds * ENOUGH; seconds = secondsOf(runs)) {
    const rate = runs.at(-1)?.rate ?? phase.rate;
    const requests = Math.ceil((rate * (phase.seconds - seconds)) / unit) * unit;
    runs.push({ ...(await once(port, work, requests, phase.signal)), requests });
  }
  return runs;
}

interface Phase {
  readonly seconds: number;
  /** The estimated requests per second. */
  readonly rate: number;
  readonly signal: AbortSignal;
}

function secondsOf(runs: readonly Run[]): number {
  return runs.reduce((sum, { requests, rate }) => sum + requests / rate, 0);
}

function requestsOf(runs: readonly Run[]): number {
  return runs.reduce((sum, { requests }) => sum + requests, 0);
}

/**
 * Warms up and measures. Every request counts as acknowledged. The rate covers the whole measured time, and the
 * latencies are those of the longest run within that time.
 */
export async function redisBenchmark(port: number, work: RedisWork, timing: Timing): Promise<LoadResult> {
  const { warmupSeconds, seconds, signal } = timing;
  const requests = TRIAL_ROUND_TRIPS * work.pipeline;
  const trial: Run = { ...(await once(port, work, requests, signal)), requests };
  const warm = await runFor(port, work, {
    seconds: warmupSeconds - secondsOf([trial]),
    rate: trial.rate,
    signal,
  });
  const measured = await runFor(port, work, { seconds, rate: (warm.at(-1) ?? trial).rate, signal });
  const { rate: _, requests: __, ...figures } = measured.reduce((a, b) => (b.requests > a.requests ? b : a));
  const all = [trial, ...warm, ...measured];
  return {
    rate: requestsOf(measured) / secondsOf(measured),
    figures,
    acknowledged: requestsOf(all),
    // With pipelining, each connection may send a few more commands at the end of a run.
    underway: work.pipeline > 1 ? all.length * work.connections * work.pipeline : 0,
  };
}
