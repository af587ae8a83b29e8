/**
 * Limits how many requests run their steps at a time. One flush releases the scans of hundreds of erasures, and checks would
 * wait behind all their steps, each of which removes up to 200 items.
 */

import { overloaded, WAIT_MS_MAX } from "./bulk-queue.ts";

export class StepSlots {
  #free: number;
  readonly #waiting: (() => void)[] = [];

  constructor(slots: number) {
    this.#free = slots;
  }

  /**
   * Calls `work` once a slot is free, in the order of arrival.
   * @param hasWritten - lets the request wait however long it takes, because the refusal says that nothing has changed.
   * @throws {ProblemError} (rejects) OVERLOADED, without having called `work`.
   */
  async run<Result>(work: () => Promise<Result>, hasWritten = false): Promise<Result> {
    const queuedMs = this.#free > 0 ? undefined : performance.now();
    if (queuedMs === undefined) this.#free--;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      if (!hasWritten && queuedMs !== undefined && performance.now() - queuedMs >= WAIT_MS_MAX)
        throw overloaded("This request has waited too long behind other requests of its kind.");
      return await work();
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#free++;
      else next();
    }
  }
}
