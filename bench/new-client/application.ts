/** One start of an application for `scale/new-client.ts`. Takes its {@link Settings} as JSON, and prints its {@link Result}. */

import { subscribe } from "node:diagnostics_channel";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type * as Client from "../../src/client/index.ts";

export interface Settings {
  /** The folder that has the client's `src`. */
  readonly source: string;
  readonly urls: readonly string[];
  readonly load: string;
  /** Calls per second. */
  readonly rate: number;
  readonly durationMs: number;
  readonly slowMs: number;
}

export interface Result {
  readonly connections: number;
  readonly calls: number;
  /** The calls that failed, or took longer than `slowMs`. */
  readonly slow: number;
  readonly slowestMs: number;
}

const SUBJECTS = 1_000;
const HANDOVER_CALLERS = 500;
/** Longer than a client takes to discover the members. */
const WARMUP_MS = 1_500;

const { source, urls, load, rate, durationMs, slowMs } = JSON.parse(process.argv[2] ?? "") as Settings;
const { RaftallyClient }: typeof Client = await import(join(source, "src/client/index.ts"));
const client = new RaftallyClient({ urls });

const EMPTY: Result = { connections: 0, calls: 0, slow: 0, slowestMs: 0 };
const result = { ...EMPTY };
subscribe("net.client.socket", () => result.connections++);

let sequence = 0;
async function call(dueMs: number): Promise<void> {
  const subject = `customer-${sequence++ % SUBJECTS}`;
  const sent = load === "increments" ? client.increment(subject) : client.limit({ policy: "api", subject });
  const isOk = await sent.then(Boolean, () => false);
  const tookMs = performance.now() - dueMs;
  result.calls++;
  if (!isOk || tookMs > slowMs) result.slow++;
  result.slowestMs = Math.max(result.slowestMs, tookMs);
}

/** Starts calls on a schedule, without waiting for earlier ones. */
async function runAtRate(): Promise<void> {
  const [beganMs, calls] = [performance.now(), [] as Promise<void>[]];
  while (calls.length < (rate * durationMs) / 1_000) {
    const dueMs = beganMs + (calls.length * 1_000) / rate;
    if (dueMs > performance.now()) await sleep(1);
    else calls.push(call(dueMs));
  }
  await Promise.all(calls);
}

async function runHandover(): Promise<void> {
  let isOver = false;
  const callers = Array.from({ length: HANDOVER_CALLERS }, async () => {
    while (!isOver) await call(performance.now());
  });
  await sleep(WARMUP_MS);
  Object.assign(result, EMPTY);
  await client.transfer();
  await sleep(durationMs / 2);
  isOver = true;
  await Promise.all(callers);
}

await (load === "handover" ? runHandover() : runAtRate());
process.stdout.write(JSON.stringify(result), () => process.exit());
