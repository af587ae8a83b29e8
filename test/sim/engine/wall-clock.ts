/**
 * Replaces the global clocks while a world runs. The product must not read them in its pure parts, or runs would
 * differ. They show the virtual time of the active node, and its wall clock may jump, so that code which reads it
 * fails.
 */

import type { SimClock } from "./sim-clock.ts";

const EPOCH_MS = 1_750_000_000_000;

let acting: SimClock | undefined;

/** Sets the clock of the active node. */
export function actBy(clock: SimClock): void {
  acting = clock;
}

/** Runs a world under virtual clocks. */
export function underVirtualClocks<T>(run: () => T): T {
  const { now } = Date;
  acting = undefined;
  Date.now = () => EPOCH_MS + Math.floor(acting?.wallMs ?? 0);
  Object.defineProperty(performance, "now", { configurable: true, value: () => acting?.ms ?? 0 });
  try {
    return run();
  } finally {
    Date.now = now;
    Reflect.deleteProperty(performance, "now");
  }
}

/** What a right wall clock shows at the start: a moment in 2026. */
export const START_MS = 1_800_000_000_000;
