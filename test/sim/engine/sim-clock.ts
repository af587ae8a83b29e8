/** The clock of one node. It may run faster or slower than others, and stop for a while. */

import type { EventQueue } from "./event-queue.ts";

export class SimClock {
  readonly #queue: EventQueue;
  readonly #rate: number;
  /** When it last stopped and continued, virtual ms, and the total time of all earlier stops. */
  #frozenAt = 0;
  #frozenUntil = 0;
  #missedMs = 0;
  #setBy = 0;
  /** The last value that it returned. */
  #ms = 0;

  /** @param rate the speed; 1 is exact. */
  constructor(queue: EventQueue, rate: number) {
    this.#queue = queue;
    this.#rate = rate;
  }

  /** The monotonic clock that processes of this machine see, ms. */
  get ms(): number {
    if (this.isFrozen) return this.#ms;
    const missed = this.#missedMs + this.#frozenUntil - this.#frozenAt;
    // Guarantees monotonic values despite rounding errors.
    this.#ms = Math.max(this.#ms, (this.#queue.now - missed) * this.#rate);
    return this.#ms;
  }

  /** The wall clock of the machine, ms. Unlike the monotonic clock, it can be set. */
  get wallMs(): number {
    return this.ms + this.#setBy;
  }

  /** Sets the wall clock forward by this many ms, or back if negative. */
  set(byMs: number): void {
    this.#setBy += byMs;
  }

  get isFrozen(): boolean {
    return this.#queue.now < this.#frozenUntil;
  }

  /** Stops the clock for this time, virtual ms. Has no effect if it is stopped already. */
  freeze(ms: number): void {
    if (this.isFrozen) return;
    this.#ms = this.ms;
    this.#missedMs += this.#frozenUntil - this.#frozenAt;
    this.#frozenAt = this.#queue.now;
    this.#frozenUntil = this.#frozenAt + ms;
  }

  /** Restarts a stopped clock. */
  thaw(): void {
    if (this.isFrozen) this.#frozenUntil = this.#queue.now;
  }

  /** Converts ms of this clock to virtual ms. */
  virtual(ms: number): number {
    return ms / this.#rate;
  }
}
