/** Times and latencies of the answers, for the report. */

/** The length of the intervals in which answers are collected, ms. */
export const BUCKET_MS = 250;

/** A time without an acknowledged write, from one acknowledgement to the next. */
export interface Gap {
  readonly fromMs: number;
  readonly toMs: number;
}

/** The answers of one interval. */
export interface Bucket {
  writes: number;
  reads: number;
  /** Latencies of the writes, ms. */
  readonly latencies: number[];
}

/** Gaps shorter than this are not recorded, ms. */
const GAP_MS_MIN = 50;

export class Samples {
  readonly #buckets: Bucket[] = [];
  readonly #gaps: Gap[] = [];
  #beganMs = performance.now();
  #lastMs = performance.now();
  #longestStallMs = 0;
  #lapStallMs = 0;

  /** @param originMs the beginning of the measured time, in terms of `performance.now()`; now by default. */
  begin(originMs: number = performance.now()): void {
    this.#beganMs = originMs;
    this.#lastMs = performance.now();
  }

  get buckets(): readonly Bucket[] {
    return this.#buckets;
  }

  /** Gaps of at least 50 ms, in order. Times are in ms since the beginning. */
  get gaps(): readonly Gap[] {
    return this.#gaps;
  }

  get longestStallMs(): number {
    return this.#longestStallMs;
  }

  /** The longest time without an acknowledged write since the last call, or since the beginning, ms. */
  lap(): number {
    const stallMs = Math.max(this.#lapStallMs, performance.now() - this.#lastMs);
    this.#lapStallMs = 0;
    return stallMs;
  }

  /** Records an acknowledged write. @param sentMs when it was first sent, in terms of `performance.now()`. */
  written(sentMs: number): void {
    const nowMs = performance.now();
    const stallMs = nowMs - this.#lastMs;
    this.#longestStallMs = Math.max(this.#longestStallMs, stallMs);
    this.#lapStallMs = Math.max(this.#lapStallMs, stallMs);
    if (stallMs >= GAP_MS_MIN)
      this.#gaps.push({ fromMs: this.#lastMs - this.#beganMs, toMs: nowMs - this.#beganMs });
    this.#lastMs = nowMs;
    const bucket = this.#bucket(nowMs);
    bucket.writes++;
    bucket.latencies.push(nowMs - sentMs);
  }

  /** Records an answered read. */
  read(): void {
    this.#bucket(performance.now()).reads++;
  }

  #bucket(nowMs: number): Bucket {
    const at = Math.floor((nowMs - this.#beganMs) / BUCKET_MS);
    while (this.#buckets.length <= at) this.#buckets.push({ writes: 0, reads: 0, latencies: [] });
    const bucket = this.#buckets[at];
    if (bucket === undefined) throw new Error("every piece of time up to now is there");
    return bucket;
  }
}
