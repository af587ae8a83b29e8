import { performance } from "node:perf_hooks";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { type Listener, ScriptShedding, Shedding } from "../../../src/node/connections/index.ts";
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

it.each([
  ["in no window after one late timer", [50, 0, 0, 50, 0], 0, "-----"],
  ["from the second late timer on, even through a punctual one", [50, 50, 50, 0, 50], 0, "-BBBB"],
  ["until its timers are punctual again", [50, 50, 50, 50, 50, 0, 0, 0], 0, "-BBBBBB-"],
  ["in no window if it works for 60% of the time", [0, 0, 0], 0.6, "---"],
  ["from the second window on if it works for 90% of the time", [0, 0, 0], 0.9, "-BB"],
])("a thread counts as busy %s", (_, latenessMs, utilization, expected) => {
  vi.useFakeTimers({ toFake: ["setTimeout"] });
  let nowMs = 0;
  const spies = [
    vi.spyOn(performance, "now").mockImplementation(() => nowMs),
    vi.spyOn(performance, "eventLoopUtilization").mockReturnValue({ idle: 0, active: 0, utilization }),
  ];
  onTestFinished(() => {
    vi.useRealTimers();
    for (const spy of spies) spy.mockRestore();
  });
  const shedding = new Shedding(() => true);
  const endWindow = vi.spyOn(shedding.overload, "endWindow");
  shedding.admit({ caller: "", kind: "usual", weight: 1 });
  for (const lateMs of latenessMs) {
    nowMs += WINDOW_MS + lateMs;
    vi.advanceTimersByTime(WINDOW_MS);
  }
  expect(endWindow.mock.calls.map(([{ isBusy }]) => (isBusy ? "B" : "-")).join("")).toBe(expected);
});

it.each([
  ["starts if callers give up, and one response in each window reports a busy engine", true, true, true],
  ["does not start if callers wait for a busy engine", true, false, false],
  ["does not start if callers give up at a slow disk, after the engine was busy once", false, true, false],
])("the shedding of scripts %s", (_, isEngineBusy, isAbandoned, expected) => {
  vi.useFakeTimers({ toFake: ["setTimeout", "Date"] });
  const clock = vi.spyOn(performance, "now").mockImplementation(() => Date.now());
  onTestFinished(() => {
    vi.useRealTimers();
    clock.mockRestore();
  });
  const shedding = new ScriptShedding(() => true);
  for (let window = 0; window < 8; window++) {
    const admitted = Array.from({ length: 20 }).flatMap(
      () => shedding.admit({ caller: "", kind: "usual", weight: 1 }) ?? [],
    );
    for (const isBusy of [false, isEngineBusy || window === 0, false]) shedding.report(isBusy);
    vi.advanceTimersByTime(WINDOW_MS);
    for (const admission of admitted) {
      if (isAbandoned) shedding.overload.abandon(admission.startedMs, Date.now());
      shedding.finish(admission);
    }
  }
  expect(shedding.overload.refused > 0).toBe(expected);
});
