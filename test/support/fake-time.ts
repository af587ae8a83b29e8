/**
 * Test files share a process, so a socket or a package that an earlier file used may set a timer on this file's fake clock. The asynchronous
 * methods of `vi` allow that, because they yield to the event loop. A test that counts fake timers must use `advanceFakeTime` instead.
 */

import { vi } from "vitest";

function runMicrotasks(): Promise<void> {
  return new Promise((resolve) => process.nextTick(resolve));
}

export async function advanceFakeTime(ms: number): Promise<void> {
  await runMicrotasks();
  let hasPassed = false;
  setTimeout(() => {
    hasPassed = true;
  }, ms);
  while (!hasPassed) {
    vi.advanceTimersToNextTimer();
    await runMicrotasks();
  }
}
