/** Connects {@link Overload} to the sockets and the event loop of a front-end thread. */

import type { Socket } from "node:net";
import { type EventLoopUtilization, performance } from "node:perf_hooks";
import type { Listener } from "./listener.ts";
import { type Admission, Overload, WINDOW_MS, type Work } from "./overload.ts";

/** If a client has closed its connection, its system answers the response with a reset. The node waits this many ms for that reset. */
const RESET_WAIT_MS = 100;
const NOTHING = Buffer.alloc(0);
/**
 * A thread is short of CPU time in a window if it works for this share of the time, or if its timer is this many ms late. Either can
 * happen by chance, so each such window raises a score, each other one lowers it, and the thread is busy from `scoreMin` on.
 */
const BUSY = { utilizationMin: 0.75, lateMsMin: 20, scoreMin: 2, scoreMax: 4 } as const;
/** The callers in an accept queue that has stood for this many windows have left, or soon will. A pause is only one window. */
const STALE_WINDOWS = 2;
/** Scripts run one after another, so 64 scripts of 20 ms would already outlast a timeout of 1 s. */
const SCRIPT_LIMIT_MIN = 8;

export class Shedding {
  readonly overload: Overload = new Overload(() => performance.now());
  /** Called when shedding starts or ends. */
  onChange: ((isShedding: boolean) => void) | undefined;
  readonly #hasLeader: () => boolean;
  readonly #progress: Int32Array;
  readonly #listeners: Listener[] = [];
  #timer: NodeJS.Timeout | undefined;
  #busyScore = 0;
  #queuedWindows = 0;

  /** @param progress - its element changes with each request, so that the main thread can tell a busy thread from a stuck one. */
  constructor(hasLeader: () => boolean, progress: Int32Array = new Int32Array(1)) {
    this.#hasLeader = hasLeader;
    this.#progress = progress;
  }

  add(listener: Listener): void {
    this.#listeners.push(listener);
  }

  /** See {@link Overload.admit}. */
  admit(work: Work): Admission | undefined {
    if (this.#timer === undefined) this.#beginWindow();
    Atomics.add(this.#progress, 0, 1);
    return this.overload.admit(work);
  }

  finish(admission: Admission): void {
    Atomics.add(this.#progress, 0, 1);
    this.overload.finish(admission);
  }

  #beginWindow(): void {
    const dueMs = performance.now() + WINDOW_MS;
    const start = performance.eventLoopUtilization();
    this.#timer = setTimeout(() => {
      const isShort = this.lacksCpuTime(dueMs, start);
      this.#busyScore = Math.min(BUSY.scoreMax, Math.max(0, this.#busyScore + (isShort ? 1 : -1)));
      this.#endWindow();
    }, WINDOW_MS).unref();
  }

  /** Called once, at the end of each window. */
  protected lacksCpuTime(dueMs: number, start: EventLoopUtilization): boolean {
    // A thread that a CPU quota has stopped counts as waiting for events, but its timer is late.
    const isLate = performance.now() - dueMs >= BUSY.lateMsMin;
    return isLate || performance.eventLoopUtilization(start).utilization >= BUSY.utilizationMin;
  }

  #endWindow(): void {
    const { overload } = this;
    const wasShedding = overload.isShedding;
    overload.endWindow({
      isBusy: this.#busyScore >= BUSY.scoreMin,
      hasAcceptQueue: this.#hasAcceptQueue,
      hasLeader: this.#hasLeader(),
    });
    if (overload.isShedding !== wasShedding) this.onChange?.(overload.isShedding);
    this.#queuedWindows = this.#hasAcceptQueue ? this.#queuedWindows + 1 : 0;
    for (const listener of this.#listeners) {
      const isStale = this.#queuedWindows >= STALE_WINDOWS && (listener.queueMs ?? 0) >= WINDOW_MS;
      if (!overload.isShedding) listener.restoreQueue();
      else if (listener.isShortened || isStale) listener.shortenQueue(overload.acceptQueue);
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
    let left: { readonly startedMs: number; readonly atMs: number } | undefined;
    // Replacing the method of only some sockets would change their shape, and V8 would discard its optimized code during an overload.
    socket.end = endAfterProbe;
    const leave = (): void => {
      const startedMs = this.#showsTimeout(socket) ? pending()?.startedMs : undefined;
      if (startedMs !== undefined) left ??= { startedMs, atMs: performance.now() };
    };
    socket.prependListener("end", () => {
      if (this.overload.hasQueue) leave();
      if (left !== undefined) PROBED.add(socket);
    });
    socket.prependListener("error", () => {
      leave();
      if (left !== undefined) this.overload.abandon(left.startedMs, left.atMs);
    });
  }

  /** A new connection's caller may have given up in the accept queue. Such callers can start the shedding, but do not lower its limit. */
  #showsTimeout(socket: Socket): boolean {
    return !this.overload.isShedding || socket.bytesWritten > 0 || !this.#hasAcceptQueue;
  }

  get #hasAcceptQueue(): boolean {
    return this.#listeners.some(({ queueMs = 0 }) => queueMs >= WINDOW_MS);
  }

  /** Returns undefined if the connection must be closed, and otherwise the function to call if its client leaves before the handshake's end. */
  readonly admitHandshake = (): (() => void) | undefined => {
    if (this.#timer === undefined) this.#beginWindow();
    if (!this.overload.admitHandshake()) return undefined;
    const startedMs = performance.now();
    return () => void (this.overload.isShedding || this.overload.abandon(startedMs, performance.now()));
  };
}

/**
 * Lua scripts queue at the engine, which has another thread and may be on another node, while the front end is idle. They have a limit
 * of their own, because a shared limit would also refuse the commands that do not need the engine.
 */
export class ScriptShedding extends Shedding {
  override readonly overload: Overload = new Overload(() => performance.now(), SCRIPT_LIMIT_MIN);
  #isEngineBusy = false;
  #hasReport = false;

  /**
   * Call this for each response of the engine. Even in a flood, many rounds serve one slow caller and defer no job, so one busy response
   * decides its window. A window without a response is judged like the previous one.
   */
  report(isEngineBusy: boolean): void {
    this.#isEngineBusy = isEngineBusy || (this.#hasReport && this.#isEngineBusy);
    this.#hasReport = true;
  }

  protected override lacksCpuTime(): boolean {
    this.#hasReport = false;
    return this.#isEngineBusy;
  }
}

/** The sockets whose `end` is delayed. An empty write then fails if the client has reset the connection. */
const PROBED: WeakSet<Socket> = new WeakSet();

function endAfterProbe(this: Socket, ...args: unknown[]): Socket {
  const { end: inherited } = Object.getPrototypeOf(this) as Socket;
  const end = (error?: Error | null): unknown => error ?? Reflect.apply(inherited, this, args);
  if (PROBED.has(this)) setTimeout(() => this.writable && this.write(NOTHING, end), RESET_WAIT_MS).unref();
  else end();
  return this;
}
