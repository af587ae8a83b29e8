/** Adds `held` to the counters that a scan reads from state.db. */

import type { Database } from "better-sqlite3";
import { type CounterRow, compareKeys, SUMS } from "../../state-machine/index.ts";
import type { RowSource } from "./scan.ts";
import { type RowReader, selectRows } from "./sqlite-rows.ts";

/** Only for a state that has holds. Each lookup finds the next counter with holds, so the counters before it need none. */
export function withHeldAmounts(source: RowSource, database: Database, reader: RowReader): RowSource {
  const select = selectRows(database, SUMS, "WHERE kind = 'holds' AND key >= +? ORDER BY key LIMIT 1");
  let known: { readonly from: string; readonly key: string | undefined; readonly held: bigint } | undefined;
  const withHeld = (row: CounterRow): CounterRow => {
    const { key } = row;
    if (known === undefined || compareKeys(key, known.from) < 0 || compareKeys(key, known.key ?? key) > 0) {
      const columns = select.get(key);
      const next = columns && reader.row(SUMS, columns);
      known = { from: key, key: next?.id, held: BigInt(next?.values[1] ?? 0) };
    }
    return known.key === key && known.held !== 0n ? { ...row, held: known.held } : row;
  };
  return {
    ...source,
    row(key) {
      const row = source.row(key);
      return row && withHeld(row);
    },
    *rows(prefix, after) {
      for (const row of source.rows(prefix, after)) yield withHeld(row);
    },
    *manyRows(prefix, after) {
      for (const row of source.manyRows?.(prefix, after) ?? source.rows(prefix, after)) yield withHeld(row);
    },
  };
}
