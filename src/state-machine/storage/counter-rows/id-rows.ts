/** The `once` IDs of counters. */

import { type Hash52, hash52 } from "../../../base/index.ts";
import { type KeyedTable, keyedTable } from "../tables/keyed-rows.ts";

export const IDS: KeyedTable<[]> = keyedTable<[]>({
  name: "members",
  format: 1,
  schema: `CREATE TABLE members (
    key TEXT NOT NULL, member TEXT NOT NULL, hash INTEGER NOT NULL, PRIMARY KEY (key, member)
  ) STRICT, WITHOUT ROWID;`,
  columns: ["key", "member"],
  decodeValues: () => [],
  valueBytes: () => 0,
  hash: ({ set, id }) => idRowHash(set, id),
});

const HASH_TAG = 2;

export function idRowHash(set: string, id: string): Hash52 {
  return hash52([HASH_TAG, set, id]);
}
