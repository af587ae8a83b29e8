/** The chains of deleted counters, and the dropped events of periods, whose rows are not all removed yet. */

import { hash52 } from "../../../base/index.ts";
import { type MapChanges, writeMapChanges } from "../tables/map-rows.ts";
import { decodeInteger, type Range, type StoredRows, type Table } from "../tables/table.ts";
import { TimedRows } from "../tables/timed-rows.ts";

/** The serials of the first and the last event that are left. */
export interface DeadChain {
  readonly first: number;
  readonly last: number;
}

/** The `last` of a chain that has only its subtotals left. Like a serial, it is unique, which the order of the rows needs. */
export function withoutEvents(first: number): number {
  return -1 - first;
}

export const DEAD_CHAINS: Table<DeadChain, MapChanges, DeadChainRows> = {
  name: "dead_chains",
  format: 5,
  // `rank` is `last` negated, because ranges only ascend.
  schema: `CREATE TABLE dead_chains (first INTEGER PRIMARY KEY, rank INTEGER NOT NULL, hash INTEGER NOT NULL) STRICT;
  CREATE INDEX dead_chains_by_rank ON dead_chains (rank);`,
  columns: ["first", "rank"],
  keyColumns: 1,
  count: ({ deadChains = 0 }) => deadChains,
  decode(columns) {
    const [first, rank] = columns.map(decodeInteger);
    return first === undefined || rank === undefined ? undefined : { first, last: 0 - rank };
  },
  hash: ({ first, last }) => hash52(["dead_chains", first, last]),
  open: (stored) => new DeadChainRows(stored),
  write: (changes, writer) => writeMapChanges(changes, writer, 3),
};

const BY_RANK: Range<DeadChain> = { table: DEAD_CHAINS, equal: [], order: ["rank"] };
const ROW_BYTES = 200;

export class DeadChainRows {
  /** The chain with the newest event comes first. */
  readonly queue: TimedRows<number, DeadChain>;

  constructor(stored: StoredRows) {
    this.queue = new TimedRows({
      key: ({ first }) => first,
      time: ({ last }) => -last,
      rank: () => 0,
      compare: () => 0,
      bytes: () => ROW_BYTES,
      stored: (after) => stored.range(BY_RANK, [-(after?.last ?? Number.MAX_SAFE_INTEGER)]),
    });
  }

  get dirtyRows(): number {
    return this.queue.dirtyRows;
  }

  get unflushedBytes(): number {
    return this.queue.unflushedBytes;
  }

  get bytes(): number {
    return this.unflushedBytes;
  }

  beginFlush(): MapChanges {
    const deleted: number[] = [];
    const values: number[] = [];
    for (const { row, isDeleted } of this.queue.beginFlush()) {
      if (isDeleted) deleted.push(row.first);
      else values.push(row.first, 0 - row.last, DEAD_CHAINS.hash(row));
    }
    return { deleted, values };
  }

  endFlush(): void {
    this.queue.endFlush();
  }
}
