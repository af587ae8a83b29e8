/**
 * The reads of counters and their holds that run in the apply thread, without waiting for a flush. A read that needs every
 * hold runs there only if there are few, and otherwise in the store's scan thread.
 */

import { assert } from "../../../base/index.ts";
import { findBehavior } from "../../behavior.ts";
import { compareKeys } from "../../keys.ts";
import type { CounterChange } from "../../storage/counter-rows/change-history.ts";
import { SMALL_REFUSALS } from "../../storage/counter-rows/small-value.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import type { AsEntry, CounterRow, ExpiryRow, Period, SmallValue } from "../../types.ts";
import { clampToInt64 } from "../../validate.ts";
import { refuseDirectWrite } from "../direct-writes/guards.ts";

export type CounterQuery =
  | {
      readonly kind: "get";
      readonly key: string;
      /**
       * A calendar period and a time zone, such as "day europe/berlin". The query then reads the counter for the
       * current period (here, today). The node combines `key` and `per` into that counter's key, so the state machine
       * never sees `per`.
       */
      readonly per?: string;
      /** For a billing anchor: the periods from which the node selects the current one, as in `PeriodChoice`. */
      readonly resolved?: readonly Period[];
    }
  /** Reads several counters at once. */
  | {
      readonly kind: "getMany";
      readonly keys: readonly string[];
      /** Also asks whether one of these counters has changed after this revision of the state. */
      readonly since?: { readonly revision: number; readonly keys: readonly string[] } | undefined;
      /** Also asks which of the counters have IDs, or are periods that direct writes must spare. */
      readonly withIds?: true;
      /** The result is `tooMuch` if more keys than this hold small values. */
      readonly smallMax?: number;
    }
  /** Lists the counters whose key starts with `prefix` and sorts after `after`, in UTF-8 byte order. */
  | {
      readonly kind: "list";
      readonly prefix: string;
      readonly after: string | undefined;
      readonly limit: number;
      /** Includes the keys of small values. */
      readonly withSmall?: true;
    }
  /** Reads a counter's holds, unless it has so many that `scanHolds` is needed. */
  | ({ readonly kind: "holds" } & HoldsRequest)
  /**
   * Returns the latest change of each counter that was changed or deleted after revision `after`. The result is in
   * revision order, and has at most `limit` changes.
   */
  | { readonly kind: "changes"; readonly after: number; readonly limit: number }
  /** Reads all cluster settings. To detect changes without this query, watch `NodeStatus.settingsChanged`. */
  | { readonly kind: "settings" };

export type CounterAnswer =
  | {
      readonly kind: "get";
      readonly row: CounterRow | undefined;
      /** Set instead of `row` if the key holds a small value. */
      readonly smallRow?: CounterRow;
      /** The key of the counter that was read, if the query selected the counter by calendar period (`per`). */
      readonly key?: string;
    }
  /** The value and revision of each key. The value is undefined if the counter does not exist. */
  | {
      readonly kind: "getMany";
      readonly values: readonly (bigint | undefined)[];
      readonly revisions: readonly number[];
      /** The revision of the whole state. */
      readonly revision: number;
      /** Set if a counter of the query's `since` may have changed. */
      readonly hasChanged?: true;
      /** The expiry time of each counter, in ms since 1970. Absent if none of the counters expires. */
      readonly ends?: readonly (number | undefined)[];
      /** The held part of each value. Absent if none of the counters has one. */
      readonly held?: readonly (bigint | undefined)[];
      /** The small value of each key. Such a key has a revision and may have an expiry, but has no value. Absent if there is none. */
      readonly small?: readonly (SmallValue | undefined)[];
      /** Absent if no counter has IDs, or the query did not ask. */
      readonly hasIds?: readonly boolean[];
      /** Absent if no key is a period that its policy guards, or the query did not ask. */
      readonly isPeriod?: readonly boolean[];
    }
  /** `more` is true if there are further counters after the last row. */
  | { readonly kind: "list"; readonly rows: readonly CounterRow[]; readonly more: boolean }
  /** `page` is undefined if the counter has too many holds for this query. */
  | { readonly kind: "holds"; readonly page: HoldsPage | undefined }
  | {
      readonly kind: "changes";
      readonly changes: readonly CounterChange[];
      /** `changes` is complete up to this revision. If the query's `limit` was reached, `upTo` is lower than `revision`. */
      readonly upTo: number;
      /** The revision of the state at the time of the query. */
      readonly revision: number;
      /**
       * The node's history of changes goes back to this revision. If the query's `after` is lower, some changes are no
       * longer known, and `changes` is empty.
       */
      readonly since: number;
    }
  /** The settings are sorted by name. */
  | { readonly kind: "settings"; readonly settings: ReadonlyMap<string, string> }
  | { readonly kind: "tooMuch"; readonly detail: string; readonly busy?: undefined };

type Query<Kind> = Extract<CounterQuery, { readonly kind: Kind }>;
type Answer<Kind> = Extract<CounterAnswer, { readonly kind: Kind }>;

/** Selects at most `limit` holds of a counter, whose IDs sort after `after` in UTF-8 byte order. */
export interface HoldsRequest {
  readonly key: string;
  readonly after: string | undefined;
  readonly limit: number;
  readonly withExpiries?: true;
}

/** A counter, the total of all its holds, and one page of them. */
export interface HoldsPage {
  readonly row: CounterRow | undefined;
  /** The sum of the amounts of all holds. It is exact and may exceed the 64-bit range. */
  readonly held: bigint;
  /** The number of holds on all pages. */
  readonly count: number;
  readonly holds: readonly ListedHold[];
  readonly more: boolean;
  /**
   * If requested: the times at which the holds of all pages expire, ascending, and the total amount that expires at each
   * time. Typed arrays pass through the main thread much faster than objects.
   */
  readonly expiries?: { readonly times: Float64Array; readonly amounts: BigInt64Array };
}

interface ListedHold {
  readonly id: string;
  readonly by: bigint;
  /** In ms since 1970. */
  readonly expiresAt: number;
  /** Whether the hold has expired and is waiting to be undone. */
  readonly isExpired: boolean;
}

export function readCounter(workingSet: WorkingSet, { key }: Query<"get">): Answer<"get"> {
  const row = workingSet.readKey(key);
  return row?.small === undefined ? { kind: "get", row } : { kind: "get", row: undefined, smallRow: row };
}

/** Reads several keys from one state. */
export function readMany(
  workingSet: WorkingSet,
  query: Query<"getMany"> & AsEntry,
): Answer<"getMany" | "tooMuch"> {
  const { keys, since, withIds, smallMax = keys.length } = query;
  const rows: (CounterRow | undefined)[] = [];
  let smallValues = 0;
  for (const key of keys) {
    const row = workingSet.readKey(key);
    if (row?.small !== undefined && ++smallValues > smallMax)
      return { kind: "tooMuch", detail: SMALL_REFUSALS.tooManyReads.detail };
    rows.push(row);
  }
  const ends = rows.map((row) => row?.expiresAt);
  const held = rows.map((row) => row?.held);
  const hasIds = withIds && rows.map((row) => row !== undefined && workingSet.hasIds(row.key));
  const now = { behavior: findBehavior(query.format), time: workingSet.totals().time };
  const isPeriod =
    withIds && keys.map((key) => refuseDirectWrite(workingSet, now, { key }, "set") !== undefined);
  const hasChanged = since !== undefined && workingSet.mayHaveChanged(since.keys, since.revision);
  return {
    kind: "getMany",
    values: rows.map((row) => (row?.small === undefined ? row?.value : undefined)),
    revisions: rows.map((row) => row?.revision ?? 0),
    revision: workingSet.totals().revision,
    ...(ends.some((end) => end !== undefined) ? { ends } : {}),
    ...(held.some((amount) => amount !== undefined) ? { held } : {}),
    ...(smallValues > 0 ? { small: rows.map((row) => row?.small) } : {}),
    ...(hasIds?.includes(true) ? { hasIds } : {}),
    ...(isPeriod?.includes(true) ? { isPeriod } : {}),
    ...(hasChanged ? { hasChanged } : {}),
  };
}

/** After `tooMuch`, the node repeats the query as a scan. */
export function listCounters(workingSet: WorkingSet, query: Query<"list">): Answer<"list" | "tooMuch"> {
  const { prefix, after, limit } = query;
  assert(Number.isSafeInteger(limit) && limit > 0, "state: a list asks for at least one row");
  const rows = workingSet.list(prefix, after, limit + 1, query.withSmall);
  if (rows === undefined) return { kind: "tooMuch", detail: "The list must skip too many rows." };
  return { kind: "list", rows: rows.slice(0, limit), more: rows.length > limit };
}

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
  const { expiryRows, sumRows } = workingSet;
  const { time, heldCounters } = workingSet.totals();
  const set = workingSet.openIdSet(key);
  // Below cluster version 5, the holds have no stored sum.
  if (request.withExpiries === true || heldCounters === undefined || row === undefined) {
    const holds = row === undefined ? [] : expiryRows.holds(set, FEW_HOLDS);
    return holds && pageOfHolds(request, { row, holds, time });
  }
  const { count, amount: held } = sumRows.sum("holds", key);
  if (request.limit === 0 && request.after === undefined)
    return { row, held, count, holds: [], more: count > 0 };
  const holds = expiryRows.holdsAfter(set, request.after, request.limit + 1, FEW_HOLDS);
  return holds && { ...pageOfHolds(request, { row, holds, time }), held, count };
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
  let held = 0n;
  let count = 0;
  let more = false;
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
