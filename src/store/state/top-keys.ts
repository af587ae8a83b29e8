/** Ranks keys by the sum of their counters in several periods. */

import type { CounterRow } from "../../counter/index.ts";
import type { KeyTotal, QueryAnswer, ScanQuery } from "../types.ts";
import { TopRows } from "./top-rows.ts";

/** @param rows - the counters under the query's prefix, in key order. */
export function topKeys(
  query: Extract<ScanQuery, { readonly kind: "top" }>,
  rows: Iterable<CounterRow>,
): QueryAnswer {
  const best = new TopRows<KeyTotal>(query.limit, "highest");
  let [total, count] = [0n, 0];
  for (const row of keyTotals(rows, query.periods)) {
    // The prefix "visits:" matches the counter "visits:2026-12-24", but not the key "visits".
    if (!row.key.startsWith(query.prefix)) continue;
    best.add(row);
    total += row.value;
    count++;
  }
  return { kind: "top", rows: best.sorted(), total, count };
}

/** Yields the total of each key that has a counter in one of the periods. */
function* keyTotals(rows: Iterable<CounterRow>, periods: readonly string[]): Iterable<KeyTotal> {
  const names = new Set(periods);
  // The counters of other keys can sort between those of one key, as "a:2026-12-01:b:2026-12-01" does for "a". A total
  // is therefore complete only when the scan has passed everything that starts with its key and a colon.
  const open = new Map<string, bigint>();
  for (const { key: counter, value } of rows) {
    const colon = counter.lastIndexOf(":");
    if (colon < 1 || !names.has(counter.slice(colon + 1))) continue;
    for (const [key, sum] of open) {
      if (counter.startsWith(key) && counter[key.length] === ":") continue;
      open.delete(key);
      yield { key, value: sum };
    }
    const key = counter.slice(0, colon);
    open.set(key, (open.get(key) ?? 0n) + value);
  }
  for (const [key, value] of open) yield { key, value };
}
