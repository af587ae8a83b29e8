/** When the periods of a policy close. A closing time that has passed never changes, whatever happens to `lateEvents`. */

import type { Period, RefusalCode } from "../../types.ts";
import { LONGEST_PERIOD_MS } from "../periods/periods.ts";
import type { Closing, PolicySettings } from "./types.ts";

/** The state machine checks this limit, so it must be the same on all nodes. */
const CLOSINGS_MAX = 256;

/**
 * When a period closes, ms since 1970, or infinity. A later period never closes earlier. A period that is overdue
 * when `lateEvents` is set or lowered closes at that time.
 * @param until - the end of the period.
 */
export function closingTime(closings: readonly Closing[], until: number): number {
  for (let at = 0; at < closings.length; at++) {
    const { since, lateMs } = closings[at] as Closing;
    if (lateMs === undefined) continue;
    const time = Math.max(until + lateMs, since);
    if (time <= (closings[at + 1]?.since ?? time)) return time;
  }
  return Number.POSITIVE_INFINITY;
}

export function periodClosed({ name }: Period): { readonly code: RefusalCode; readonly detail: string } {
  return { code: "EVENT_TOO_LATE", detail: `The period ${name} is closed.` };
}

/** Appends a change of `lateEvents` or `expires`. Returns the same list if both stay as they are. */
export function withClosing(
  closings: readonly Closing[],
  { lateMs, keepMs }: PolicySettings,
  since: number,
): readonly Closing[] {
  const last = closings.at(-1);
  if (last !== undefined && last.lateMs === lateMs && last.keepMs === keepMs) return closings;
  return [...closings, { since, lateMs, keepMs }];
}

/** Why a policy cannot get these settings at `time`. The text is remembered for retries, so it must not change. */
export function closingProblem(
  closings: readonly Closing[],
  settings: PolicySettings,
  time: number,
): string | undefined {
  const { unit, lateMs } = settings;
  if (withClosing(closings, settings, time).length > CLOSINGS_MAX)
    return `lateEvents or expires has changed ${CLOSINGS_MAX} times, the most possible.`;
  if (unit === undefined || lateMs === undefined) return undefined;
  // A counter keeps the expiry that it was created with.
  const expiresFirst = closings.some(
    ({ keepMs = Number.POSITIVE_INFINITY }, at) =>
      keepMs <= lateMs && time < (closings[at + 1]?.since ?? time) + LONGEST_PERIOD_MS[unit] + keepMs,
  );
  return expiresFirst
    ? "Existing counters would expire before their period closes. Raise expires now, and lateEvents when they have expired."
    : undefined;
}
