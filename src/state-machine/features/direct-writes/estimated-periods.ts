/**
 * An increment names a period only by its key, and the state machine has no time zone data. If such a period needs a row, it is
 * stored with *estimated* bounds, which contain the true ones. Only a new grant finds it by time, and reports infer its bounds as for
 * any counter without a stored period. The first check near it stores those bounds, and keeps its ledger.
 */

import { PERIODS, type PeriodKey } from "../../storage/period-rows/period-rows.ts";
import { parseAnchorTime } from "../../storage/periods/anchor-time.ts";
import { findAnchorOffset, parseUtcPeriod } from "../../storage/periods/period-names.ts";
import type { PeriodUnit } from "../../storage/periods/periods.ts";
import { changeTime } from "../../storage/rules/past.ts";
import { findOverrideAt, type RulesTime } from "../../storage/rules/plan-calendars.ts";
import { PLANS } from "../../storage/rules/plan-rows.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import { mergeCalendars } from "../../storage/rules/rules.ts";
import type { Calendar, CalendarChange } from "../../storage/rules/types.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";

/* How far a time zone can be ahead of UTC, and behind it. These must be the same on all nodes. */
const AHEAD_MS_MAX = 14 * 3_600_000;
const BEHIND_MS_MAX = 12 * 3_600_000;

export interface EstimatedBounds {
  readonly from: number;
  readonly until: number;
  /** The period has not ended before this time. Overage with a later timestamp could count as spilled once the bounds are known. */
  readonly earliestEnd: number;
  /** Whether a calendar with another anchor has replaced that of the name before the period's end. */
  readonly isReplaced: boolean;
}

/**
 * Returns undefined if none of the subject's calendars can have the name.
 * @param returnedBefore - ignores a return to the name's calendar from this time on.
 */
export function estimateBounds(
  workingSet: WorkingSet,
  now: RulesTime,
  key: PeriodKey,
  returnedBefore: number = Number.POSITIVE_INFINITY,
): EstimatedBounds | undefined {
  const { policy, name } = key;
  const { unit } = policy.settings;
  const utc = unit && parseUtcPeriod(unit, name);
  if (unit === undefined || utc === undefined) return undefined;
  const override = findOverrideAt(workingSet.rows(RULES), workingSet.rows(PLANS), key, now);
  const changes = override === undefined ? policy.calendars : [...policy.calendars, ...override.calendars];
  const replacedAt = now.behavior.ownsNamedPeriods
    ? findReplacement(key, unit, mergeCalendars(policy, override), returnedBefore)
    : changes.some(({ anchor }) => (anchor !== undefined) === name.includes("@"))
      ? Number.POSITIVE_INFINITY
      : undefined;
  const [aheadMs, behindMs] = changes.every(isUtc) ? [0, 0] : [AHEAD_MS_MAX, BEHIND_MS_MAX];
  const from = utc.from - aheadMs;
  const earliestEnd = utc.until - aheadMs;
  if (replacedAt === undefined || from < 0) return undefined;
  return { from, until: utc.until + behindMs, earliestEnd, isReplaced: replacedAt < earliestEnd };
}

/** See new-periods.ts. A period stops being a stray if its subject returns to its calendar before its end. */
export function isStray(workingSet: WorkingSet, now: RulesTime, key: PeriodKey): boolean {
  const stored = workingSet.rows(PERIODS).period(key, key.name);
  return stored?.isStray === true && estimateBounds(workingSet, now, key, stored.until)?.isReplaced !== false;
}

/** Whether no invoice has the counter. In doubt, as with a suffix or a scheduled anchor, it counts as billed. */
export function isUnbilled(workingSet: WorkingSet, now: RulesTime, key: PeriodKey): boolean {
  const { policy, name } = key;
  const { unit } = policy.settings;
  if (workingSet.rows(PERIODS).period(key, name) !== undefined) return isStray(workingSet, now, key);
  const override = findOverrideAt(workingSet.rows(RULES), workingSet.rows(PLANS), key, now);
  if (unit === undefined || name.includes("~") || override?.scheduled !== undefined) return false;
  return !mergeCalendars(policy, override).some((calendar) => mayHaveName(calendar, unit, name));
}

function isUtc({ zone = "UTC" }: Calendar): boolean {
  return zone.toUpperCase() === "UTC";
}

/** When the latest calendar that can have the name was replaced, or infinity. Undefined if there is no such calendar. */
function findReplacement(
  { policy, name }: PeriodKey,
  unit: PeriodUnit,
  calendars: readonly CalendarChange[],
  returnedBefore: number,
): number | undefined {
  let replacedAt = Number.POSITIVE_INFINITY;
  for (let at = calendars.length - 1; at >= 0; at--) {
    const calendar = calendars[at] as CalendarChange;
    const since = changeTime(policy, calendar);
    if (mayHaveName(calendar, unit, name)) {
      if (since < returnedBefore) return replacedAt;
      continue;
    }
    const { anchor = "" } = calendar;
    // A new anchor in the past applies from its own time on.
    const anchoredAt = anchor === calendars[at - 1]?.anchor ? undefined : parseAnchorTime(anchor);
    replacedAt = Math.min(replacedAt, since, anchoredAt ?? since);
  }
  return undefined;
}

function mayHaveName(calendar: Calendar, unit: PeriodUnit, name: string): boolean {
  const { anchor } = calendar;
  if (anchor === undefined || !name.includes("@")) return anchor === undefined && !name.includes("@");
  const anchoredAt = parseAnchorTime(anchor);
  if (anchoredAt === undefined) return true;
  const offsetMs = findAnchorOffset(unit, name, anchoredAt);
  // A date is a local time already.
  if (isUtc(calendar) || !anchor.includes("T")) return offsetMs === 0;
  return -BEHIND_MS_MAX <= offsetMs && offsetMs <= AHEAD_MS_MAX;
}
