/** Logs one line when a node starts to shed requests, and one when all its front-end threads have stopped. */

import type { Logger } from "pino";

/** Near its capacity, a node may start and stop shedding every few seconds. A shorter pause than this does not end an overload. */
export const CALM_MS = 10_000;

/** Returns the listener for the changes of every `Shedding`. `refused` counts the refusals since that one's previous change. */
export function logShedding(
  log: Pick<Logger, "info" | "warn">,
): (isShedding: boolean, refused: number) => void {
  let active = 0;
  let total = 0;
  let endTimer: NodeJS.Timeout | undefined;
  const end = (): void => {
    log.info({ event: "shedding-ended", refused: total }, "this node no longer sheds requests");
    [total, endTimer] = [0, undefined];
  };
  return (isShedding, refused) => {
    if (active === 0 && endTimer === undefined)
      log.warn({ event: "shedding" }, "this node is overloaded, and sheds the requests that it cannot serve");
    active += isShedding ? 1 : -1;
    total += refused;
    clearTimeout(endTimer);
    endTimer = active === 0 ? setTimeout(end, CALM_MS).unref() : undefined;
  };
}
