/** Connects {@link Overload} to the sockets and the event loop of a front-end thread. */

import type { Socket } from "node:net";
import { performance } from "node:perf_hooks";
import type { Listener } from "./listener.ts";
import { type Admission, Overload, WINDOW_MS, type Work } from "./overload.ts";

/** A closed connection answers a response with a reset within one round trip. */
const RESET_WAIT_MS = 100;
const NOTHING = Buffer.alloc(0);
/** A thread has CPU time to spare if it works less than this share of the time, and its timer was punctual for several windows. */
const IDLE = { utilizationMax: 0.5, lateMsMax: 20, windowsMin: 3 } as const;
/** The callers in an accept queue that has stood for this many ms have left, or will before they are served. */
const STALE_QUEUE_MS = 500;

export class Shedding {
  readonly overload: Overload = new Overload(() => performance.now());
  readonly #hasLeader: () => boolean;
  readonly #listeners: Listener[] = [];
  #timer: NodeJS.Timeout | undefined;
  #idleWindows = 0;

  constructor(hasLeader: () => boolean) {
    this.#hasLeader = hasLeader;
  }

  add(listener: Listener): void {
    this.#listeners.push(listener);
  }

  /** See {@link Overload.admit}. */
  admit(work: Work): Admission | undefined {
    if (this.#timer === undefined) this.#beginWindow();
    return this.overload.admit(work);
  }

  #beginWindow(): void {
    const dueMs = performance.now() + WINDOW_MS;
    const start = performance.eventLoopUtilization();
    this.#timer = setTimeout(() => {
      // A thread that a CPU quota has stopped counts as waiting for events, but its timer is late.
      const isPunctual = performance.now() - dueMs <= IDLE.lateMsMax;
      const isIdle = isPunctual && performance.eventLoopUtilization(start).utilization < IDLE.utilizationMax;
      this.#idleWindows = isIdle ? this.#idleWindows + 1 : 0;
      this.#endWindow();
    }, WINDOW_MS).unref();
  }

  #endWindow(): void {
    const { overload } = this;
    overload.endWindow({
      isIdle: this.#idleWindows >= IDLE.windowsMin,
      hasAcceptQueue: this.#listeners.some(({ queueMs = 0 }) => queueMs >= WINDOW_MS),
      hasLeader: this.#hasLeader(),
    });
    for (const listener of this.#listeners) {
      if (!overload.isShedding) listener.restoreQueue();
      else if ((listener.queueMs ?? 0) >= STALE_QUEUE_MS) listener.shortenQueue();
    }
    this.#timer = undefined;
    if (overload.isActive) this.#beginWindow();
  }

  /**
   * Reports the connection's request as abandoned if the client has closed the connection. TCP does not tell a close from a half-close,
   * such as that of `nc -N`, until the response has provoked a reset. So the socket stays open briefly after that response.
   * @param pending - returns the request in progress.
   */
  watch(socket: Socket, pending: () => Admission | undefined): void {
    let admission: Admission | undefined;
    socket.prependListener("end", () => {
      admission = this.overload.hasQueue ? pending() : undefined;
      if (admission !== undefined) probeBeforeEnd(socket);
    });
    socket.prependListener("error", () => {
      admission ??= pending();
      if (admission !== undefined) this.overload.abandon(admission);
    });
  }
}

/** Delays the socket's `end`. An empty write then fails if the client has reset the connection. */
function probeBeforeEnd(socket: Socket): void {
  const { end } = socket;
  socket.end = (...args: unknown[]): Socket => {
    const finish = (error?: Error | null): unknown => error ?? Reflect.apply(end, socket, args);
    setTimeout(() => socket.writable && socket.write(NOTHING, finish), RESET_WAIT_MS).unref();
    return socket;
  };
}
