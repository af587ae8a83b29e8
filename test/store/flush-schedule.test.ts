/** When flushes begin, in virtual time. */

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { Prng } from "../../src/base/index.ts";
import { type Index, index, type SnapshotMeta } from "../../src/raft/index.ts";
import { FlushSchedule } from "../../src/store/state/flush-schedule.ts";
import { advanceFakeTime } from "../support/fake-time.ts";
import { LogMaker } from "./state-log.ts";

/** Fakes both the state and the flush thread. */
class Fake {
  readonly isBehind: Int32Array = new Int32Array(1);
  readonly schedule: FlushSchedule = new FlushSchedule(
    this,
    this,
    (error) => this.failures.push(error),
    this.isBehind,
  );
  readonly failures: unknown[] = [];
  /** When each flush began, in ms since the start of the test. */
  readonly beganMs: number[] = [];
  position: SnapshotMeta = new LogMaker(1).position;
  flushed: Index = index(0);
  dirtyRows = 0;
  needsFlush = false;
  isNearlyFull = false;
  /** How long a flush takes. */
  flushMs = 50;
  /** How often the apply thread was blocked. */
  blocks = 0;
  pieces = 0;
  readonly #startMs = performance.now();
  #running: { readonly index: Index; readonly timer: NodeJS.Timeout } | undefined;
  readonly #idle: (() => void)[] = [];

  /** Applies an entry that changes `rows` more rows and takes `ms`. */
  apply(rows: number = 1, ms: number = 0): void {
    this.position = { ...this.position, index: index(this.position.index + 1) };
    this.dirtyRows += rows;
    this.schedule.applied(ms);
  }

  beginFlush(): void {
    expect(this.isBusy).toBe(false);
    this.beganMs.push(performance.now() - this.#startMs);
    this.dirtyRows = 0;
    this.needsFlush = false;
    this.#running = { index: this.position.index, timer: setTimeout(() => this.#finish(), this.flushMs) };
  }

  get isBusy(): boolean {
    return this.#running !== undefined;
  }

  idle(): Promise<void> {
    return new Promise((resolve) => (this.isBusy ? this.#idle.push(resolve) : resolve()));
  }

  sendPieces(count: number): void {
    this.pieces += count;
  }

  waitForFlush(): void {
    if (this.isBusy) this.blocks++;
    this.#finish();
  }

  /** Flushes without the schedule, as the state does when its memory is full. */
  flushNow(): void {
    this.#finish();
    this.dirtyRows = 0;
    this.flushed = this.position.index;
  }

  #finish(): void {
    clearTimeout(this.#running?.timer);
    this.flushed = this.#running?.index ?? this.flushed;
    this.#running = undefined;
    for (const resolve of this.#idle.splice(0)) resolve();
  }
}

let fake: Fake;

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] });
  fake = new Fake();
});

afterEach(() => {
  vi.useRealTimers();
});

describe("a background flush of applied entries to state.db", () => {
  it("begins 500 ms after the first apply if few rows have changed, and not again while nothing is applied", async () => {
    await advanceFakeTime(100);
    fake.apply(2_000);
    await advanceFakeTime(400);
    fake.apply(47);
    await advanceFakeTime(60_000);
    expect([fake.beganMs, fake.flushed, vi.getTimerCount()]).toEqual([[600], 2, 0]);
  });

  it("begins 10 s after the first apply if many rows have changed", async () => {
    for (let step = 0; step < 200; step++) {
      fake.apply(500);
      await advanceFakeTime(100);
    }
    await advanceFakeTime(60_000);
    expect([fake.beganMs, fake.flushed]).toEqual([[10_000, 20_000], 200]);
  });

  it("begins as soon as the previous flush ends, if entries were applied during that flush", async () => {
    fake.flushMs = 2_000;
    fake.apply();
    await advanceFakeTime(600);
    fake.apply();
    await advanceFakeTime(60_000);
    expect([fake.beganMs, fake.flushed]).toEqual([[500, 2_500], 2]);
  });

  it.each([
    ["the unflushed entries took a second in total to apply", 1, 500],
    ["so many rows have changed that a replay after a crash would take a second to read them", 126_000, 0],
  ])(
    "begins without the usual delay, as soon as the current apply has returned, if %s",
    async (_name, rows, ms) => {
      fake.apply(rows, ms);
      await advanceFakeTime(10);
      fake.apply(rows, ms);
      expect(fake.beganMs).toEqual([]);
      await advanceFakeTime(0);
      expect(fake.beganMs).toEqual([10]);
      // The estimate starts again with each flush.
      fake.apply(rows, ms);
      await advanceFakeTime(400);
      expect(fake.beganMs).toEqual([10]);
    },
  );

  it("begins without the usual delay, as soon as the current apply has returned, if the changed rows take too much memory", async () => {
    fake.needsFlush = true;
    fake.apply();
    await advanceFakeTime(0);
    expect(fake.beganMs).toEqual([0]);
  });

  it("blocks further applies only once the unflushed entries would take 3 s to replay after a crash", async () => {
    fake.flushMs = 60_000;
    fake.apply(1, 1_000);
    await advanceFakeTime(0);
    fake.apply(1, 2_900);
    await advanceFakeTime(0);
    expect([fake.blocks, fake.flushed]).toEqual([0, 0]);
    fake.apply(1, 100);
    expect([fake.blocks, fake.flushed]).toEqual([1, 1]);
    await advanceFakeTime(0);
    expect(fake.beganMs).toEqual([0, 0]);
  });

  it("keeps being sent to the writer thread while applies occupy the event loop: one piece for each started millisecond of applying", () => {
    fake.apply(1, 0.1);
    fake.apply(1, 20);
    expect(fake.pieces).toBe(21);
  });

  it("passes the error to the failure callback if starting the flush throws", async () => {
    const error = new Error("no flush");
    fake.beginFlush = (): void => {
      throw error;
    };
    fake.apply();
    await advanceFakeTime(60_000);
    expect(fake.failures).toEqual([error]);
  });
});

describe("a flush to state.db that a scan (a query that reads the file) or a snapshot requests", () => {
  it("resolves without writing anything if all applied entries are already in state.db", async () => {
    await Promise.all([fake.schedule.flush(), fake.schedule.flushForScan()]);
    expect(fake.beganMs).toEqual([]);
  });

  it("runs only once for ten scans that wait for the same entries", async () => {
    fake.apply(5_000);
    const scans = Array.from({ length: 10 }, () => fake.schedule.flushForScan());
    await advanceFakeTime(50);
    await Promise.all(scans);
    await advanceFakeTime(60_000);
    expect(fake.beganMs).toEqual([0]);
  });

  it("begins at most twice per second under constant scans, so that no scan waits over a second and no apply is blocked", async () => {
    let longestMs = 0;
    for (let step = 0; step < 500; step++) {
      fake.apply(2_048);
      const startMs = performance.now();
      void fake.schedule.flushForScan().then(() => {
        longestMs = Math.max(longestMs, performance.now() - startMs);
      });
      await advanceFakeTime(10);
    }
    await advanceFakeTime(60_000);
    expect(fake.beganMs).toEqual([0, 50, 1_000, 1_050, 2_000, 2_050, 3_000, 3_050, 4_000, 4_050, 5_000]);
    expect(longestMs).toBeLessThanOrEqual(1_000);
    expect(fake.blocks).toBe(0);
  });

  it("begins at once for a snapshot, even when scans have used up their two flushes per second", async () => {
    for (const wait of ["flushForScan", "flushForScan", "flushForScan", "flush"] as const) {
      fake.apply();
      void fake.schedule[wait]();
      await advanceFakeTime(100);
    }
    expect([fake.beganMs, fake.flushed]).toEqual([[0, 100, 300], 4]);
  });

  it("resolves for every caller under random applies and requests, and never before the caller's entries are in state.db", async () => {
    const random = new Prng(1);
    const results: boolean[] = [];
    let waiters = 0;
    for (let step = 0; step < 2_000; step++) {
      fake.flushMs = random.pick([1, 50, 3_000]);
      if (random.chance(0.6)) fake.apply(random.pick([0, 1, 3_000, 300_000]), random.pick([0, 1, 1, 800]));
      if (random.chance(0.05)) fake.flushNow();
      if (random.chance(0.3)) {
        const wanted = fake.position.index;
        const waited = random.chance(0.7) ? fake.schedule.flushForScan() : fake.schedule.flush();
        void waited.then(() => results.push(fake.flushed >= wanted));
        waiters++;
      }
      await advanceFakeTime(random.pick([0, 0, 5, 300]));
      if (step % 10 !== 9) continue;
      // No later apply may be needed to resolve a waiter.
      await advanceFakeTime(7_000);
      expect(results).toHaveLength(waiters);
    }
    expect(results).not.toContain(false);
    expect(fake.failures).toEqual([]);
  });
});

describe("stopping the scheduler of flushes to state.db", () => {
  it("cancels the timer of the next flush, so that the flush never begins", async () => {
    fake.apply();
    fake.schedule.stop();
    expect(vi.getTimerCount()).toBe(0);
    await advanceFakeTime(60_000);
    expect(fake.beganMs).toEqual([]);
  });

  it("lets the running flush finish but begins no further flush, even if a caller is waiting for one", async () => {
    for (let count = 0; count < 2; count++) {
      fake.apply();
      void fake.schedule.flush();
    }
    fake.schedule.stop();
    await advanceFakeTime(60_000);
    expect([fake.beganMs, fake.flushed]).toEqual([[0], 1]);
  });
});

it.each(["replay time", "memory"])(
  "the flush scheduler sets the overload flag when the %s of unflushed entries nears its limit, and clears it after they are written to state.db",
  async (cause) => {
    fake.apply(1, 1_000);
    await vi.advanceTimersByTimeAsync(1);
    fake.apply(1, 1_000);
    expect(fake.isBehind[0]).toBe(0);
    fake.isNearlyFull = cause === "memory";
    fake.apply(1, cause === "memory" ? 0 : 1_000);
    expect([fake.isBehind[0], fake.blocks]).toEqual([1, 0]);
    fake.isNearlyFull = false;
    await vi.advanceTimersByTimeAsync(fake.flushMs);
    expect(fake.isBehind[0]).toBe(0);
  },
);
