/** Measures the wait between commit and apply, and detects stalls of the state machine. */

import type { RunningTask } from "../../store/index.ts";

/** By default, the middleware gives up on a check after this time. */
const STALL_MS = 250;
const REPORT_MS = 10_000;

export interface Stall {
  readonly ms: number;
  /** Undefined if the state machine's thread is between tasks. */
  readonly task: string | undefined;
  /** The first and last committed entry that is not applied. */
  readonly entries: readonly [number, number] | undefined;
}

export class ApplyClock {
  readonly #commits: { readonly index: number; readonly atMs: number }[] = [];
  #applied: number;
  /** When `findStall` first saw the running task. */
  #task: { readonly serial: number; readonly atMs: number } | undefined;
  #reportedMs = Number.NEGATIVE_INFINITY;

  constructor(applied: number = 0) {
    this.#applied = applied;
  }

  committed(index: number, nowMs: number): void {
    if (index > this.#applied) this.#commits.push({ index, atMs: nowMs });
  }

  /** Returns the wait, in ms, of each commit up to `index`. */
  applied(index: number, nowMs: number): readonly number[] {
    this.#applied = index;
    const open = this.#commits.findIndex((commit) => commit.index > index);
    return this.#commits.splice(0, open < 0 ? this.#commits.length : open).map(({ atMs }) => nowMs - atMs);
  }

  /** Call this periodically. It returns a stall at most every {@link REPORT_MS}. A long query stalls reads even if no entry waits. */
  findStall(task: RunningTask | undefined, nowMs: number): Stall | undefined {
    if (task?.serial !== this.#task?.serial) this.#task = task && { serial: task.serial, atMs: nowMs };
    const ms = nowMs - Math.min(this.#commits[0]?.atMs ?? nowMs, this.#task?.atMs ?? nowMs);
    if (ms < STALL_MS || nowMs - this.#reportedMs < REPORT_MS) return undefined;
    this.#reportedMs = nowMs;
    const last = this.#commits.at(-1);
    return { ms, task: task?.name, entries: last && [this.#applied + 1, last.index] };
  }
}
