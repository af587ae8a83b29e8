/** Adapts the number of concurrent calls to the cluster's speed, so that a rate limit or a run of slow calls causes no timeouts. */

import { OutcomeUnknown } from "../../../client/index.ts";

const GROUP_MIN = 32;
/** The calls of a group share a log entry or a read, for which the checks of other callers wait. */
export const GROUP_MAX = 128;
/** A group that takes longer halves the next one, and any other doubles it. */
const GROUP_MS = 1_000;

export class Concurrency {
  readonly #sizeMax: number;
  #size = GROUP_MIN;

  constructor(sizeMax: number = GROUP_MAX) {
    this.#sizeMax = sizeMax;
  }

  /** Calls `call` for one group of items at a time, and returns the results in the order of the items. */
  async map<Item, Result>(items: readonly Item[], call: (item: Item) => Promise<Result>): Promise<Result[]> {
    const results: Result[] = [];
    while (results.length < items.length) {
      const beganMs = performance.now();
      results.push(...(await finishAll(items.slice(results.length, results.length + this.#size).map(call))));
      const isSlow = performance.now() - beganMs > GROUP_MS;
      this.#size = isSlow ? Math.max(GROUP_MIN, this.#size / 2) : Math.min(this.#sizeMax, this.#size * 2);
    }
    return results;
  }
}

/**
 * Like `Promise.all`, but fails only after all calls have ended. An unknown outcome takes precedence, because the
 * other errors tell the user that nothing has changed.
 */
export async function finishAll<Result>(calls: readonly Promise<Result>[]): Promise<Result[]> {
  for (const call of await Promise.allSettled(calls))
    if (call.status === "rejected" && call.reason instanceof OutcomeUnknown) throw call.reason;
  return Promise.all(calls);
}
