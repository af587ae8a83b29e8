import { onTestFinished, vi } from "vitest";

/** Moves `performance.now()` forward by `ms` until the test ends. Timers are not affected. Not for concurrent tests. */
export function advanceClock(ms: number): void {
  const now = performance.now.bind(performance);
  const clock = vi.spyOn(performance, "now").mockImplementation(() => now() + ms);
  onTestFinished(() => clock.mockRestore());
}
