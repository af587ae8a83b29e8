/** Exponential backoff for the leadership transfers that a leader starts without being asked. */

/** The delay stops doubling when it reaches this multiple of the base delay. */
const FACTOR_MAX = 8;
/** The delay is reset once this many times the base delay has passed without a leadership transfer. */
const QUIET_FACTOR = 100;

/**
 * A delay that doubles with each recent leadership transfer. All times are in the unit of `base`, on a monotonic clock.
 */
export class Backoff {
  readonly #base: number;
  #factor = 1;
  #recordedAt = Number.NEGATIVE_INFINITY;

  constructor(base: number) {
    this.#base = base;
  }

  delay(now: number): number {
    return this.#base * this.#factorAt(now);
  }

  record(now: number): void {
    this.#factor = Math.min(2 * this.#factorAt(now), FACTOR_MAX);
    this.#recordedAt = now;
  }

  #factorAt(now: number): number {
    return now - this.#recordedAt >= QUIET_FACTOR * this.#base ? 1 : this.#factor;
  }
}
