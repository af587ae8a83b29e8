/**
 * Group commit under load: when the waiting writes leave as the next bundle.
 *
 * A bundle usually becomes one log entry, which costs each node about as much with sixty increments as with one. Left
 * alone, many concurrent callers split into two halves: one half's entry is under way while the other half gathers. So
 * after a large bundle the next one waits for its answers, and then until about as many writes are here again. 64 callers on
 * two processors then share one entry in place of two, which saves a fifth of the work for each increment.
 *
 * Small bundles leave at once, and so do writes behind an entry that takes long, as over a slow network.
 */

/** Size of a bundle from which on waiting pays. */
const LARGE_BUNDLE = 16;
/** This share of the previous bundle is enough for the next. Waiting for all of it would always end in the timeout. */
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
  /** Since when the next bundle only waits for more writes. */
  #readyMs: number | undefined;

  /** @param writes in the bundle; 0 if it was full, because what it left behind need not wait for more. */
  sent(writes: number, nowMs: number): void {
    this.#latestSize = writes;
    this.#sentMs = nowMs;
    this.#readyMs = undefined;
  }

  /**
   * Whether the waiting writes should leave now.
   * @param inFlight whether a bundle still waits for its answers.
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
