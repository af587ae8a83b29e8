/** Merges the calendars of a policy and of an override into the *schedule* of a subject. */

import {
  type Calendar,
  calendarSerial,
  changeTime,
  mergeCalendars,
  type Override,
  type PeriodUnit,
  type Policy,
  perOf,
  type ResolvedAnchor,
  readPast,
  takesAnchor,
} from "../../../state-machine/index.ts";
import { formatAnchor, periodAt } from "../calendar.ts";
import { findZone, HOUR_MS } from "../time-zones.ts";

/** A calendar that a subject has had. */
export interface SubjectCalendar {
  /** A result of `perOf`. */
  readonly per: string;
  readonly since: number;
  readonly serial: number;
  /** The earlier of `since` and a new anchor. From then on, this calendar replaces all earlier ones. */
  readonly start: number;
  /** Whether cluster version 5 may have counted in this calendar. */
  readonly isLegacy: boolean;
}

export interface Schedule {
  readonly serial: number;
  /** Oldest first. */
  readonly calendars: readonly SubjectCalendar[];
  /** See `PolicyPast`. */
  readonly legacyUntil?: number;
}

/** The length of a date such as "2026-01-31". Any other anchor is a timestamp. */
const DATE_LENGTH = 10;

/** The schedule of a limit without a policy. */
export function fixedSchedule(per: string): Schedule {
  return { serial: 0, calendars: [{ per, since: 0, serial: 0, start: 0, isLegacy: true }] };
}

/** Returns undefined if the policy has a window. */
export function subjectSchedule(policy: Policy, override: Override | undefined): Schedule | undefined {
  const { unit } = policy.settings;
  if (unit === undefined) return undefined;
  const { legacyUntil } = readPast(policy);
  const calendars: SubjectCalendar[] = [];
  let earlierAnchor = policy.calendars[0]?.anchor;
  for (const change of mergeCalendars(policy, override)) {
    const { zone, anchor } = change;
    const per = encodeCalendar(unit, { zone, anchor });
    const since = changeTime(policy, change);
    const isAnchorNew = anchor !== undefined && anchor !== earlierAnchor;
    earlierAnchor = anchor;
    // Periods begin at whole seconds, but an anchor may have a fraction.
    const start = Math.min(since, isAnchorNew ? periodAt(per, anchorTime(anchor, zone)).from : since);
    const last = calendars.at(-1);
    if (last?.per === per) calendars[calendars.length - 1] = { ...last, start: Math.min(last.start, start) };
    else
      calendars.push({
        per,
        since,
        serial: change.serial,
        start: last === undefined ? 0 : start,
        isLegacy: since <= legacyUntil,
      });
  }
  const scheduled = override?.scheduled;
  if (scheduled !== undefined) {
    const zone = scheduled.zone ?? policy.calendars.at(-1)?.zone;
    const per = encodeCalendar(unit, { zone, anchor: scheduled.anchor });
    const { since, serial } = scheduled;
    if (calendars.at(-1)?.per !== per) calendars.push({ per, since, serial, start: since, isLegacy: false });
  }
  return {
    serial: calendarSerial(policy, override),
    calendars,
    legacyUntil,
  };
}

/**
 * Returns undefined if the policy takes no anchor.
 * @param zone - the zone that the subject will have.
 * @param isRenewal - keeps the subject's own calendar even if the anchor is not one of its boundaries.
 */
export function resolveAnchor(
  policy: Policy,
  override: Override | undefined,
  { anchor, zone }: Calendar,
  time: number,
  isRenewal: boolean = false,
): ResolvedAnchor | undefined {
  const { unit } = policy.settings;
  const schedule = subjectSchedule(policy, override);
  const running = schedule?.calendars.findLast(({ start }) => start <= time)?.per;
  if (anchor === undefined || unit === undefined || !takesAnchor(unit) || running === undefined)
    return undefined;
  const requested = encodeCalendar(unit, { zone, anchor });
  const anchoredAt = periodAt(requested, anchorTime(anchor, zone)).from;
  const isBoundary = (per: string): boolean => periodAt(per, anchoredAt).from === anchoredAt;
  const ownAnchor = override?.calendars.at(-1)?.anchor;
  const keepsOwn = ownAnchor !== undefined && encodeCalendar(unit, { zone, anchor: ownAnchor }) === running;
  // Payment providers renew in UTC, which can be an hour off the subject's calendar. The period must have begun by now.
  const nearest = periodAt(running, anchoredAt + HOUR_MS).from;
  const renewsInUtc =
    keepsOwn &&
    nearest >= anchoredAt - HOUR_MS &&
    nearest <= time &&
    isBoundary(encodeCalendar(unit, { anchor: ownAnchor }));
  const isExact = running.split(" ")[1] === requested.split(" ")[1] && isBoundary(running);
  const isAligned = isExact || renewsInUtc || (keepsOwn && isRenewal);
  const per = isAligned ? running : requested;
  const { from, until } = periodAt(per, time);
  return {
    policy: policy.name,
    start: Math.max(0, renewsInUtc ? nearest : periodAt(per, anchoredAt).from),
    from: Math.max(0, from),
    until,
    alignedWith: isAligned ? schedule?.serial : undefined,
  };
}

/** Returns ms since 1970. A date is midnight in the time zone. */
export function anchorTime(anchor: string, zone: string = "UTC"): number {
  const time = Date.parse(anchor);
  return anchor.length === DATE_LENGTH ? findZone(zone).firstReached(time) : time;
}

function encodeCalendar(unit: PeriodUnit, { zone = "UTC", anchor }: Calendar): string {
  if (anchor === undefined) return perOf(unit, zone);
  const time = Date.parse(anchor);
  return perOf(
    unit,
    zone,
    formatAnchor(anchor.length === DATE_LENGTH ? time : findZone(zone).localTime(time), unit),
  );
}

/**
 * Whether a calendar before the one at position `at` may have used the name of a period. Names lack the time zone, and names
 * of the same shape sort in time order.
 */
export function mayCollide(calendars: readonly SubjectCalendar[], at: number, name: string): boolean {
  const anchor = name.split("@")[1];
  return calendars
    .slice(0, at)
    .some(
      ({ per }, earlier) =>
        per.split(" ")[2] === anchor && periodAt(per, calendars[earlier + 1]?.since ?? 0).name >= name,
    );
}
