/** A line of the process log. */

import type { Term } from "../raft/index.ts";

export interface NodeNotice {
  readonly level: "info" | "warn" | "error";
  readonly event: string;
  readonly detail: string;
  readonly term?: Term;
  /** Identifies the repeats of this notice, in place of `detail`. It is not logged. */
  readonly repeatKey?: string;
}

/** Repeats are recognized without the remote port, because a client connects from a different port each time. */
export function transportNotice({
  event,
  remote,
  detail,
}: Record<"event" | "remote" | "detail", string>): NodeNotice {
  const repeatKey = `${remote.replace(/:\d+$/, "")}: ${detail}`;
  return { level: "warn", event, detail: `${remote}: ${detail}`, repeatKey };
}

/** The same notice is logged at most this many times within {@link WINDOW_MS}. Further repeats are only counted. */
const REPEATS_MAX = 5;
const WINDOW_MS = 600_000;
/** The maximum number of distinct notices to track. Beyond that, the oldest are forgotten. */
const REMEMBERED_MAX = 1_000;

/** Prevents a repeated notice from flooding the log, for example while a link is flapping. */
export class NoticeFilter {
  readonly #written: Map<string, { readonly sinceMs: number; times: number }> = new Map();

  /**
   * Returns the notice to log, or undefined if it is suppressed. Notices with a `term` report a change of role or
   * leader, and always pass because `TraceFilter` has already removed their repeats.
   * @param nowMs - the time on a monotonic clock.
   */
  filter({ repeatKey, ...notice }: NodeNotice, nowMs: number): NodeNotice | undefined {
    if (notice.term !== undefined) return notice;
    const line = `${notice.event} ${repeatKey ?? notice.detail}`;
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
    // If the notice was suppressed in the previous window, start its count at the limit, so that it is logged only once
    // in the new window.
    this.#written.set(line, { sinceMs: nowMs, times: more > 0 ? REPEATS_MAX : 1 });
    for (const oldest of this.#written.keys()) {
      if (this.#written.size <= REMEMBERED_MAX) break;
      this.#written.delete(oldest);
    }
    return more > 0 ? { ...notice, detail: `${notice.detail} (repeated ${more} more times)` } : notice;
  }
}

const SUPPRESSION_NOTE = `(repeats of this message are only counted for the next ${WINDOW_MS / 60_000} min)`;
