/**
 * Limits the retries of calls that a node has shed. Each retry costs one token, and a served retry earns more than that, so only
 * futile retries use up the budget. The Python client has the same numbers.
 */

const TOKENS_MAX = 100;
const EARNED = { perSecond: 10, perCall: 0.1, perRetry: 1.5 };

export class RetryBudget {
  #tokens = TOKENS_MAX;
  #refilledMs = performance.now();

  /** Returns false if the retry has to wait. */
  take(nowMs: number): boolean {
    this.#add((Math.max(0, nowMs - this.#refilledMs) / 1_000) * EARNED.perSecond);
    this.#refilledMs = nowMs;
    if (this.#tokens < 1) return false;
    this.#tokens -= 1;
    return true;
  }

  noteServed(wasShed: boolean): void {
    this.#add(wasShed ? EARNED.perRetry : EARNED.perCall);
  }

  #add(tokens: number): void {
    this.#tokens = Math.min(TOKENS_MAX, this.#tokens + tokens);
  }
}
