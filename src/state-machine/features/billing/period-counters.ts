/** Lists the counters `POLICY:SUBJECT:NAME` whose names lie in a range, and jumps over each subject's other periods. */

import { compareKeys } from "../../keys.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import type { CounterRow } from "../../types.ts";

/** Both bounds are exclusive. */
export interface NameRange {
  readonly low: string;
  readonly high: string;
}

/** Examines up to `limit` counters, and returns those whose names lie between `low` and `high`, or in one of `otherRanges`. */
export interface PeriodCountersQuery extends NameRange {
  readonly kind: "periodCounters";
  /** `POLICY:` or `POLICY:SUBJECT:`. */
  readonly prefix: string;
  readonly after: string | undefined;
  readonly otherRanges?: readonly NameRange[] | undefined;
  readonly limit: number;
}

export interface PeriodCounters {
  readonly kind: "periodCounters";
  readonly rows: readonly CounterRow[];
  /** The `after` of the next query. */
  readonly next: string | undefined;
}

const LAST_CHARACTER = "\u{10FFFF}";

export function listPeriodCounters(workingSet: WorkingSet, query: PeriodCountersQuery): PeriodCounters {
  const { kind, prefix, after, otherRanges = [], limit } = query;
  const ranges = [query, ...otherRanges].sort((a, b) => compareKeys(a.low, b.low));
  const cursor = workingSet.openCursor({ prefix, after, limit: limit + 1 });
  const rows: CounterRow[] = [];
  const subjectAt = prefix.indexOf(":") + 1;
  let position = after;
  let examined = 0;
  let hasJumped = true;
  while (hasJumped) {
    hasJumped = false;
    for (const row of cursor.rowsAfter(position)) {
      if (examined++ === limit) break;
      const { key } = row;
      const nameAt = key.indexOf(":", subjectAt) + 1;
      position = key;
      if (nameAt === 0) continue;
      const name = key.slice(nameAt);
      const range = ranges.find(({ high }) => name < high);
      if (range !== undefined && name > range.low) {
        rows.push(row);
        continue;
      }
      const target = key.slice(0, nameAt) + (range?.low ?? LAST_CHARACTER);
      if (compareKeys(target, key) > 0) position = target;
      hasJumped = true;
      break;
    }
  }
  const hasMore = examined > limit || cursor.last !== undefined;
  const next = cursor.stoppedAt ?? (hasMore ? position : undefined);
  return { kind, rows: rows.map((row) => workingSet.withHeld(row)), next };
}
