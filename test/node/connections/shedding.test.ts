import { describe, expect, it, onTestFinished, vi } from "vitest";
import type { Listener } from "../../../src/node/connections/index.ts";
import { WINDOW_MS } from "../../../src/node/connections/overload.ts";
import { shedCallers } from "../../support/shedding.ts";

/** Ends one window for each age of the accept queue, and returns how often the waiting connections were reset. */
function countResets(agesMs: readonly (number | undefined)[]): number {
  vi.useFakeTimers({ toFake: ["setTimeout"] });
  onTestFinished(() => void vi.useRealTimers());
  const listener = { queueMs: undefined as number | undefined, isShortened: false, shortenQueue: vi.fn() };
  const shedding = shedCallers([]);
  shedding.add(listener as unknown as Listener);
  shedding.admit({ caller: "", kind: "required", weight: 1 });
  for (const ageMs of agesMs) {
    listener.queueMs = ageMs;
    vi.advanceTimersByTime(WINDOW_MS);
  }
  return listener.shortenQueue.mock.calls.length;
}

describe("a node that sheds requests", () => {
  it("resets the waiting connections if the TCP accept queue has not drained for two measurement intervals", () => {
    expect(countResets([WINDOW_MS, 2 * WINDOW_MS])).toBe(1);
  });

  it("resets no waiting connection if the TCP accept queue is old for only one measurement interval at a time, as after a thread pause", () => {
    expect(countResets([undefined, 2_000, undefined, 2_000])).toBe(0);
  });
});

describe("the listener for shedding", () => {
  it("is called once when shedding starts, and once when it ends", () => {
    vi.useFakeTimers({ toFake: ["setTimeout"] });
    onTestFinished(() => void vi.useRealTimers());
    const shedding = shedCallers([]);
    const isShedding = vi.spyOn(shedding.overload, "isShedding", "get").mockReturnValue(false);
    const states = [false, true, true, false, false];
    shedding.overload.endWindow = () => void isShedding.mockReturnValue(states.shift() ?? false);
    const changes: boolean[] = [];
    shedding.onChange = (change) => changes.push(change);
    shedding.admit({ caller: "", kind: "required", weight: 1 });
    vi.advanceTimersByTime(5 * WINDOW_MS);
    expect(changes).toEqual([true, false]);
  });
});
