/**
 * Decides how many subjects `raftally erase` has in progress. An erasure mostly waits for flushes, of which a node makes two a second
 * for all its scans, so the rate grows with this number.
 */

import { findStopCode } from "./interruption.ts";

const CONCURRENT_SUBJECTS = { min: 8, max: 256 } as const;
/** The change with each finished subject. A round of quick subjects triples the number, and a slow round halves it. */
const GROWTH = { quick: 2, slow: -0.5 };
/** A slower subject has met a limit, such as the node's CPU or the token's rate. With more subjects, requests would time out. */
const SLOW_MS = 5_000;

function isRateLimited(error: unknown): boolean {
  return findStopCode(error) === "TOO_MANY_REQUESTS";
}

export class Pace {
  #max: number = CONCURRENT_SUBJECTS.max;
  #limit: number = CONCURRENT_SUBJECTS.min;

  /**
   * Starts `work` for the items in their order. After a failure, it starts no others, waits for the running ones, and throws.
   * If the token's rate limit fails an item, the pace stays at its minimum, and the item is repeated once at the end.
   */
  async forEach<Item>(items: Iterable<Item>, work: (item: Item) => Promise<void>): Promise<void> {
    const running = new Set<{ readonly sinceMs: number }>();
    const failures: unknown[] = [];
    const repeats: Item[] = [];
    let onFinish = (): void => undefined;
    const nextFinish = () =>
      new Promise<void>((resolve) => {
        onFinish = resolve;
      });
    const run = async (item: Item): Promise<void> => {
      const task = { sinceMs: performance.now() };
      running.add(task);
      const canSlowDown = this.#max > CONCURRENT_SUBJECTS.min;
      try {
        await work(item);
      } catch (error) {
        if (canSlowDown && isRateLimited(error)) {
          this.#max = CONCURRENT_SUBJECTS.min;
          repeats.push(item);
        } else failures.push(error);
      }
      const [oldest = task] = running;
      const isSlow = performance.now() - oldest.sinceMs > SLOW_MS;
      const limit = this.#limit + (isSlow ? GROWTH.slow : GROWTH.quick);
      this.#limit = Math.max(CONCURRENT_SUBJECTS.min, Math.min(this.#max, limit));
      running.delete(task);
      onFinish();
    };
    for (const item of items) {
      while (running.size >= this.#limit) await nextFinish();
      if (failures.length > 0) break;
      void run(item);
    }
    while (running.size > 0) await nextFinish();
    if (failures.length > 0) throw failures[0];
    if (repeats.length > 0) await this.forEach(repeats, work);
  }
}
