/**
 * Decides when applied changes are flushed to SQLite. A later flush is cheaper, because a counter is written once
 * however often it has changed, and neighbouring rows share a page. It also leaves more of the log to replay after a
 * crash, so the estimated replay time limits the delay.
 */

import type { FlushThread } from "./flush-thread.ts";
import type { StateDatabase } from "./state-database.ts";

/** The delay between an apply and its flush while fewer than {@link MANY_ROWS} rows have changed. */
const FEW_ROWS_MS = 500;
const MANY_ROWS = 2_048;
/** The longest delay between an apply and its flush. The rows of a million counters share few pages in a shorter time. */
const MANY_ROWS_MS = 10_000;
/** A flush begins when replaying the entries since the previous flush would take this long. */
const REPLAY_MS = 1_000;
/** Applies wait for a running flush if the entries since that flush began would take this long to replay. */
const REPLAY_MS_MAX = 3_000;
/** From this replay time on, bulk requests wait for the running flush, so that applies need not. */
const BEHIND_REPLAY_MS = 1_750;
/** A replay starts with an empty cache, so it takes this much longer than the original apply for each changed row. */
const READ_MS = 0.004;
/** Scans cause at most this many flushes in any second. */
const SCAN_FLUSHES = 2;

/** A caller that waits until the entries up to `index` are flushed. */
interface Waiter {
  readonly index: number;
  readonly isScan: boolean;
  readonly resolve: () => void;
}

type State = Pick<
  StateDatabase,
  "position" | "flushed" | "dirtyRows" | "needsFlush" | "isNearlyFull" | "beginFlush"
>;
type Thread = Pick<FlushThread, "isBusy" | "idle" | "waitForFlush" | "sendPieces">;

export class FlushSchedule {
  readonly #state: State;
  readonly #thread: Thread;
  readonly #onFailure: (error: unknown) => void;
  readonly #isBehind: Int32Array | undefined;
  #timer: NodeJS.Timeout | undefined;
  /** The time of the first apply since the last flush began, from `performance.now()`. */
  #sinceMs: number | undefined;
  /** How long the applies since then have taken. */
  #applyMs = 0;
  #waiters: Waiter[] = [];
  /** When the latest flushes for scans began, oldest first. */
  readonly #scanFlushesMs: number[] = Array(SCAN_FLUSHES).fill(Number.NEGATIVE_INFINITY);
  #isAwaitingThread = false;
  #isStopped = false;

  /**
   * @param onFailure - called if a flush cannot be started.
   * @param isBehind - see `StateLoad.isFlushBehind`.
   */
  constructor(state: State, thread: Thread, onFailure: (error: unknown) => void, isBehind?: Int32Array) {
    this.#isBehind = isBehind;
    this.#state = state;
    this.#thread = thread;
    this.#onFailure = onFailure;
  }

  /**
   * Schedules a flush. Call this after each apply.
   * @param ms - how long the apply took.
   */
  applied(ms: number): void {
    this.#sinceMs ??= performance.now();
    this.#applyMs += ms;
    // Continuous applies leave the event loop few turns in which to send a flush.
    this.#thread.sendPieces(Math.ceil(ms));
    if (this.#replayMs >= REPLAY_MS_MAX) this.#thread.waitForFlush();
    this.#reportLag();
    if (this.#isAwaitingThread) return;
    // Begin the flush in a microtask, so that the response to the apply is sent first.
    if (this.#isOverdue) queueMicrotask(() => this.#check());
    else this.#timer ??= setTimeout(() => this.#check(), FEW_ROWS_MS);
  }

  /** Resolves when everything applied so far is flushed. */
  flush(): Promise<void> {
    return this.#wait(false);
  }

  /** Like {@link flush}, but may wait longer, so that frequent scans do not slow writes down. */
  flushForScan(): Promise<void> {
    return this.#wait(true);
  }

  /**
   * Prevents any further flush from starting, because the state is closed or may contain part of a failed apply. Only
   * the waiters whose entries are already flushed are resolved.
   */
  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
    this.#resolveWaiters();
  }

  #resolveWaiters(): void {
    const { flushed } = this.#state;
    for (const { index, resolve } of this.#waiters) if (index <= flushed) resolve();
    this.#waiters = this.#waiters.filter(({ index }) => index > flushed);
  }

  #wait(isScan: boolean): Promise<void> {
    const { position, flushed } = this.#state;
    if (flushed >= position.index) return Promise.resolve();
    return new Promise((resolve) => {
      this.#waiters.push({ index: position.index, isScan, resolve });
      this.#check();
    });
  }

  get #replayMs(): number {
    return this.#applyMs + this.#state.dirtyRows * READ_MS;
  }

  #reportLag(): void {
    const isBehind = this.#thread.isBusy && (this.#replayMs >= BEHIND_REPLAY_MS || this.#state.isNearlyFull);
    this.#isBehind?.fill(isBehind ? 1 : 0);
  }

  get #isOverdue(): boolean {
    return this.#replayMs >= REPLAY_MS || this.#state.needsFlush;
  }

  /** Begins a flush if one is due, and otherwise arranges to be called again when one may be. */
  #check(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#isStopped || this.#isAwaitingThread) return;
    this.#resolveWaiters();
    if (this.#thread.isBusy) return this.#awaitThread();
    if (this.#state.flushed === this.#state.position.index) return this.#restart();
    const nowMs = performance.now();
    const dueMs = this.#dueMs(nowMs);
    const scanMs = this.#waiters.length > 0 ? (this.#scanFlushesMs[0] as number) + 1_000 : dueMs;
    const leftMs = Math.min(dueMs, scanMs) - nowMs;
    if (leftMs > 0) {
      this.#timer = setTimeout(() => this.#check(), leftMs);
      return;
    }
    if (this.#waiters.some(({ isScan }) => isScan)) {
      this.#scanFlushesMs.shift();
      this.#scanFlushesMs.push(nowMs);
    }
    this.#restart();
    try {
      this.#state.beginFlush();
      this.#awaitThread();
    } catch (error) {
      this.#onFailure(error);
    }
  }

  /** When the next flush is due, if no scan is waiting for it. */
  #dueMs(nowMs: number): number {
    if (this.#isOverdue || this.#waiters.some(({ isScan }) => !isScan)) return nowMs;
    return (this.#sinceMs ?? nowMs) + (this.#state.dirtyRows < MANY_ROWS ? FEW_ROWS_MS : MANY_ROWS_MS);
  }

  #restart(): void {
    this.#sinceMs = undefined;
    this.#applyMs = 0;
  }

  #awaitThread(): void {
    this.#isAwaitingThread = true;
    void this.#thread.idle().then(() => {
      this.#isAwaitingThread = false;
      this.#check();
      this.#reportLag();
    });
  }
}
