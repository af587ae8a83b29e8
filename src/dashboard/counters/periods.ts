/** Recognizes the keys of periods, finds a key's units, and turns the page's URL into a range of periods. */

import { DAY_MS, KEY_BYTES_MAX } from "../../base/index.ts";
import type { CallOptions, PeriodRange, PeriodUnit, RaftallyClient } from "../../client/index.ts";

/** One kind of periods of a key. */
export interface Series {
  readonly per: PeriodUnit;
  /** The day and local time at which weeks ("4T093000"), months ("31T093000") or years ("0131T093000") start. */
  readonly anchor?: string | undefined;
}

/** One period, whose name is the last segment of its counter's key. */
export interface Period extends Series {
  readonly name: string;
  /** The approximate start by the local clock, in ms since 1970. */
  readonly localMs: number;
}

/** The chart's settings. The fields are the parameters of the page's URL. The server validates their values. */
export interface Selection extends Series {
  readonly zone?: string | undefined;
  readonly last?: string | undefined;
  readonly from?: string | undefined;
  readonly to?: string | undefined;
}

interface Unit {
  /** The average length. */
  readonly ms: number;
  /** The numbers of periods that the chart offers. The second is the default. */
  readonly ranges: readonly [number, number, ...number[]];
  /** The form of a name after its year, with # for a digit. */
  readonly shape: string;
}

export const UNITS: Readonly<Record<PeriodUnit, Unit>> = {
  minute: { ms: 60_000, ranges: [15, 60, 360, 1_440], shape: "-##-##T####" },
  hour: { ms: 3_600_000, ranges: [24, 48, 168, 720], shape: "-##-##T##" },
  day: { ms: DAY_MS, ranges: [7, 30, 90, 365], shape: "-##-##" },
  week: { ms: 7 * DAY_MS, ranges: [13, 26, 52, 156], shape: "-W##" },
  month: { ms: 30.44 * DAY_MS, ranges: [6, 12, 24, 60], shape: "-##" },
  year: { ms: 365.25 * DAY_MS, ranges: [5, 10, 25], shape: "" },
};

const ANCHORED_SHAPES = ["-##@##T######", "-W##@#T######", "@####T######"];
const ANCHOR = /^([1-7]|[0-3]\d|[01]\d[0-3]\d)T(\d\d)(\d\d)(\d\d)$/;
/** The unit of an anchor, by the number of digits of its day. */
const ANCHORED_UNITS: Readonly<Record<number, PeriodUnit>> = { 1: "week", 2: "month", 4: "year" };
const WEEKDAYS = ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];
/** The chart starts with the first of these units that the key has. */
const PREFERRED: readonly PeriodUnit[] = ["day", "hour", "week", "month", "minute", "year"];
/**
 * Only the years 2000 to 2099 are recognized, because other numbers at the end of a key are more likely IDs. A policy
 * appends `~SERIAL` if a change of time zone gives two periods the same name.
 */
const NAME = /^(20\d\d)(?:-W(\d\d)|-(\d\d)(?:-(\d\d)(?:T(\d\d)b?(\d\d)?)?)?)?(?:@(\w+))?(?:~\d+)?$/;
const ANCHORS_SEARCHED_MAX = 1_000;

function parsePeriod(name: string): Period | undefined {
  const [, year, week, month, day, hour, minute, anchor] = NAME.exec(name) ?? [];
  const per = minute ? "minute" : hour ? "hour" : day ? "day" : month ? "month" : week ? "week" : "year";
  const anchorDay = ANCHOR.exec(anchor ?? "")?.[1] ?? "";
  if (year === undefined || (anchor !== undefined && ANCHORED_UNITS[anchorDay.length] !== per))
    return undefined;
  if (week !== undefined) {
    // 4 January is always in the first week.
    const weekday = new Date(Date.UTC(Number(year), 0, 4)).getUTCDay() || 7;
    const localMs = Date.UTC(Number(year), 0, 7 * Number(week) - 3 - weekday + Number(anchorDay || 1));
    return Number(week) >= 1 && Number(week) <= 53 ? { name, per, anchor, localMs } : undefined;
  }
  const date = `${year}-${month ?? (anchorDay.slice(0, 2) || "01")}-${day ?? (anchorDay.slice(-2) || "01")}`;
  const localMs = Date.parse(`${date}T${hour ?? "00"}:${minute ?? "00"}:00Z`);
  return Number.isNaN(localMs) ? undefined : { name, per, anchor, localMs };
}

/** Splits `visits:2026-12-24` into `visits` and the period. Any other key is its own base. */
export function splitKey(key: string): { readonly base: string; readonly period: Period | undefined } {
  const colon = key.lastIndexOf(":");
  const period = colon > 0 ? parsePeriod(key.slice(colon + 1)) : undefined;
  return { base: period === undefined ? key : key.slice(0, colon), period };
}

export function seriesId({ per, anchor }: Series): string {
  return anchor === undefined ? per : `${per}@${anchor}`;
}

/** Returns the oldest period of each series that the key has, the preferred series first. */
export async function findSeries(
  client: RaftallyClient,
  base: string,
  options: CallOptions,
): Promise<readonly Period[]> {
  const prefix = `${base}:20`;
  if (new TextEncoder().encode(prefix).length > KEY_BYTES_MAX) return [];
  const { counters } = await client.list({ ...options, prefix, limit: 1 });
  if (counters.length === 0) return [];
  const found = new Map<string, Period>();
  // The scans run one after the other, because a node runs only a few at a time.
  for (const shape of [...PREFERRED.map((per) => UNITS[per].shape), ...ANCHORED_SHAPES]) {
    // Wildcards stand for the prefix, because the escaped prefix could exceed the size limit of a glob.
    const match = "?".repeat([...prefix].length) + `##${shape}`.replaceAll("#", "[0-9]");
    const limit = ANCHORED_SHAPES.includes(shape) ? ANCHORS_SEARCHED_MAX : 1;
    for (const { key } of (await client.list({ ...options, prefix, match, limit })).counters) {
      const { period } = splitKey(key);
      if (period !== undefined && !found.has(seriesId(period))) found.set(seriesId(period), period);
    }
  }
  return [...found.values()];
}

interface SelectionDefaults {
  /** The period of the page's key. Unless the URL has a range, the range includes this period. */
  readonly own?: Period | undefined;
  /** The series to show for a base key, unless the URL names one. */
  readonly first?: Series | undefined;
  readonly zone?: string | undefined;
  readonly nowMs: number;
}

/** Reads the chart's settings from the URL. Returns undefined if there is nothing to chart. */
export function parseSelection(query: URLSearchParams, defaults: SelectionDefaults): Selection | undefined {
  const { own, first, nowMs } = defaults;
  const [per, anchor, zone = defaults.zone, last, from, to] = [
    "per",
    "anchor",
    "zone",
    "last",
    "from",
    "to",
  ].map((name) => query.get(name) || undefined);
  const named = PREFERRED.find((unit) => unit === per);
  const series = named === undefined ? (own ?? first) : { per: named, anchor };
  if (series === undefined) return undefined;
  const selection = { per: series.per, anchor: series.anchor, zone };
  if (from !== undefined) return { ...selection, from, to };
  if (last === undefined && to === undefined && own !== undefined) return rangeAround(selection, own, nowMs);
  return { ...selection, last: last ?? `${UNITS[series.per].ranges[1]}`, to };
}

/** Returns a range of the default length that includes the start of `period`. If possible, the range ends now. */
export function rangeAround({ per, anchor, zone }: Selection, period: Period, nowMs: number): Selection {
  const { ms, ranges } = UNITS[per];
  const count = ranges[1];
  const startMs = fromLocal(period.localMs, zone);
  const isRecent = startMs <= nowMs && nowMs - startMs < (count - 2) * ms;
  const to = isRecent ? undefined : formatEnd(startMs + (count / 2) * ms);
  return { per, anchor, zone, last: `${count}`, to };
}

/** Returns the range of the same length before (-1) or after (1) the range that is shown. */
export function shiftRange(
  { per, anchor, zone }: Selection,
  shown: { readonly from: string; readonly to: string; readonly count: number },
  direction: -1 | 1,
  nowMs: number,
): Selection {
  // Periods differ in length, so a later range aims at the middle of its last period.
  const endMs =
    direction < 0 ? Date.parse(shown.from) : Date.parse(shown.to) + (shown.count - 0.5) * UNITS[per].ms;
  const reachesNow = direction > 0 && Date.parse(shown.to) <= nowMs && endMs + UNITS[per].ms / 2 > nowMs;
  return { per, anchor, zone, last: `${shown.count}`, to: reachesNow ? undefined : formatEnd(endMs) };
}

function fromLocal(localMs: number, zone: string | undefined): number {
  const nearMs = localMs - offsetMinutes(zone, localMs) * 60_000;
  return localMs - offsetMinutes(zone, nearMs) * 60_000;
}

function formatEnd(ms: number): string {
  return `${new Date(ms).toISOString().slice(0, -5)}Z`;
}

/** The zone's offset from UTC. It is 0 for an unknown zone, which the server then refuses. */
export function offsetMinutes(timeZone: string | undefined, atMs: number): number {
  try {
    const format = new Intl.DateTimeFormat("en", { timeZone: timeZone ?? "UTC", timeZoneName: "longOffset" });
    const [, sign, hours = 0, minutes = 0] = /GMT([+-])(\d\d):(\d\d)/.exec(format.format(atMs)) ?? [];
    return (sign === "-" ? -1 : 1) * (Number(hours) * 60 + Number(minutes));
  } catch {
    return 0;
  }
}

export function selectionParameters(selection: Selection): Record<string, string> {
  return Object.fromEntries(Object.entries(selection).filter(([, value]) => value !== undefined));
}

export function historyRange({ per, anchor, zone, last, from, to }: Selection): PeriodRange {
  return {
    per,
    ...(zone !== undefined && { zone }),
    ...(anchor !== undefined && { anchor: anchorTimestamp(anchor, zone) }),
    ...(last !== undefined && { last: Number(last) }),
    ...(from !== undefined && { from }),
    ...(to !== undefined && { to }),
  };
}

/**
 * A timestamp with the anchor's day and local time. January 2026 has every day, and no zone changes its offset in it. The
 * anchor of a year needs a leap year, and a second one in case the clocks skip its time in the first.
 */
function anchorTimestamp(anchor: string, zone: string | undefined): string {
  const [, day = "", ...time] = ANCHOR.exec(anchor) ?? [];
  // 5 January 2026 is a Monday.
  const inJanuary = `2026-01-${day.length === 1 ? String(Number(day) + 4).padStart(2, "0") : day}`;
  const dates = day.length === 4 ? [2024, 2028].map((year) => `${year}-${formatDay(day)}`) : [inJanuary];
  for (const date of dates) {
    const localMs = Date.parse(`${date}T${time.join(":")}Z`);
    const ms = fromLocal(localMs, zone);
    if (ms + offsetMinutes(zone, ms) * 60_000 === localMs) return formatEnd(ms);
  }
  return anchor;
}

function formatDay(day: string): string {
  if (day.length === 4) return `${day.slice(0, 2)}-${day.slice(2)}`;
  return day.length === 1 ? `${WEEKDAYS[Number(day) - 1]}` : `day ${day}`;
}

/** "day", "week from Thursday, 09:30:00", "month from day 31, 09:30:00" or "year from 01-31, 09:30:00". */
export function describeSeries({ per, anchor = "" }: Series): string {
  const [, day, ...time] = ANCHOR.exec(anchor) ?? [];
  return day === undefined ? per : `${per} from ${formatDay(day)}, ${time.join(":")}`;
}
