/** The content of each small value, as `[value]`. The key's row in the table of counters has its type and revision. */

import { defined } from "../../../base/index.ts";
import type { OpenTotals, SmallValue } from "../../types.ts";
import { PackedRows, type PackedTable, packedTable } from "../tables/packed-rows.ts";

/** A key has only one row. */
const ID = "v";

export class SmallRows extends PackedRows {
  /** Only for a key that holds a small value. */
  value(key: string): SmallValue {
    return defined(this.fields(key, ID), "small values: the key has its content")[0] as SmallValue;
  }

  /** Stores, replaces or deletes a value, and updates the totals. */
  put(totals: OpenTotals, key: string, isStored: boolean, small: SmallValue | undefined): void {
    if (isStored) this.replace(totals, key, ID, small && [small]);
    else this.insert(totals, key, ID, [small]);
    totals.smallValues = (totals.smallValues ?? 0) + Number(small !== undefined) - Number(isStored);
  }
}

export const SMALL_VALUES: PackedTable<SmallRows> = packedTable(
  "small_values",
  "value",
  (table, stored) => new SmallRows(table, stored),
);
