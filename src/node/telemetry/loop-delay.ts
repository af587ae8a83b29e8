/**
 * Measures the event loop delay with one timer, for both the metrics and the status snapshots.
 *
 * The histogram is cumulative, so that several scrapers can read it. The Prometheus library's own gauges would not do:
 * they are reset on each scrape, sample only every 10 ms, and stop at p99.
 */

import { Buckets, type Histogram } from "../../base/index.ts";

/** How often the delay is measured for the histogram, in ms. Timers have a resolution of 1 ms. */
const PROBE_MS = 2;

/** If the histogram has not been read for this many ms, no more measurements are added to it. */
export const LOOP_WATCHED_MS = 600_000;

/** A delay counts as at most this many ms. A longer one probably means that the machine was suspended. */
const STALL_MS_MAX = 60_000;

/** The upper bounds of the buckets, in seconds. */
const BOUNDS = [
  0.001, 0.002, 0.003, 0.004, 0.006, 0.008, 0.01, 0.012, 0.015, 0.02, 0.025, 0.03, 0.04, 0.05, 0.075, 0.1,
  0.25, 0.5, 1, 2.5,
];

/** The interval of the samples for status snapshots, in ms. */
const SAMPLE_MS = 20;

export class LoopDelay {
  readonly #buckets = new Buckets(BOUNDS);
  #timer: NodeJS.Timeout | undefined;
  #intervalMs: number | undefined;
  /** When the histogram was last read; undefined while no measurements are being added to it. */
  #readMs: number | undefined;
  #onSample: ((lateMs: number) => void) | undefined;

  get isRunning(): boolean {
    return this.#timer !== undefined;
  }

  /** Returns the histogram, and keeps adding measurements to it for the next {@link LOOP_WATCHED_MS}. */
  read(): Histogram {
    this.#readMs = performance.now();
    this.#adjustTimer();
    return this.#buckets.read();
  }

  /**
   * Calls `onSample` with the event loop delay every {@link SAMPLE_MS}, whether or not the histogram is read. Pass
   * undefined to stop the calls.
   */
  sample(onSample: ((lateMs: number) => void) | undefined): void {
    this.#onSample = onSample;
    this.#adjustTimer();
  }

  close(): void {
    this.#readMs = undefined;
    this.sample(undefined);
  }

  /**
   * Sets the timer's interval: `PROBE_MS` while the histogram is in use, and otherwise `SAMPLE_MS` while samples are
   * wanted. If neither is needed, the timer stops.
   */
  #adjustTimer(): void {
    const sampleMs = this.#onSample === undefined ? undefined : SAMPLE_MS;
    const intervalMs = this.#readMs === undefined ? sampleMs : PROBE_MS;
    if (intervalMs === this.#intervalMs) return;
    clearInterval(this.#timer);
    this.#intervalMs = intervalMs;
    this.#timer = intervalMs === undefined ? undefined : this.#start(intervalMs);
  }

  #start(intervalMs: number): NodeJS.Timeout {
    let dueMs = performance.now() + intervalMs;
    let sampleDueMs = performance.now() + SAMPLE_MS;
    return setInterval(() => {
      const nowMs = performance.now();
      if (intervalMs === SAMPLE_MS || nowMs >= sampleDueMs) {
        // Measure the delay from the later of `dueMs` and `sampleDueMs`. A punctual timer that runs every `PROBE_MS`
        // can overshoot `sampleDueMs` by up to one interval, and that overshoot is not a delay of the event loop.
        this.#onSample?.(Math.max(0, nowMs - Math.max(dueMs, sampleDueMs)));
        sampleDueMs = nowMs + SAMPLE_MS;
      }
      if (this.#readMs !== undefined) {
        this.observe(nowMs - dueMs);
        // Stop measuring if the histogram is no longer read. Otherwise a single scrape would permanently cost hundreds
        // of wake-ups a second.
        if (nowMs - this.#readMs > LOOP_WATCHED_MS) this.#readMs = undefined;
      }
      dueMs = nowMs + intervalMs;
      this.#adjustTimer();
    }, intervalMs).unref();
  }

  /**
   * Records a timer that fired late. The timers that should have fired during a long delay are recorded too, each with
   * the time from when it was due to the end of the delay. This corrects for coordinated omission: the histogram shows
   * what requests arriving at a steady rate would see.
   * @param lateMs - a negative value counts as 0, since a timer can fire slightly early.
   */
  observe(lateMs: number): void {
    for (let left = Math.min(Math.max(0, lateMs), STALL_MS_MAX); ; left -= PROBE_MS) {
      this.#buckets.observe(left / 1_000);
      if (left < PROBE_MS) return;
    }
  }
}
