import { runInThisContext } from "node:vm";
import { expect, it, vi } from "vitest";
import { endTimers } from "./file-timers.ts";

/** Timers with the same delay fire in order, so the earlier timers of 1 ms are due before this one. */
function nextTimer(): Promise<string> {
  return new Promise((resolve) => globalThis.setTimeout(resolve, 1, "fired"));
}

it.for(["setTimeout", "setInterval"] as const)(
  "%s does not fire after its test file has ended",
  async (name) => {
    const callback = vi.fn();
    globalThis[name](callback, 1);
    endTimers();
    expect(await nextTimer()).toBe("fired");
    expect(callback).not.toHaveBeenCalled();
  },
);

it.for(["node:internal/timer", "file:///node_modules/timer.js"])(
  "a timer that %s has set still fires after the test file has ended",
  async (filename) => {
    const callback = vi.fn();
    runInThisContext("(callback) => setTimeout(callback, 1)", { filename })(callback);
    endTimers();
    await nextTimer();
    expect(callback).toHaveBeenCalledOnce();
  },
);
