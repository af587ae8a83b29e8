/** Exponential backoff for the hand-overs that a leader starts by itself. */

/** The delay stops doubling at this multiple of its base. */
const FACTOR_MAX = 8;
/** The delay resets to its base after this many base delays without a hand-over. */
const QUIET_FACTOR = 100;

/** A delay that doubles with each recent hand-over. All times are in the unit of `base`, on a monotonic clock. */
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

  /** Counts a hand-over, successful or not. */
  record(now: number): void {
    this.#factor = Math.min(2 * this.#factorAt(now), FACTOR_MAX);
    this.#recordedAt = now;
  }

  #factorAt(now: number): number {
    return now - this.#recordedAt >= QUIET_FACTOR * this.#base ? 1 : this.#factor;
  }
}
