import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { TickTimer } from "../../src/node/tick-timer.ts";

const TICK_MS = 10;

/** A started timer whose reducer needs every tick while it is busy, and every fifth when it is idle. */
function startTimer(onTicks: () => void = () => undefined): { timer: TickTimer; deliveries: number[] } {
  const deliveries: number[] = [];
  const timer = new TickTimer(TICK_MS, { nextTick: 5, nextBusyTick: 1, catchUpTicks: 15 }, (ticks) => {
    deliveries.push(ticks);
    onTicks();
  });
  timer.start();
  return { timer, deliveries };
}

/** Returns just after the tick with which the node has become idle. */
function idleTimer(): ReturnType<typeof startTimer> {
  const started = startTimer();
  vi.advanceTimersByTime(10 * TICK_MS + 2);
  started.deliveries.length = 0;
  return started;
}

describe("the tick timer", () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  it("delivers single ticks for 100 ms without work, and then several at once", () => {
    const { deliveries } = startTimer();
    vi.advanceTimersByTime(20 * TICK_MS + 5);
    expect(deliveries).toEqual([...Array(10).fill(1), 5, 5]);
  });

  it("returns to single ticks when an idle node gets work", () => {
    const { timer, deliveries } = idleTimer();
    timer.worked(performance.now());
    vi.advanceTimersByTime(2 * TICK_MS + 4);
    expect(deliveries).toEqual([1, 1]);
  });

  it("catches up on the ticks that it has slept through, and does not deliver them again", () => {
    const { timer, deliveries } = idleTimer();
    vi.advanceTimersByTime(3 * TICK_MS);
    timer.catchUp();
    expect(deliveries).toEqual([3]);
    vi.advanceTimersByTime(5 * TICK_MS + 4);
    expect(deliveries).toEqual([3, 5]);
  });

  it("leaves no timeout behind if a tick stops it", () => {
    const { timer, deliveries } = startTimer(() => timer.stop());
    vi.advanceTimersByTime(TICK_MS + 5);
    expect([deliveries, vi.getTimerCount()]).toEqual([[1], 0]);
  });
});
