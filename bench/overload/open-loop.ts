/** Callers that arrive on a schedule, however long the earlier ones wait. Latencies and timeouts count from the scheduled time. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Call, Outcome } from "./pool.ts";

export const TIMEOUT_MS = 1_000;
const RECOVERED_SHARE = 0.99;
/** A system has recovered only if it keeps serving for this long. */
export const RECOVERED_SECONDS = 3;

export interface Result {
  readonly outcome: Outcome;
  readonly latencyMs: number;
  /** How long after its scheduled time the generator began the call. */
  readonly lagMs: number;
}

export class Schedule {
  readonly #call: Call;
  #startMs: number = performance.now();

  constructor(call: Call) {
    this.#call = call;
  }

  /** Continues the schedule at a rate per second. Resolves when the last call has begun, so that the next rate follows without a gap. */
  async offer(rate: number, seconds: number): Promise<readonly Promise<Result>[]> {
    const results: Promise<Result>[] = [];
    const count = Math.ceil(rate * seconds);
    const nextMs = (): number => this.#startMs + (1_000 * seconds * results.length) / count;
    while (results.length < count) {
      await sleep(1);
      const nowMs = performance.now();
      while (results.length < count && nextMs() <= nowMs) results.push(this.#begin(nextMs()));
    }
    this.#startMs += 1_000 * seconds;
    return results;
  }

  async #begin(dueMs: number): Promise<Result> {
    const lagMs = performance.now() - dueMs;
    // Node.js keeps a list of timers for each duration, so whole numbers are cheaper.
    const outcome = lagMs < TIMEOUT_MS ? await this.#call(Math.ceil(TIMEOUT_MS - lagMs)) : "timedOut";
    const latencyMs = performance.now() - dueMs;
    return {
      outcome: outcome === "served" && latencyMs > TIMEOUT_MS ? "timedOut" : outcome,
      latencyMs,
      lagMs,
    };
  }
}

/**
 * The seconds until the first served call from which 99% of the calls of {@link RECOVERED_SECONDS} were served.
 * @param outcomes in the order of the schedule, which has `rate` calls in each second
 */
export function findRecovery(outcomes: readonly Outcome[], rate: number): number | undefined {
  const span = rate * RECOVERED_SECONDS;
  let served = 0;
  for (const [last, outcome] of outcomes.entries()) {
    served += Number(outcome === "served") - Number(outcomes[last - span] === "served");
    const first = last - span + 1;
    if (outcomes[first] === "served" && served >= RECOVERED_SHARE * span) return first / rate;
  }
  return undefined;
}
