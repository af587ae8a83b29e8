/** Visits the periods of a policy that contain a timestamp, to bill them again or to add up what an edit would write off. */

import {
  commandProblem,
  decodeRebillResults,
  isRebilled,
  type MaxEdit,
  type NamedPeriod,
  type PeriodUnit,
  type Policy,
  REBILL_PERIODS_MAX,
  type RebillResult,
} from "../../../state-machine/index.ts";
import { nameRange, resolveCounters } from "../limiter/usage-report.ts";
import { Interrupted, type Reads, readAnswer, type Steps, writeStep } from "../read-steps.ts";

export interface PeriodScan {
  /** A policy with periods, from a linearizable read. */
  readonly policy: Policy;
  readonly unit: PeriodUnit;
  /** Selects each subject's period, ms since 1970. */
  readonly time: number;
  /** Escaped. The default is all subjects. */
  readonly subject?: string | undefined;
  /** The `next` of the previous request. */
  readonly after?: string | undefined;
  /** Ends the request after the running step. */
  isLate(): boolean;
}

export interface RebillRequest extends PeriodScan {
  readonly plan?: string | undefined;
  readonly isForced: boolean;
  readonly isDryRun: boolean;
}

interface ScannedPeriod {
  readonly named: NamedPeriod;
  readonly key: string;
  /** See `OverrideSettings`. */
  readonly fullSubject: string | undefined;
}

export type RebillRow = ScannedPeriod & RebillResult;

/** A response ends after the step that reaches this many rows. */
const ROWS_MAX = 5_000;

/** Without `subject`, returns only the periods that change or are left out. @throws {Interrupted} */
export function* rebill(request: RebillRequest): Steps<{ rows: RebillRow[]; next: string | undefined }> {
  const { policy, plan, isForced, isDryRun, subject } = request;
  const rows: RebillRow[] = [];
  let { after } = request;
  do {
    const { periods, next } = yield* scanPeriods(request, after);
    const list = { kind: "rebill", policy: policy.name, isForced } as const;
    const { results } = yield* readAnswer({ ...list, plan, periods: periods.map(({ named }) => named) });
    after = results.length < periods.length ? periods[results.length - 1]?.key : next;
    let found = joinResults(periods, results);
    const changing = isDryRun ? [] : found.filter(isRebilled);
    if (changing.length > 0) {
      const encoded = yield* writeStep({ ...list, periods: changing.map(({ named }) => named) });
      found = [
        ...found.filter((row) => !isRebilled(row)),
        ...joinResults(changing, decodeRebillResults(encoded)),
      ];
    }
    rows.push(
      ...found.filter((row) => subject !== undefined || row.leftOut !== undefined || isRebilled(row)),
    );
  } while (after !== undefined && rows.length < ROWS_MAX && !request.isLate());
  return { rows, next: after };
}

function joinResults(
  periods: readonly ScannedPeriod[],
  results: readonly (RebillResult | undefined)[],
): RebillRow[] {
  return periods.flatMap(({ named, key, fullSubject }, at) => {
    const result = results[at];
    return result === undefined ? [] : { named, key, fullSubject, ...result };
  });
}

/** Adds up the overage that an edit would turn into included usage. @throws {Interrupted} */
export function* sumWriteOff(
  scan: PeriodScan,
  edit: MaxEdit,
): Reads<{ subjects: number; amount: bigint; next: string | undefined }> {
  const sums = { subjects: 0, amount: 0n };
  let { after } = scan;
  do {
    const { periods, next } = yield* scanPeriods(scan, after);
    const named = periods.map((period) => period.named);
    const { amounts } = yield* readAnswer({
      kind: "writeOff",
      policy: scan.policy.name,
      periods: named,
      edit,
    });
    for (const amount of amounts) {
      sums.subjects += Number(amount > 0n);
      sums.amount += amount;
    }
    after = next;
  } while (after !== undefined && !scan.isLate());
  return { ...sums, next: after };
}

function* scanPeriods(
  { policy, unit, time, subject }: PeriodScan,
  after: string | undefined,
): Reads<{ readonly periods: readonly ScannedPeriod[]; readonly next: string | undefined }> {
  const prefix = subject === undefined ? `${policy.name}:` : `${policy.name}:${subject}:`;
  const names = nameRange({ policy, unit, selection: { kind: "containing", time } });
  const scan = yield* readAnswer({
    kind: "periodCounters",
    prefix,
    after,
    ...names,
    limit: REBILL_PERIODS_MAX,
  });
  const counters = yield* resolveCounters(policy, scan.rows, false);
  if ("kind" in counters) throw new Interrupted(counters.detail);
  const periods: ScannedPeriod[] = [];
  for (const { row, subject, override, period } of counters) {
    if (period === undefined || time < period.from || time >= period.until) continue;
    const { name, from, until, searchFrom = from } = period;
    const inferred = period.nominalUntil === undefined ? { from, until, searchFrom } : undefined;
    const named = { subject, name, inferred };
    // A direct write can create a counter such as `2026-01~old`, whose period cannot be stored.
    if (
      inferred &&
      commandProblem({
        operation: { kind: "rebill", policy: policy.name, periods: [named], isForced: false },
      })
    )
      continue;
    periods.push({ named, key: row.key, fullSubject: override?.settings?.fullSubject });
  }
  return { periods, next: scan.next };
}
