/**
 * Runs the handlers of requests in slices. When thousands of requests arrive at once, answers leave and connections are
 * accepted between two slices, and not after all of them.
 */

import { performance } from "node:perf_hooks";

/** How long handlers run before everything else gets its turn, ms. */
const SLICE_MS = 5;

export class Slices {
  readonly #now: () => number;
  /** In the order of their arrival; those before `#next` have run. */
  #waiting: (() => void)[] = [];
  #next = 0;
  /** Set while this turn of the event loop has a slice. */
  #deadlineMs: number | undefined;

  constructor(now: () => number = () => performance.now()) {
    this.#now = now;
  }

  /** Calls `handler` at once, or in a later turn of the event loop if this one has used up its slice. */
  run(handler: () => void): void {
    if (this.#deadlineMs === undefined) {
      this.#deadlineMs = this.#now() + SLICE_MS;
      setImmediate(() => this.#continue());
    } else if (this.#waiting.length > 0 || this.#now() >= this.#deadlineMs) {
      this.#waiting.push(handler);
      return;
    }
    handler();
  }

  #continue(): void {
    const deadlineMs = this.#now() + SLICE_MS;
    while (this.#next < this.#waiting.length && this.#now() < deadlineMs) {
      const handler = this.#waiting[this.#next++];
      handler?.();
    }
    if (this.#next < this.#waiting.length) {
      // An immediate that is set here runs after the next poll for I/O.
      setImmediate(() => this.#continue());
      return;
    }
    this.#waiting = [];
    this.#next = 0;
    this.#deadlineMs = undefined;
  }
}
