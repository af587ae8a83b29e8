import { expect, it, onTestFinished, vi } from "vitest";
import { formatTimeLeft, PROGRESS_INTERVAL_MS, Progress } from "../../chaos/report/progress.ts";

it("a chaos run's progress output repeats the current phase every 5 s, and prints a fault as soon as it begins", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const lines: string[] = [];
  const progress = new Progress((line) => lines.push(line));
  progress.phase("start");
  vi.advanceTimersByTime(PROGRESS_INTERVAL_MS);
  progress.phase("faults", (ms) => `${ms} ms`);
  progress.note({ f: "pause", phase: "begin", nodes: ["n1", "n2"], detail: "briefly" });
  vi.advanceTimersByTime(PROGRESS_INTERVAL_MS);
  progress.stop();
  vi.advanceTimersByTime(PROGRESS_INTERVAL_MS);
  expect(lines).toEqual([
    "[0:00] start",
    "[0:05] start",
    "[0:05] faults: 0 ms",
    "[0:05] pause begins: n1, n2 (briefly)",
    "[0:10] faults: 5000 ms",
  ]);
});

it.for([
  ["kill", "begin", "killed n1 (why)"],
  ["kill", "end", "restarted n1 (why)"],
  ["leader", "once", "n1 is the leader (why)"],
  ["power-loss", "once", "cut the power of n1"],
] as const)(
  'a chaos run\'s progress output prints the event %s, in the phase %s, as "%s"',
  ([f, phase, text]) => {
    const lines: string[] = [];
    new Progress((line) => lines.push(line)).note({ f, phase, nodes: ["n1"], detail: "why" });
    expect(lines).toEqual([`[0:00] ${text}`]);
  },
);

it.for([
  ["the time left if the scenario has a fixed duration", true, 0, 20_000, "1:40 left"],
  ['"finishing" once a timed scenario is overdue', true, 0, 130_000, "finishing"],
  [
    "no estimate of the time left before the first of the faults that the scenario requires",
    false,
    0,
    20_000,
    "0 of 5 required faults",
  ],
  [
    "the fault count and an estimate of the time left after 2 of the 5 faults that the scenario requires",
    false,
    2,
    20_000,
    "2 of 5 required faults, about 0:30 left",
  ],
  [
    "an estimate of the time left that counts down while it waits for the next fault",
    false,
    2,
    25_000,
    "2 of 5 required faults, about 0:25 left",
  ],
  [
    "an estimate of the time left that stops falling while the next fault is overdue",
    false,
    2,
    90_000,
    "2 of 5 required faults, about 0:20 left",
  ],
  ["'5 of 5 required faults' even if 7 faults were injected", false, 7, 20_000, "5 of 5 required faults"],
] as const)("a chaos scenario's progress line shows %s", ([, isTimed, effective, elapsedMs, text]) => {
  const spans = Array.from({ length: 9 }, (_, at) => ({
    kind: "kill",
    effective: at < effective,
    toMs: (at + 1) * 10_000,
  }));
  const time = { elapsedMs, durationMs: 120_000 };
  expect(formatTimeLeft({ isTimed, requiredFaults: { kill: 5 } }, spans, time)).toBe(text);
});
