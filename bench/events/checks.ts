/** Another client's limit checks. They run on their own thread, so the load generator does not delay them. */

import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { type MessagePort, parentPort, Worker, workerData } from "node:worker_threads";
import { RaftallyClient } from "../../src/client/index.ts";
import { Histogram } from "../load/histogram.ts";
import { numberText } from "../report/format.ts";

export const CHECK_POLICY = "requests";
export const CHECK_SUBJECTS: readonly string[] = Array.from({ length: 100 }, (_, at) => `user-${at}`);

interface Pace {
  readonly intervalMs: number;
  readonly timeoutMs: number;
}

const PACE: Pace = { intervalMs: 20, timeoutMs: 60_000 };

export interface CheckResult {
  /** When the check was due, in Unix ms. */
  readonly dueAt: number;
  /** The time from then until the response or the failure. */
  readonly ms: number;
  readonly isAllowed: boolean;
}

/** Formats the p50, p99 and maximum in ms. */
export function formatLatencies(results: readonly CheckResult[]): string {
  const histogram = new Histogram();
  for (const { ms } of results) histogram.record(ms);
  return [0.5, 0.99, 1].map((share) => numberText(histogram.percentile(share))).join(" / ");
}

export class Checks {
  readonly #worker: Worker;

  constructor(urls: readonly string[], token?: string, pace: Pace = PACE) {
    this.#worker = new Worker(import.meta.filename, { workerData: { checkUrls: urls, token, pace } });
  }

  /** Waits for the checks that began since the last call. After "pause", no check begins until the next call. */
  async collect(next: "continue" | "pause" = "continue"): Promise<readonly CheckResult[]> {
    this.#worker.postMessage(next);
    return (await once(this.#worker, "message"))[0];
  }

  /** Collects the checks, and formats their latencies and failures. */
  async lap(): Promise<string> {
    const results = await this.collect();
    const failed = results.filter(({ isAllowed }) => !isAllowed).length;
    return formatLatencies(results) + (failed === 0 ? "" : ` (${failed} failed)`);
  }

  async stop(): Promise<void> {
    await this.#worker.terminate();
  }
}

async function runChecks(
  port: MessagePort,
  urls: readonly string[],
  { intervalMs, timeoutMs }: Pace,
  token?: string,
): Promise<never> {
  const client = new RaftallyClient({
    urls,
    ...(token && { token }),
    timeoutMs,
    attemptTimeoutMs: timeoutMs,
  });
  const check = async (dueMs: number): Promise<CheckResult> => {
    const dueAt = Date.now() - (performance.now() - dueMs);
    const subject = CHECK_SUBJECTS[Math.floor(Math.random() * CHECK_SUBJECTS.length)] ?? "";
    const result = await client.limit({ policy: CHECK_POLICY, subject }).catch(() => undefined);
    return { dueAt, ms: performance.now() - dueMs, isAllowed: result?.allowed === true };
  };
  const begun = [check(performance.now())];
  let isPaused = false;
  port.on("message", async (next) => {
    isPaused = next === "pause";
    port.postMessage(await Promise.all(begun.splice(0)));
  });
  for (let dueMs = performance.now(); ; dueMs += intervalMs) {
    while (performance.now() < dueMs) await sleep(Math.max(1, dueMs - performance.now()));
    if (!isPaused) begun.push(check(dueMs));
  }
}

if (parentPort !== null && workerData?.checkUrls !== undefined)
  await runChecks(parentPort, workerData.checkUrls, workerData.pace, workerData.token);
