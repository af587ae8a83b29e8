/**
 * Decides for the model when the waiting increments become an entry. If entries are large, the next one waits for the
 * latest to be answered, and then until about as many increments wait again. src/service/batching-delay.ts has the
 * same rule and the reasons. The benchmark imports nothing of the product, and test/bench/rows-model.test.ts compares
 * the two.
 */

/** The rule applies if the latest entry has at least this many increments. */
const FROM = 16;
/** A bundle of the product has no more increments. What it leaves behind does not wait. */
const FULL = 256;
/** The share of the latest entry's increments to wait for. */
const ENOUGH = 15 / 16;
/** Maximum wait for the latest entry's answer, and then for enough increments, µs. */
const FLIGHT_US_MAX = 10_000;
const GATHER_US_MAX = 5_000;
/** After this many µs the latest entry no longer predicts the load. */
const STALE_US = 100_000;
/** Without other events the rule is checked at each tick, µs. */
const TICK_US = 10_000;

export class Gathering {
  #latest = 0;
  #madeUs = 0;
  #readyUs: number | undefined;

  /** Records that an entry with this many increments has left. */
  made(increments: number, nowUs: number): void {
    this.#latest = increments >= FULL ? 0 : increments;
    this.#madeUs = nowUs;
    this.#readyUs = undefined;
  }

  /**
   * The latest time at which the waiting increments should become an entry, µs; at most `nowUs` if they should now.
   * @param underWay unanswered entries
   */
  until(
    { waiting, underWay }: { readonly waiting: number; readonly underWay: number },
    nowUs: number,
  ): number {
    if (waiting >= FULL || this.#latest < FROM || nowUs - this.#madeUs >= STALE_US) return nowUs;
    const flownUs = this.#madeUs + FLIGHT_US_MAX;
    if (underWay > 0 && nowUs < flownUs) return nextTick(flownUs);
    this.#readyUs ??= underWay > 0 ? flownUs : nowUs;
    const isOver = waiting >= this.#latest * ENOUGH || nowUs - this.#readyUs >= GATHER_US_MAX;
    return isOver ? nowUs : nextTick(this.#readyUs + GATHER_US_MAX);
  }
}

function nextTick(us: number): number {
  return Math.ceil(us / TICK_US) * TICK_US;
}
