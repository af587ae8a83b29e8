import { describe, expect, it, onTestFinished, vi } from "vitest";
import { CALM_MS, logShedding } from "../../../src/cli/serve/shed-log.ts";

function start() {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const lines: unknown[] = [];
  const write = (fields: unknown): void => void lines.push(fields);
  return { lines, report: logShedding({ info: write, warn: write }) };
}

const STARTED = { event: "shedding" };
const ended = (refused: number) => ({ event: "shedding-ended", refused });

describe("the log of an overloaded node", () => {
  it("has one line for the start and one for the end, with the refusals of all front-end threads", () => {
    const { lines, report } = start();
    report(true, 0);
    report(true, 0);
    report(false, 400);
    vi.advanceTimersByTime(2 * CALM_MS);
    expect(lines).toEqual([STARTED]);
    report(false, 1_000);
    vi.advanceTimersByTime(CALM_MS);
    expect(lines).toEqual([STARTED, ended(1_400)]);
  });

  it("reports shedding with short pauses as one overload, and counts a later overload from 0", () => {
    const { lines, report } = start();
    for (const pauseMs of [CALM_MS - 1, CALM_MS - 1, CALM_MS, CALM_MS]) {
      report(true, 0);
      report(false, 5);
      vi.advanceTimersByTime(pauseMs);
    }
    expect(lines).toEqual([STARTED, ended(15), STARTED, ended(5)]);
  });
});
