/**
 * Decides when applied changes are committed to SQLite, and in which thread. Small batches are committed in the apply
 * thread, because that is cheaper. Large batches would block applies, so they go to the commit thread. Batches for the
 * commit thread are allowed to grow for longer, because neighbouring rows share pages and a commit writes each page
 * only once.
 */

import type { CommitThread } from "./commit-thread.ts";
import type { StateDatabase } from "./state-database.ts";

/**
 * The maximum delay between an apply and its commit. A longer delay merges more changes of a
 * counter into one write, but leaves more of the log to replay after a crash.
 */
const COMMIT_MS = 500;
/** The maximum delay before a large batch is handed to the commit thread. */
const HAND_OVER_MS = 2_000;
/**
 * A batch with at least this many rows counts as large, and goes to the commit thread. The exception is a batch that
 * the apply thread has partly written in an open transaction. The apply thread commits such a batch itself, as soon as
 * the batch reaches this size.
 */
const MANY_ROWS = 2_048;
/** A batch with this many rows goes to the commit thread without delay. */
const FULL_ROWS = 32_768;
/** With this many unwritten rows, applies block until the commit thread is idle. */
const ROWS_MAX = 131_072;

export class CommitSchedule {
  readonly #state: StateDatabase;
  readonly #thread: CommitThread;
  readonly #onFailure: (error: unknown) => void;
  #timer: NodeJS.Timeout | undefined;
  /** The time of the oldest uncommitted apply, from `performance.now()`. */
  #sinceMs: number | undefined;
  #isStopped = false;

  /** @param onFailure - called if a background commit fails. */
  constructor(state: StateDatabase, thread: CommitThread, onFailure: (error: unknown) => void) {
    this.#state = state;
    this.#thread = thread;
    this.#onFailure = onFailure;
  }

  /** Schedules a commit. Call this after each apply. */
  applied(): void {
    const { unwritten, hasOpenWrite } = this.#state;
    this.#sinceMs ??= performance.now();
    if (unwritten >= ROWS_MAX) this.#thread.waitUntilIdle();
    // Commit a full batch in a microtask, so that the response to the apply is sent first.
    if (unwritten >= (hasOpenWrite ? MANY_ROWS : FULL_ROWS)) queueMicrotask(() => this.#commitIfDue());
    else this.#timer ??= setTimeout(() => this.#commitIfDue(), COMMIT_MS);
  }

  /**
   * Commits everything applied so far. Returns a promise if the commit does not finish
   * synchronously.
   */
  commit(): Promise<void> | undefined {
    if (this.#thread.isBusy || this.#isLarge) return this.#commitAll(this.#state.position.index);
    this.#commitHere();
    return undefined;
  }

  /** Prevents any further commit from starting. */
  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  async #commitAll(index: number): Promise<void> {
    // Check `#isStopped` before each commit, because after `stop` the state may contain part of a failed apply.
    while (!this.#isStopped && this.#state.committed < index) {
      if (this.#thread.isBusy) await this.#thread.idle();
      else if (this.#isLarge) this.#handOver();
      else this.#commitHere();
    }
  }

  /** Whether the pending batch should go to the commit thread. */
  get #isLarge(): boolean {
    const { unwritten, hasOpenWrite } = this.#state;
    return !hasOpenWrite && unwritten >= MANY_ROWS;
  }

  #commitIfDue(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#isStopped || this.#sinceMs === undefined) return;
    // Check again when the commit thread is idle.
    if (this.#thread.isBusy) return void this.#thread.idle().then(() => this.#commitIfDue());
    const isLarge = this.#isLarge;
    const leftMs = this.#sinceMs + (isLarge ? HAND_OVER_MS : COMMIT_MS) - performance.now();
    const isDue = leftMs <= 0 || this.#state.unwritten >= (isLarge ? FULL_ROWS : MANY_ROWS);
    try {
      if (!isDue) this.#timer = setTimeout(() => this.#commitIfDue(), leftMs);
      else if (isLarge) this.#handOver();
      else this.#commitHere();
    } catch (error) {
      this.#onFailure(error);
    }
  }

  #commitHere(): void {
    this.#sinceMs = undefined;
    this.#state.commit();
  }

  #handOver(): void {
    this.#sinceMs = undefined;
    this.#state.handOver();
  }
}
