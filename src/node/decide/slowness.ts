/**
 * Measures whether one part of a node, which works through its tasks in order, stays slow.
 *
 * Under load, a healthy part has long queues and large tasks. So a task's *delay* is its duration without its wait for earlier tasks,
 * and without the allowance for its size.
 *
 * One delayed task is no reason to move the leadership. So each slow task adds its delay to a *score*, other time lowers the score, and
 * the part is slow once the score reaches its maximum (2 s by default). That takes one long hang, or over a third of the time in slow
 * tasks. The part then stays slow until the score is 0 again.
 */

import type { PartReport } from "../../base/index.ts";

/** A limit check may wait for three applies, and the middleware times out after 250 ms. So a task is slow from a third of that delay on. */
const SLOW_TASK_MS = 80;
/** Each ms without a slow task lowers the score by this many ms. */
const DECAY = 1 / 2;
/**
 * With one write a second, even a slow disk is mostly idle, and the idle time would erase its score. So after a slow task, this much idle
 * time does not lower the score.
 */
const PAUSE_MS = 2_000;
/** A node that has just started would report no delay, and look faster than its peers. Before this many tasks, it reports the maximum score. */
const TASKS_MIN = 2;
/** A part that is becoming slow is no better than a slow one. From this share of the maximum score on, it reports `strained`. */
const STRAINED_SHARE = 1 / 4;
/** The weight of the latest task in the moving average of the delays. */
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
  /** When the part last finished other work, such as a query, that kept the running task waiting. */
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

  /** Reports that the running task has waited behind other work until now. That wait does not count as delay. */
  resume(nowMs: number): void {
    this.#resumedMs = nowMs;
  }

  /** Ends all tasks up to `id`. They have finished together, so they are scored as one task. */
  end(id: number, nowMs: number): void {
    const [first] = this.#tasks;
    if (first === undefined || first.id > id) return;
    const delayMs = this.pendingMs(nowMs);
    // Queued log writes share one sync, so all but the first seem to take no time. A queued task that ends within 1 ms is not scored.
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

  /** Whether the running or the latest task is slow. This shows a recovery at once, whereas the score takes 4 s to fall to 0. */
  isDelayed(nowMs: number): boolean {
    return this.#wasTaskSlow || this.pendingMs(nowMs) >= SLOW_TASK_MS;
  }

  /**
   * Fast tasks between the slow ones would hide a slow part's delay in the mean. So a slow part reports the delay of its latest slow task,
   * and any other part the mean. The running task's delay replaces either if it is longer.
   */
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
