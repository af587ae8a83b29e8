/** Ranks keys by the sum of their counters in several periods. */

import type { CounterRow } from "../../state-machine/index.ts";
import type { KeyTotal, QueryAnswer, ScanQuery } from "../types.ts";
import { TopRows } from "./top-rows.ts";

/** @param rows - the counters under the query's prefix, in key order. */
export function topKeys(
  query: Extract<ScanQuery, { readonly kind: "top" }>,
  rows: Iterable<CounterRow>,
): QueryAnswer {
  const best = new TopRows<KeyTotal>(query.limit, "highest");
  const sums: { total: bigint; held?: bigint; count: number; leftOut?: number } = { total: 0n, count: 0 };
  const overlaps = overlapTest(query);
  const unit = unitOf(query.periods[0] ?? "");
  const years = new Set(query.periods.map((name) => name.slice(0, 4)));
  let otherUnit = "";
  let hasUnit = false;
  const onOther = (key: string, name: string): void => {
    if (!key.startsWith(query.prefix)) return;
    if (overlaps(name)) sums.leftOut = (sums.leftOut ?? 0) + 1;
    const found = hasUnit || sums.count > 0 ? undefined : unitOf(name);
    if (found === unit) hasUnit = true;
    else if (found !== undefined && years.has(name.slice(0, 4))) otherUnit ||= `${key}:${name}`;
  };
  for (const row of keyTotals(rows, query.periods, onOther)) {
    // The prefix "visits:" matches the counter "visits:2026-12-24", but not the key "visits".
    if (!row.key.startsWith(query.prefix)) continue;
    best.add(row);
    sums.total += row.value;
    addHeld(sums, row.held);
    sums.count++;
  }
  return {
    kind: "top",
    rows: best.sorted(),
    ...sums,
    ...(otherUnit !== "" && !hasUnit && sums.count === 0 && { otherUnit }),
  };
}

const PERIOD_NAME = /^\d{4}(?:-W\d\d|-\d\d(?:-\d\d(?:T\d\d(?:[a-z:]?\d\d|[a-z])?)?)?)?(?=$|[@~])/;

/** A number that differs between the units of periods. Undefined if the name is not a period's. */
function unitOf(name: string): number | undefined {
  return PERIOD_NAME.exec(name)?.[0].replace(/[a-z:]/, "").length;
}

export function addHeld(total: { held?: bigint }, held: bigint | undefined): void {
  if (held !== undefined) total.held = (total.held ?? 0n) + held;
}

/** Splits the name of a period into its date and its anchor. Anchors sort in time order, and the calendar's own start is first. */
function splitName(name: string): [date: string, anchor: string] {
  const [, date = "", anchor = ""] = /^([^@~]*)(?:@([^~]*))?/.exec(name) ?? [];
  return [date, /^(?:1|01|0101)T000000$/.test(anchor) ? "" : anchor];
}

/** Returns a function that says whether a period of the same length overlaps the query's range, whatever its anchor. */
function overlapTest({
  periods,
  neighbors,
}: Extract<ScanQuery, { readonly kind: "top" }>): (name: string) => boolean {
  const dates = new Set(periods.map((name) => splitName(name)[0]));
  const [before, own] = splitName(neighbors?.[0] ?? "");
  const [after] = splitName(neighbors?.[1] ?? "");
  return (name) => {
    if (own === "" && !name.includes("@") && !name.includes("~")) return dates.has(name);
    const [date, anchor] = splitName(name);
    return (
      dates.has(date) || (date !== "" && (anchor > own ? date === before : anchor < own && date === after))
    );
  };
}

/** Yields the total of each key that has a counter in one of the periods. */
function* keyTotals(
  rows: Iterable<CounterRow>,
  periods: readonly string[],
  onOther: (key: string, name: string) => void,
): Iterable<KeyTotal> {
  const names = new Set(periods);
  // The counters of other keys can sort between those of one key, as "a:2026-12-01:b:2026-12-01" does for "a". A total
  // is therefore complete only when the scan has passed everything that starts with its key and a colon.
  const open = new Map<string, { readonly key: string; value: bigint; held?: bigint }>();
  for (const { key: counter, value, held } of rows) {
    const colon = counter.lastIndexOf(":");
    if (colon < 1) continue;
    const key = counter.slice(0, colon);
    const name = counter.slice(colon + 1);
    if (!names.has(name)) {
      onOther(key, name);
      continue;
    }
    for (const total of open.values()) {
      if (counter.startsWith(total.key) && counter[total.key.length] === ":") continue;
      open.delete(total.key);
      yield total;
    }
    const total = open.get(key) ?? { key, value: 0n };
    total.value += value;
    addHeld(total, held);
    open.set(key, total);
  }
  yield* open.values();
}
