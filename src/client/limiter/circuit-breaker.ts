/** Stops callers from waiting for a cluster that is down. */

/** The number of consecutive failures that opens the breaker. */
const FAILURES_MAX = 3;

export class CircuitBreaker {
  readonly #pauseMs: number;
  readonly #isOutage: (error: unknown) => boolean;
  #failures = 0;
  /** The number of failures ever counted. Calls that overlap a counted failure belong to the same stall. */
  #counted = 0;
  #probeAtMs = 0;
  #isProbing = false;

  /**
   * @param pauseMs - the time from a failure to the next probe.
   * @param isOutage - whether an error is a failure. Any other error proves that the cluster responds.
   */
  constructor(pauseMs: number, isOutage: (error: unknown) => boolean) {
    this.#pauseMs = pauseMs;
    this.#isOutage = isOutage;
  }

  /** While the breaker is open, only one call at a time runs, as a probe. The others return undefined at once. */
  async run<T>(call: () => Promise<T>): Promise<T | undefined> {
    const isProbe = this.#failures >= FAILURES_MAX;
    if (isProbe && (this.#isProbing || performance.now() < this.#probeAtMs)) return undefined;
    if (isProbe) this.#isProbing = true;
    const countedAtStart = this.#counted;
    try {
      const result = await call();
      this.#failures = 0;
      return result;
    } catch (error) {
      if (!this.#isOutage(error)) this.#failures = 0;
      else if (countedAtStart === this.#counted) {
        this.#failures += 1;
        this.#counted += 1;
      }
      this.#probeAtMs = performance.now() + this.#pauseMs;
      throw error;
    } finally {
      if (isProbe) this.#isProbing = false;
    }
  }
}
