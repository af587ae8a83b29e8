/**
 * Decides when applied changes are committed to SQLite. A later commit is cheaper, because a counter is written once
 * however often it has changed, and neighbouring rows share a page. It also leaves more of the log to replay after a
 * crash, so the estimated replay time limits the delay.
 */

import type { CommitThread } from "./commit-thread.ts";
import type { StateDatabase } from "./state-database.ts";

/** The delay between an apply and its commit while fewer than {@link MANY_ROWS} rows have changed. */
const FEW_ROWS_MS = 500;
const MANY_ROWS = 2_048;
/** The longest delay between an apply and its commit. */
const MANY_ROWS_MS = 3_000;
/** A commit begins when replaying the entries since the previous commit would take this long. */
const REPLAY_MS = 1_000;
/** Applies wait for a running commit if the entries since that commit began would take this long to replay. */
const REPLAY_MS_MAX = 3_000;
/** A replay starts with an empty cache, so it takes this much longer than the original apply for each changed row. */
const READ_MS = 0.004;
/** Scans cause at most this many commits in any second. */
const SCAN_COMMITS = 2;

/** A caller that waits until the entries up to `index` are committed. */
interface Waiter {
  readonly index: number;
  readonly isScan: boolean;
  readonly resolve: () => void;
}

type State = Pick<StateDatabase, "position" | "committed" | "dirtyRows" | "needsCommit" | "beginCommit">;

export class CommitSchedule {
  readonly #state: State;
  readonly #thread: Pick<CommitThread, "isBusy" | "idle" | "waitUntilIdle">;
  readonly #onFailure: (error: unknown) => void;
  #timer: NodeJS.Timeout | undefined;
  /** The time of the first apply since the last commit began, from `performance.now()`. */
  #sinceMs: number | undefined;
  /** How long the applies since then have taken. */
  #applyMs = 0;
  #waiters: Waiter[] = [];
  /** When the latest commits for scans began, oldest first. */
  readonly #scanCommitsMs: number[] = Array(SCAN_COMMITS).fill(Number.NEGATIVE_INFINITY);
  #isAwaitingThread = false;
  #isStopped = false;

  /** @param onFailure - called if a commit cannot be started. */
  constructor(
    state: State,
    thread: Pick<CommitThread, "isBusy" | "idle" | "waitUntilIdle">,
    onFailure: (error: unknown) => void,
  ) {
    this.#state = state;
    this.#thread = thread;
    this.#onFailure = onFailure;
  }

  /**
   * Schedules a commit. Call this after each apply.
   * @param ms - how long the apply took.
   */
  applied(ms: number): void {
    this.#sinceMs ??= performance.now();
    this.#applyMs += ms;
    if (this.#replayMs >= REPLAY_MS_MAX) this.#thread.waitUntilIdle();
    if (this.#isAwaitingThread) return;
    // Begin the commit in a microtask, so that the response to the apply is sent first.
    if (this.#isOverdue) queueMicrotask(() => this.#check());
    else this.#timer ??= setTimeout(() => this.#check(), FEW_ROWS_MS);
  }

  /** Resolves when everything applied so far is committed. */
  commit(): Promise<void> {
    return this.#wait(false);
  }

  /** Like {@link commit}, but may wait longer, so that frequent scans do not slow writes down. */
  commitForScan(): Promise<void> {
    return this.#wait(true);
  }

  /**
   * Prevents any further commit from starting, because the state is closed or may contain part of a failed apply. Only
   * the waiters whose entries are already committed are resolved.
   */
  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
    this.#resolveWaiters();
  }

  #resolveWaiters(): void {
    const { committed } = this.#state;
    for (const { index, resolve } of this.#waiters) if (index <= committed) resolve();
    this.#waiters = this.#waiters.filter(({ index }) => index > committed);
  }

  #wait(isScan: boolean): Promise<void> {
    const { position, committed } = this.#state;
    if (committed >= position.index) return Promise.resolve();
    return new Promise((resolve) => {
      this.#waiters.push({ index: position.index, isScan, resolve });
      this.#check();
    });
  }

  get #replayMs(): number {
    return this.#applyMs + this.#state.dirtyRows * READ_MS;
  }

  get #isOverdue(): boolean {
    return this.#replayMs >= REPLAY_MS || this.#state.needsCommit;
  }

  /** Begins a commit if one is due, and otherwise arranges to be called again when one may be. */
  #check(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#isStopped || this.#isAwaitingThread) return;
    this.#resolveWaiters();
    if (this.#thread.isBusy) return this.#awaitThread();
    if (this.#state.committed === this.#state.position.index) return this.#restart();
    const nowMs = performance.now();
    const dueMs = this.#dueMs(nowMs);
    const scanMs = this.#waiters.length > 0 ? (this.#scanCommitsMs[0] as number) + 1_000 : dueMs;
    const leftMs = Math.min(dueMs, scanMs) - nowMs;
    if (leftMs > 0) {
      this.#timer = setTimeout(() => this.#check(), leftMs);
      return;
    }
    if (this.#waiters.some(({ isScan }) => isScan)) {
      this.#scanCommitsMs.shift();
      this.#scanCommitsMs.push(nowMs);
    }
    this.#restart();
    try {
      this.#state.beginCommit();
      this.#awaitThread();
    } catch (error) {
      this.#onFailure(error);
    }
  }

  /** When the next commit is due, if no scan is waiting for it. */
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
    });
  }
}
