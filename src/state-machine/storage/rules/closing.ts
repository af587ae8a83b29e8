/** When the periods of a policy close. A closing time that has passed never changes, whatever happens to `lateEvents`. */

import { formatExactDuration } from "../../../base/index.ts";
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

/** Appends a change of `lateEvents`, `expires` or `keepEvents`. Returns the same list if all stay as they are. */
export function withClosing(
  closings: readonly Closing[],
  { lateMs, keepMs, keepEventsMs }: PolicySettings,
  since: number,
): readonly Closing[] {
  const last = closings.at(-1);
  if (last && last.lateMs === lateMs && last.keepMs === keepMs && last.keepEventsMs === keepEventsMs)
    return closings;
  return [...closings, { since, lateMs, keepMs, ...(keepEventsMs !== undefined && { keepEventsMs }) }];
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

/**
 * The search for an ID reaches back by a third of a period, so events must stay until every period within that reach has closed.
 * This is no part of `policyProblem`, because the body of a PUT may omit the `lateEvents` that its policy keeps.
 */
export function keepEventsProblem({ unit, lateMs, keepEventsMs }: PolicySettings): string | undefined {
  if (keepEventsMs === undefined) return undefined;
  if (unit === undefined || lateMs === undefined) return "keepEvents needs per and lateEvents";
  const leastMs = lateMs + 1.5 * LONGEST_PERIOD_MS[unit];
  if (keepEventsMs >= leastMs) return undefined;
  return `keepEvents must be at least ${formatExactDuration(leastMs)}, because the next ${unit} needs the IDs until it closes`;
}
