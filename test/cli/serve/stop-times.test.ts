import { expect, it, onTestFinished, vi } from "vitest";
import { stopServing } from "../../../src/cli/serve/stop-times.ts";

it.each([
  { timeoutMs: 8_000, voters: ["n1", "n2"], transferMs: 100, stepMs: 500 },
  { timeoutMs: 300_000, voters: ["n1", "n2", "n3"], transferMs: 100, stepMs: 500 },
  { timeoutMs: 2_000, voters: ["n1", "n2", "n3"], transferMs: 100, stepMs: 125 },
  { timeoutMs: 2_000, voters: ["n1", "n2", "n3"], transferMs: 900, stepMs: 50 },
  { timeoutMs: 2_000, voters: ["n1", "n2", "n3"], transferMs: 1_010, stepMs: 0 },
  // n1 is a learner.
  { timeoutMs: 8_000, voters: ["n2"], transferMs: 0, stepMs: 500 },
  { timeoutMs: 8_000, voters: ["n1"], transferMs: 0, stepMs: 0 },
])(
  "n1 with the voters $voters and a stop timeout of $timeoutMs ms gives each step $stepMs ms after a transfer of $transferMs ms",
  async ({ timeoutMs, voters, transferMs, stepMs }) => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const [drain, close] = [vi.fn(async () => void vi.advanceTimersByTime(transferMs)), vi.fn()];
    await stopServing({ drain, close }, timeoutMs, { id: "n1", voters });
    expect(drain.mock.calls).toEqual([[timeoutMs / 2]]);
    expect(close.mock.calls).toEqual([[timeoutMs / 4, stepMs]]);
  },
);
