/**
 * Measures whether one part of a node, which works through its tasks in order, stays slow.
 *
 * A task's *delay* is its duration without its wait for earlier tasks, and without the time that its size explains. Load therefore
 * does not make a part slow. Each slow task adds its delay to a score, and all other time lowers it. So a part becomes
 * slow through one hang, or by spending over a third of its time in slow tasks, and stays slow until the score is 0 again.
 */

import type { PartReport } from "../../base/index.ts";

/** A check can wait for three applies, and the middleware gives up after 250 ms. */
const SLOW_TASK_MS = 80;
/** The rate at which time lowers the score. */
const DECAY = 1 / 2;
/** A pause after a slow task shows nothing, so this much of it does not count. One slow task a second then suffices. */
const PAUSE_MS = 2_000;
/** A node that has just started does not know its speed before this many tasks. */
const TASKS_MIN = 2;
const STRAINED_SHARE = 1 / 4;
const MEAN_WEIGHT = 1 / 4;

interface Task {
  readonly id: number;
  readonly beganMs: number;
  readonly allowanceMs: number;
}

export class Slowness {
  readonly #scoreMaxMs: number;
  readonly #tasks: Task[] = [];
  /** When the previous task ended. The score is as of this time. */
  #endedMs = 0;
  /** When the part last finished work that is not a task. */
  #resumedMs = 0;
  #scoreMs = 0;
  #wasTaskSlow = false;
  #slowDelayMs = 0;
  #meanDelayMs = 0;
  #isSlow = false;
  #ended = 0;

  /** @param scoreMaxMs - the score at which the part counts as slow. */
  constructor(scoreMaxMs: number) {
    this.#scoreMaxMs = scoreMaxMs;
  }

  /** The ID of the oldest unfinished task. */
  get running(): number | undefined {
    return this.#tasks[0]?.id;
  }

  /** @param id - greater than the IDs of all unfinished tasks. */
  begin(id: number, allowanceMs: number, nowMs: number): void {
    this.#tasks.push({ id, beganMs: nowMs, allowanceMs });
  }

  /** The running task has been waiting behind other work until now. */
  resume(nowMs: number): void {
    this.#resumedMs = nowMs;
  }

  /** Ends the tasks up to `id` as one task. */
  end(id: number, nowMs: number): void {
    const [first] = this.#tasks;
    if (first === undefined || first.id > id) return;
    const delayMs = this.pendingMs(nowMs);
    // Queued log writes share one sync, and all but the first would pass for fast.
    if (first.beganMs >= this.#endedMs || nowMs - this.#endedMs >= 1) {
      this.#scoreMs = this.#score(nowMs, true);
      this.#isSlow ||= this.#scoreMs >= this.#scoreMaxMs;
      this.#wasTaskSlow = delayMs >= SLOW_TASK_MS;
      if (this.#wasTaskSlow) this.#slowDelayMs = delayMs;
      this.#meanDelayMs += MEAN_WEIGHT * (delayMs - this.#meanDelayMs);
      this.#endedMs = nowMs;
      this.#ended += 1;
    }
    while (this.#tasks[0] !== undefined && this.#tasks[0].id <= id) this.#tasks.shift();
  }

  /** The delay of the running task so far. */
  pendingMs(nowMs: number): number {
    const [task] = this.#tasks;
    if (task === undefined) return 0;
    return Math.max(0, nowMs - Math.max(task.beganMs, this.#endedMs, this.#resumedMs) - task.allowanceMs);
  }

  /** Whether the running or the latest task is slow. A part that has recovered keeps its score for another 4 s. */
  isDelayed(nowMs: number): boolean {
    return this.#wasTaskSlow || this.pendingMs(nowMs) >= SLOW_TASK_MS;
  }

  /** The delay of a slow part is that of its slow tasks, and otherwise the mean. */
  judge(nowMs: number): PartReport {
    const scoreMs = this.#score(nowMs, false);
    this.#isSlow = this.#isSlow ? scoreMs > 0 : scoreMs >= this.#scoreMaxMs;
    const meanMs = this.#ended < TASKS_MIN ? this.#scoreMaxMs : this.#meanDelayMs;
    const usualMs = this.#isSlow ? this.#slowDelayMs : meanMs;
    const delayMs = Math.round(Math.max(this.pendingMs(nowMs), usualMs));
    if (this.#isSlow) return { delayMs, level: "slow" };
    return { delayMs, level: scoreMs >= STRAINED_SHARE * this.#scoreMaxMs ? "strained" : "ok" };
  }

  #score(nowMs: number, hasEnded: boolean): number {
    const startedMs = Math.max(this.#endedMs, this.#tasks[0]?.beganMs ?? nowMs);
    const pauseMs = Math.max(0, startedMs - this.#endedMs - (this.#wasTaskSlow ? PAUSE_MS : 0));
    const delayMs = this.pendingMs(nowMs);
    const changeMs =
      delayMs >= SLOW_TASK_MS ? delayMs : hasEnded ? DECAY * Math.min(0, startedMs - nowMs) : 0;
    return Math.min(this.#scoreMaxMs, Math.max(0, Math.max(0, this.#scoreMs - DECAY * pauseMs) + changeMs));
  }
}
