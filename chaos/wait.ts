/** Waits for a condition. */

import { setTimeout as sleep } from "node:timers/promises";

/** Only detects hangs. */
const TIMEOUT_MS = 60_000;
const POLL_MS = 100;

/** The cluster took too long. Before a run's first fault, that may only mean that the machine is busy. */
export class WaitTimeout extends Error {}

/** @throws {WaitTimeout} if the condition stays false for a minute. */
export async function waitUntil(what: string, isTrue: () => Promise<boolean>): Promise<void> {
  for (const untilMs = performance.now() + TIMEOUT_MS; !(await isTrue()); await sleep(POLL_MS))
    if (performance.now() > untilMs) throw new WaitTimeout(`waited in vain until ${what}`);
}
