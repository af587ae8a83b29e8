/**
 * The graceful shutdown of the HTTP port. Closing the port resets the connections in its accept queue, and closing an idle connection
 * drops a request in transit. A load balancer cannot repeat such a write, so the server stops in three steps:
 *
 * 1. It serves as usual until requests cease, which lets a load balancer notice that /readyz fails.
 * 2. It empties the accept queue, and closes the port at once. nginx has no health check, so it keeps connecting until then.
 * 3. It responds with "Connection: close", and closes the idle connections when requests cease. Before step 2, that header would make
 *    callers connect again just as the port closes.
 */

import { setImmediate as nextTurn } from "node:timers/promises";
import type { Listener } from "../../node/connections/index.ts";
import type { Slices } from "./slices.ts";

/** After this many ms without a request, the server assumes that its callers have left. */
const QUIET_MS = 250;
/** A turn of the event loop that is shorter than this many ms has found nothing to do. */
const EMPTY_TURN_MS = 0.2;
/**
 * How often streams are ended and idle connections closed, in ms. Only a few connections need the repeated check: those with a request
 * in transit, and those whose response headers were sent too early to include "Connection: close".
 */
const IDLE_CHECK_MS = 20;

export interface Traffic {
  readonly slices: Slices;
  /** When an application last sent a request. Routes that are never shed do not count, such as probes and administration. */
  lastRequestMs: number;
}

export interface OpenPort {
  readonly listener: Pick<Listener, "queueMs" | "close">;
  readonly traffic: Traffic;
  /** Adds "Connection: close" to every response whose headers are not sent yet. */
  endKeepAlive(): void;
  endStreams(): void;
  closeIdle(): void;
  closeAll(): void;
}

/**
 * Resolves when all connections are closed, at most `2 * stepMs + graceMs` from now.
 * @param graceMs - the time for the last responses after the port has closed, at least `4 * stepMs`.
 * @param stepMs - the time limit of step 1, and of step 2. Step 3 waits twice as long for requests to cease.
 */
export async function shutDown(port: OpenPort, graceMs: number, stepMs: number): Promise<void> {
  await waitForQuiet(port.traffic, stepMs);

  await readPendingInput(port, stepMs);
  const drained = new Promise<void>((resolve) => port.listener.close(resolve));

  port.endKeepAlive();
  // A load balancer reuses the connection of a stream that has ended, so streams end before idle connections close.
  port.endStreams();
  const cut = setTimeout(() => port.closeAll(), graceMs);
  await Promise.race([drained, waitForQuiet(port.traffic, 2 * stepMs)]);
  await readPendingInput(port, stepMs);
  const closeIdleAndStreams = (): void => {
    port.endStreams();
    port.closeIdle();
  };
  closeIdleAndStreams();
  const idle = setInterval(closeIdleAndStreams, IDLE_CHECK_MS);
  await drained;
  clearInterval(idle);
  clearTimeout(cut);
}

async function waitForQuiet(traffic: Traffic, limitMs: number): Promise<void> {
  const endMs = performance.now() + limitMs;
  const remainingMs = (): number => Math.min(traffic.lastRequestMs + QUIET_MS, endMs) - performance.now();
  for (let waitMs = remainingMs(); waitMs > 0; waitMs = remainingMs())
    await new Promise((resolve) => setTimeout(resolve, waitMs));
}

/** Waits for an empty turn of the event loop. Just after such a turn, nothing is unread in the accept queue or on a connection. */
async function readPendingInput({ listener, traffic }: OpenPort, limitMs: number): Promise<void> {
  const endMs = performance.now() + limitMs;
  // Each turn accepts only one connection, so a busy server empties its queue only if the handlers wait.
  traffic.slices.isPaused = true;
  // Only the second turn is sure to poll for I/O.
  await nextTurn();
  let isEmpty: boolean;
  do {
    const beganMs = performance.now();
    await nextTurn();
    isEmpty = listener.queueMs === undefined && performance.now() - beganMs < EMPTY_TURN_MS;
  } while (!isEmpty && performance.now() < endMs);
  traffic.slices.isPaused = false;
}
