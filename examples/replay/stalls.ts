/** Measures how long requests waited without any answer. All times are of one clock, in ms. */

/** A part of the replay. */
export interface Stretch {
  readonly what: string;
  /** The longest time without an answer, ms. */
  readonly longestMs: number;
}

export class Stalls {
  readonly #stretches: { what: string; longestMs: number }[];
  #waiting = 0;
  /** The time of the last answer, or of the first request after it. */
  #sinceMs = 0;

  /** @param what the name of the first part. */
  constructor(what: string) {
    this.#stretches = [{ what, longestMs: 0 }];
  }

  /** Records a request. */
  asked(nowMs: number): void {
    if (this.#waiting === 0) this.#sinceMs = nowMs;
    this.#waiting += 1;
  }

  /** Records an answer. */
  answered(nowMs: number): void {
    this.#note(nowMs);
    this.#sinceMs = nowMs;
    this.#waiting -= 1;
  }

  /** Begins the next part. */
  begin(what: string, nowMs: number): void {
    if (this.#waiting > 0) this.#note(nowMs);
    this.#sinceMs = nowMs;
    this.#stretches.push({ what, longestMs: 0 });
  }

  get stretches(): readonly Stretch[] {
    return this.#stretches;
  }

  #note(nowMs: number): void {
    const current = this.#stretches.at(-1);
    if (current !== undefined) current.longestMs = Math.max(current.longestMs, nowMs - this.#sinceMs);
  }
}
