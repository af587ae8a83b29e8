import { afterEach, describe, expect, it, vi } from "vitest";
import { LOOP_WATCHED_MS, LoopDelay } from "../../src/node/telemetry/loop-delay.ts";

describe("the histogram of event loop delay", () => {
  afterEach(() => {
    vi.useRealTimers();
  });

  const counted = (delay: LoopDelay): readonly number[] => {
    const below = new Map(delay.read().cumulative);
    return [0.001, 0.02, 0.1].map((bound) => below.get(bound) ?? -1);
  };

  it("adds the samples that a stall has skipped, so that percentiles are weighted by time", () => {
    const delay = new LoopDelay();
    for (let look = 0; look < 950; look++) delay.observe(look % 2 === 0 ? 0.4 : -0.2);
    expect(counted(delay)).toEqual([950, 950, 950]);
    // 2 s without stalls, and one of 100 ms, in which 50 looks fall.
    delay.observe(100);
    expect(delay.read().count).toBe(950 + 51);
    expect(counted(delay)).toEqual([951, 961, 1_001]);
  });

  it("limits the number of samples that it adds for a week-long suspend of the machine", () => {
    const delay = new LoopDelay();
    delay.observe(7 * 24 * 3_600_000);
    expect(delay.read().count).toBe(30_001);
  });

  it("stops sampling when it has not been read for a while, and resumes at the next read", () => {
    vi.useFakeTimers({ toFake: ["setInterval", "clearInterval", "performance"] });
    const delay = new LoopDelay();
    expect(delay.isRunning).toBe(false);
    delay.read();
    vi.advanceTimersByTime(LOOP_WATCHED_MS / 2);
    delay.read();
    vi.advanceTimersByTime(LOOP_WATCHED_MS - 10);
    expect(delay.isRunning).toBe(true);
    vi.advanceTimersByTime(20);
    expect(delay.isRunning).toBe(false);
    vi.advanceTimersByTime(10_000);
    const { count } = delay.read();
    expect(delay.isRunning).toBe(true);
    vi.advanceTimersByTime(10);
    // The time in between is no stall.
    expect(delay.read().count).toBe(count + 5);
  });

  it("shares one timer with a listener that gets a sample every 20 ms, whether or not the histogram is being read", () => {
    vi.useFakeTimers({ toFake: ["setInterval", "clearInterval", "performance"] });
    const delay = new LoopDelay();
    const samples: number[] = [];
    delay.sample((ms) => samples.push(ms));
    vi.advanceTimersByTime(100);
    expect([samples.length, delay.read().count]).toEqual([5, 0]);
    vi.advanceTimersByTime(100);
    expect([samples.length, delay.read().count, vi.getTimerCount()]).toEqual([10, 50, 1]);
    vi.advanceTimersByTime(LOOP_WATCHED_MS + 2);
    samples.length = 0;
    vi.advanceTimersByTime(100);
    expect(samples).toEqual([0, 0, 0, 0, 0]);
    delay.sample(undefined);
    expect(vi.getTimerCount()).toBe(0);
  });
});
