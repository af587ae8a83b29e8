/**
 * Reads the holds of one counter. The apply thread reads them if there are few, without waiting for a flush. Otherwise
 * the scan thread reads them from state.db.
 */

import {
  type CounterRow,
  clampToInt64,
  compareKeys,
  type ExpiryRow,
  idSetName,
  type WorkingSet,
} from "../../counter/index.ts";
import type { HoldsPage, HoldsRequest, ListedHold } from "../types.ts";

/** The apply thread reads at most this many stored holds for one query, and as many unflushed changes. */
const FEW_HOLDS = 1_000;

export interface HoldSource {
  /** Undefined if the counter does not exist or has expired. */
  readonly row: CounterRow | undefined;
  /** The holds in the counter's current set of IDs, sorted by ID. */
  readonly holds: Iterable<ExpiryRow>;
  /** The cluster's time, ms since 1970. */
  readonly time: number;
}

/** Returns undefined if the counter has too many holds for the apply thread. */
export function readFewHolds(workingSet: WorkingSet, request: HoldsRequest): HoldsPage | undefined {
  const { key } = request;
  const row = workingSet.read(key);
  const holds = workingSet.expiryRows.holds(idSetName(key, workingSet.expiryRows.generation(key)), FEW_HOLDS);
  return holds && pageOfHolds(request, { row, holds, time: workingSet.totals().time });
}

/**
 * Adds up all holds, and lists one page of them. An expired hold counts until it is undone, because until then the
 * counter's value includes its amount.
 */
export function pageOfHolds(
  { after, limit, withExpiries }: HoldsRequest,
  { row, holds, time }: HoldSource,
): HoldsPage {
  const listed: ListedHold[] = [];
  const byTime = withExpiries && new Map<number, bigint>();
  let [held, count, more] = [0n, 0, false];
  // The holds of an expired counter stay in the table until the counter is removed.
  for (const { hold, at } of row === undefined ? [] : holds) {
    if (hold === undefined) continue;
    held += hold.by;
    count++;
    byTime?.set(at, (byTime.get(at) ?? 0n) + hold.by);
    if (more || (after !== undefined && compareKeys(hold.id, after) <= 0)) continue;
    more = listed.length === limit;
    if (!more) listed.push({ id: hold.id, by: hold.by, expiresAt: at, isExpired: at <= time });
  }
  const page = { row, held, count, holds: listed, more };
  if (byTime === undefined) return page;
  const times = Float64Array.from(byTime.keys()).sort();
  const amounts = BigInt64Array.from(times, (at) => clampToInt64(byTime.get(at) ?? 0n));
  return { ...page, expiries: { times, amounts } };
}
