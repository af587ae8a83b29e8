/**
 * Group commit under load: decides when the waiting writes are sent as the next bundle.
 *
 * A bundle usually becomes one log entry, and an entry with sixty increments costs a node about as much as an entry with one.
 * Without a delay, concurrent callers split into two groups: one group's entry is in flight while the other group's writes queue
 * up. So after a large bundle, the next bundle waits for the previous results, and then until about as many writes have arrived
 * again. With 64 callers on two CPUs this makes one entry instead of two, and saves 20% of the work per increment.
 *
 * There is no delay after a small bundle, or behind an entry that is slow to commit, as on a slow network.
 */

/** The next bundle is delayed only after a bundle with at least this many writes. */
const LARGE_BUNDLE = 16;
/** The delay ends when this fraction of the previous bundle's size is waiting. Waiting for the full size would always time out. */
const ENOUGH_FRACTION = 15 / 16;
/** Maximum wait for the previous bundle's answers, ms. */
const FLIGHT_MS_MAX = 10;
/** Maximum wait for enough writes after that, ms. */
const FILL_MS_MAX = 5;
/** After this many ms the previous bundle no longer predicts the load. */
const STALE_MS = 100;

export class BatchingDelay {
  /** Writes in the latest bundle. */
  #latestSize = 0;
  #sentMs = 0;
  /** When the previous bundle stopped delaying the next one, which since then only waits for more writes. */
  #readyMs: number | undefined;

  /** @param writes the size of the bundle; 0 if it was full, because the writes that did not fit need no delay. */
  sent(writes: number, nowMs: number): void {
    this.#latestSize = writes;
    this.#sentMs = nowMs;
    this.#readyMs = undefined;
  }

  /**
   * Whether the waiting writes should be sent now.
   * @param inFlight whether an earlier bundle has no result yet.
   */
  isOver(
    { waiting, inFlight }: { readonly waiting: number; readonly inFlight: boolean },
    nowMs: number,
  ): boolean {
    if (this.#latestSize < LARGE_BUNDLE || nowMs - this.#sentMs >= STALE_MS) return true;
    if (inFlight && nowMs - this.#sentMs < FLIGHT_MS_MAX) return false;
    this.#readyMs ??= inFlight ? this.#sentMs + FLIGHT_MS_MAX : nowMs;
    return waiting >= this.#latestSize * ENOUGH_FRACTION || nowMs - this.#readyMs >= FILL_MS_MAX;
  }
}
