/**
 * Runs request handlers in time slices. When thousands of requests arrive at once, the server can then send responses
 * and accept connections between two slices, instead of after all handlers.
 *
 * A turn of the event loop accepts only one connection. To accept more, the time between two slices can be as long as a slice.
 */

import { performance } from "node:perf_hooks";

/** How long handlers may run before they yield to the event loop, in ms. */
const SLICE_MS = 5;

export class Slices {
  readonly #now: () => number;
  readonly #isAccepting: () => boolean;
  /** The queued handlers in order of arrival. Those before index `#next` have already run. */
  #waiting: (() => void)[] = [];
  #next = 0;
  /** The end of the current slice, or undefined if no slice has started in this turn of the event loop. */
  #deadlineMs: number | undefined;

  /** @param isAccepting - whether handlers should yield to connections that wait to be accepted. */
  constructor(now: () => number = () => performance.now(), isAccepting: () => boolean = () => false) {
    this.#now = now;
    this.#isAccepting = isAccepting;
  }

  /** Calls `handler` at once, or in a later turn of the event loop if the current time slice is used up. */
  run(handler: () => void): void {
    if (this.#deadlineMs === undefined) {
      this.#deadlineMs = this.#now() + SLICE_MS;
      this.#yield(this.#deadlineMs);
      if (!this.#isAccepting()) return handler();
    } else if (this.#waiting.length === 0 && this.#now() < this.#deadlineMs) return handler();
    this.#waiting.push(handler);
  }

  /** Continues after the event loop's next poll for I/O, so that sockets are served between two slices. */
  #yield(untilMs: number): void {
    setImmediate(() =>
      this.#isAccepting() && this.#now() < untilMs ? this.#yield(untilMs) : this.#continue(),
    );
  }

  #continue(): void {
    const deadlineMs = this.#now() + SLICE_MS;
    while (this.#next < this.#waiting.length && this.#now() < deadlineMs) {
      const handler = this.#waiting[this.#next++];
      handler?.();
    }
    if (this.#next < this.#waiting.length) return this.#yield(this.#now() + SLICE_MS);
    this.#waiting = [];
    this.#next = 0;
    this.#deadlineMs = undefined;
  }
}
