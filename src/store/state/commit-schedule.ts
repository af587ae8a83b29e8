/**
 * Decides when what was applied is committed, and in which thread. Few rows are committed where they were applied, which is cheaper. Many
 * would hold up the applies, so the other thread commits them. It gets more at once: neighbours share pages, and each page is written
 * once for a commit.
 */

import type { CommitThread } from "./commit-thread.ts";
import type { StateDatabase } from "./state-database.ts";

/**
 * Maximum time from an apply to its commit, ms. A longer one writes more changes of a counter as one, and leaves more
 * of the log to replay after a crash.
 */
const COMMIT_MS = 500;
/** The same until the other thread gets it. */
const HAND_OVER_MS = 2_000;
/** From so many rows on the other thread commits them, or this one at once if it has to. */
const MANY_ROWS = 2_048;
/** The other thread gets them without any wait. */
const FULL_ROWS = 32_768;
/** With more the applies wait for the other thread. */
const ROWS_MAX = 131_072;

export class CommitSchedule {
  readonly #state: StateDatabase;
  readonly #thread: CommitThread;
  readonly #onFailure: (error: unknown) => void;
  #timer: NodeJS.Timeout | undefined;
  /** When the first apply came that waits for a commit, ms. */
  #sinceMs: number | undefined;
  #isStopped = false;

  /** @param onFailure hears of a commit that failed while nobody waited for it. */
  constructor(state: StateDatabase, thread: CommitThread, onFailure: (error: unknown) => void) {
    this.#state = state;
    this.#thread = thread;
    this.#onFailure = onFailure;
  }

  /** To be called after each apply. */
  applied(): void {
    const { unwritten, hasOpenWrite } = this.#state;
    this.#sinceMs ??= performance.now();
    if (unwritten >= ROWS_MAX) this.#thread.waitUntilIdle();
    // In a microtask, so that the caller has its answer first.
    if (unwritten >= (hasOpenWrite ? MANY_ROWS : FULL_ROWS)) queueMicrotask(() => this.#commitIfDue());
    else this.#timer ??= setTimeout(() => this.#commitIfDue(), COMMIT_MS);
  }

  /** Ends when all that was applied before is in the file. */
  commit(): Promise<void> | undefined {
    if (this.#thread.isBusy || this.#isLarge) return this.#commitAll(this.#state.position.index);
    this.#commitHere();
    return undefined;
  }

  /** Begins no further commit. */
  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  async #commitAll(index: number): Promise<void> {
    // Once it has ended, the state may have a part of an apply that has failed.
    while (!this.#isStopped && this.#state.committed < index) {
      if (this.#thread.isBusy) await this.#thread.idle();
      else if (this.#isLarge) this.#handOver();
      else this.#commitHere();
    }
  }

  /** Whether the other thread should commit. */
  get #isLarge(): boolean {
    const { unwritten, hasOpenWrite } = this.#state;
    return !hasOpenWrite && unwritten >= MANY_ROWS;
  }

  /** Commits if it is time. */
  #commitIfDue(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#isStopped || this.#sinceMs === undefined) return;
    // It looks again after that.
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
