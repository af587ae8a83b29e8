/**
 * Lists the usage of a policy's subjects. Like a limit check, a page is a generator of reads, so that the simulator can run it.
 *
 * A period counts as closed by the time of the last applied entry, and not by the running cluster time: an entry with an
 * earlier time may still be on its way.
 */

import {
  type CounterRow,
  closingTime,
  LONGEST_PERIOD_MS,
  type Override,
  type PeriodUnit,
  type Policy,
  perOf,
} from "../../counter/index.ts";
import { periodAt } from "../calendar.ts";
import { type Reads, readStep } from "../read-steps.ts";
import { HOUR_MS } from "../time-zones.ts";
import type { NodeRefusal } from "../types.ts";
import { subjectSchedule } from "./limit-periods.ts";
import { type Claims, claimKeys, type UsagePeriod, UsagePeriods } from "./usage-periods.ts";

/** All times are in ms since 1970. */
export type UsageSelection =
  /** Each subject's period that contains `time`, or the period before that one. */
  | { readonly kind: "containing" | "previous"; readonly time: number }
  /** The periods that closed at `from` or later, and before `to`. `to` must not be later than `appliedTime`. */
  | { readonly kind: "closed"; readonly from: number; readonly to: number };

export interface UsageRequest {
  /** A policy with periods, and the time of the last applied entry when it was read. */
  readonly policy: Policy;
  readonly unit: PeriodUnit;
  readonly appliedTime: number;
  readonly selection: UsageSelection;
  /** The `next` of the previous page. */
  readonly after: string | undefined;
  readonly limit: number;
}

export interface UsageRow extends Pick<UsagePeriod, "from" | "until"> {
  /** Escaped. */
  readonly subject: string;
  readonly override: Override | undefined;
  readonly key: string;
  readonly used: bigint;
  readonly held: bigint;
  /** Infinite if the period never closes. */
  readonly closesAt: number;
  readonly isClosed: boolean;
}

export interface UsagePage {
  readonly rows: readonly UsageRow[];
  /** The counters whose names lie near the selection, but fit none of their subject's calendars. */
  readonly leftOut: number;
  readonly next: string | undefined;
}

/** One scan examines this many counters, and one page takes at most `SCANS_MAX` scans. */
const EXAMINED_MAX = 1_000;
const SCANS_MAX = 10;
/** No local time differs from UTC by this much, even in an hour that is repeated. */
const ZONE_MARGIN_MS = 16 * HOUR_MS;

export function* usagePage(request: UsageRequest): Reads<UsagePage | NodeRefusal> {
  const { policy, limit } = request;
  const names = nameRange(request);
  const periods = new UsagePeriods();
  const rows: UsageRow[] = [];
  let [after, leftOut] = [request.after, 0];
  for (let scans = 0; scans < SCANS_MAX; scans++) {
    const query = { kind: "periodCounters", prefix: `${policy.name}:`, after, ...names } as const;
    const scan = yield* readStep({ ...query, limit: EXAMINED_MAX }, "linearizable");
    if (!("answer" in scan)) return scan;
    const found = yield* resolveCounters(policy, scan.answer.rows, periods);
    if ("kind" in found) return found;
    for (const { row, subject, override, period } of found) {
      if (period === undefined) leftOut++;
      const closesAt = closingTime(policy.closings, period?.until ?? 0);
      if (period === undefined || !isSelected(request.selection, period, closesAt)) continue;
      const { key, value, held = 0n } = row;
      const isClosed = closesAt <= request.appliedTime;
      // A hold that outlasts the closing, as after `lateEvents` is lowered, cannot be settled through the policy.
      const amounts = { used: value - held, held: isClosed ? 0n : held };
      rows.push({
        subject,
        override,
        key,
        from: period.from,
        until: period.until,
        ...amounts,
        closesAt,
        isClosed,
      });
      if (rows.length < limit) continue;
      const isLast = scan.answer.next === undefined && row === scan.answer.rows.at(-1);
      return { rows, leftOut, next: isLast ? undefined : key };
    }
    after = scan.answer.next;
    if (after === undefined) break;
  }
  return { rows, leftOut, next: after };
}

function isSelected(selection: UsageSelection, period: UsagePeriod, closesAt: number): boolean {
  if (selection.kind === "closed") return selection.from <= closesAt && closesAt < selection.to;
  const { kind, time } = selection;
  const { from, until, nextUntil } = period;
  return kind === "containing" ? from <= time && time < until : until <= time && time < nextUntil;
}

interface ResolvedCounter extends Pick<UsageRow, "subject" | "override"> {
  readonly row: CounterRow;
  readonly period: UsagePeriod | undefined;
}

function* resolveCounters(
  policy: Policy,
  rows: readonly CounterRow[],
  periods: UsagePeriods,
): Reads<readonly ResolvedCounter[] | NodeRefusal> {
  const subjectOf = ({ key }: CounterRow): string => key.split(":", 2)[1] ?? "";
  const subjects = [...new Set(rows.map(subjectOf))];
  const overrides = new Map<string, Override | undefined>();
  if (policy.overrides > 0 || policy.hasSubjectCalendars) {
    const wanted = subjects.map((subject) => ({ policy: policy.name, subject }));
    // The scan was linearizable, so this node's state is recent enough.
    const read = yield* readStep({ kind: "rules", subjects: wanted }, "stale");
    if (!("answer" in read)) return read;
    for (const [at, subject] of subjects.entries()) overrides.set(subject, read.answer.rules[at]?.override);
  }
  const schedules = new Map(subjects.map((one) => [one, subjectSchedule(policy, overrides.get(one))]));
  const counters = rows.flatMap((row) => {
    const subject = subjectOf(row);
    const [base, schedule] = [`${policy.name}:${subject}`, schedules.get(subject)];
    return schedule === undefined
      ? []
      : [{ row, subject, base, name: row.key.slice(base.length + 1), schedule }];
  });
  const keys = [...new Set(counters.flatMap(claimKeys))];
  let claims: Claims = new Map();
  if (keys.length > 0) {
    const read = yield* readStep({ kind: "claims", keys }, "stale");
    if (!("answer" in read)) return read;
    claims = read.answer.claims;
  }
  return counters.map((counter) => {
    const { row, subject } = counter;
    return { row, subject, override: overrides.get(subject), period: periods.find(counter, claims) };
  });
}

/** Bounds for the names of the selected periods. Every name begins with the local time at which its period starts. */
function nameRange({ policy, unit, selection }: UsageRequest): {
  readonly low: string;
  readonly high: string;
} {
  const longest = LONGEST_PERIOD_MS[unit];
  const [first, last] =
    selection.kind === "closed"
      ? [firstEndClosingAt(policy, selection.from) - longest, firstEndClosingAt(policy, selection.to)]
      : [selection.time - (selection.kind === "previous" ? 2 : 1) * longest, selection.time];
  const [only, other] = policy.hasSubjectCalendars
    ? []
    : (subjectSchedule(policy, undefined)?.calendars ?? []);
  const [per, marginMs] =
    only === undefined || other !== undefined ? [perOf(unit, "UTC"), ZONE_MARGIN_MS] : [only.per, 1];
  const date = (time: number): string | undefined => periodAt(per, time).name.split("@")[0];
  return { low: first > marginMs ? `${date(first - marginMs)}` : "", high: `${date(last + marginMs)}\u007f` };
}

/** The earliest end of a period that closes at `time` or later. */
function firstEndClosingAt({ closings }: Policy, time: number): number {
  let [low, high] = [0, time];
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (closingTime(closings, middle) >= time) high = middle;
    else low = middle + 1;
  }
  return low;
}
