/** Notices: lines for the log of the process, and how often each may come. */

import type { Term } from "../raft/index.ts";

export interface NodeNotice {
  readonly level: "info" | "warn" | "error";
  readonly event: string;
  readonly detail: string;
  readonly term?: Term;
}

/** A notice is written this often within {@link WINDOW_MS}; further ones are only counted. */
const REPEATS_MAX = 5;
const WINDOW_MS = 600_000;
/** Notices that are remembered; beyond this the oldest are forgotten. */
const REMEMBERED_MAX = 1_000;

/** Keeps one notice from filling the log, as while a link comes and goes. */
export class NoticeFilter {
  readonly #written: Map<string, { readonly sinceMs: number; times: number }> = new Map();

  /**
   * The notice to write; undefined if it is only counted. Changes of role pass: `TraceFilter` has judged them.
   * @param nowMs of a monotonic clock.
   */
  filter(notice: NodeNotice, nowMs: number): NodeNotice | undefined {
    if (notice.term !== undefined) return notice;
    // The same client connects from another port each time.
    const line = `${notice.event} ${notice.detail.replace(/^(\S+):\d+: /, "$1: ")}`;
    const seen = this.#written.get(line);
    if (seen !== undefined && nowMs - seen.sinceMs < WINDOW_MS) {
      seen.times++;
      if (seen.times > REPEATS_MAX) return undefined;
      return seen.times < REPEATS_MAX
        ? notice
        : { ...notice, detail: `${notice.detail} ${SUPPRESSION_NOTE}` };
    }
    const more = Math.max(0, (seen?.times ?? 0) - REPEATS_MAX);
    this.#written.delete(line);
    // A notice that went on for a whole window is written once in each further one.
    this.#written.set(line, { sinceMs: nowMs, times: more > 0 ? REPEATS_MAX : 1 });
    for (const oldest of this.#written.keys()) {
      if (this.#written.size <= REMEMBERED_MAX) break;
      this.#written.delete(oldest);
    }
    return more > 0
      ? { ...notice, detail: `${notice.detail} (${more} times more since it was said)` }
      : notice;
  }
}

const SUPPRESSION_NOTE = `(this comes again and again: for ${WINDOW_MS / 60_000} min it is only counted)`;
