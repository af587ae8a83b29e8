/** How a table of the state machine is declared, read and written. tables.ts lists the declarations. */

import type { Hash52 } from "../../../base/index.ts";
import type { CounterRow, Totals } from "../../types.ts";

export type ColumnValue = string | number | bigint | Uint8Array;

/** The values of a stored row, in the order of `Table.columns`. In a damaged file they can have any type. */
export type Columns = readonly unknown[];

/** @typeParam Changes - what a flush sends to the flush thread. It must survive a structured clone. */
export interface Table<
  Row = unknown,
  Changes = unknown,
  Rows extends TableRows<Changes> = TableRows<Changes>,
> {
  readonly name: string;
  /** The first format of state.db that has this table. */
  readonly format: number;
  /** The SQL that creates the table and its indexes. SQLite stores this text. */
  readonly schema: string;
  /** Creates indexes unless they exist. An index needs no new format, because SQLite maintains it in older releases too. */
  readonly laterIndexes?: string;
  /** The columns, starting with the primary key. Every table has one more column at the end, `hash`. */
  readonly columns: readonly string[];
  /** The number of columns in the primary key. */
  readonly keyColumns: number;
  /** Whether integers are read as bigints, because a column needs all 64 bits. */
  readonly hasBigints?: true;
  /** A column of small blobs, which is read as hex digits, or joined for a page. Both are faster than allocating a buffer for each row. */
  readonly hexColumn?: string;
  /** Whether the whole table is read in pages, which is twice as fast. This needs `count`, and rows of at most 20 KiB. */
  readonly isPaged?: true;
  /** Whether rows are never replaced. A flush that writes an existing key then fails. */
  readonly isInsertOnly?: true;
  /** Whether the rows can differ between nodes, and are left out of the digest. This needs `count`. */
  readonly isIndex?: true;
  /** The number of rows, if the totals count them. */
  count?(totals: Totals): number;
  /** Returns undefined if a column has the wrong type. */
  decode(columns: Columns): Row | undefined;
  /**
   * The store checks this hash whenever it reads a row, and `Totals.digest` is the sum of all hashes, so changing it
   * needs a new payload format. Its first part must be a tag that no other table uses: the numbers 1 to 8 are taken, and
   * a new table uses its name.
   */
  hash(row: Row): Hash52;
  /** @param totals - the totals of the stored rows. */
  open(stored: StoredRows, totals: Totals, options: WorkingSetOptions): Rows;
  write(changes: Changes, writer: TableWriter): void;
}

export interface WorkingSetOptions {
  /** The memory for cached and unflushed rows. One log entry or query may exceed it. */
  readonly bytesMax: number;
  /** Further memory, which only the filters of event IDs use. */
  readonly spareBytes?: number;
  /** The seed of the hash tables. It does not affect any result. */
  readonly seed: number;
}

/** A table in the working set: its stored rows together with their unflushed changes. */
export interface TableRows<Changes = unknown> {
  /** The number of rows that the next flush would write. */
  readonly dirtyRows: number;
  /** The estimated memory of the rows that are dirty or part of the running flush. */
  readonly unflushedBytes: number;
  /** The estimated memory of all rows, including cached ones. */
  readonly bytes: number;
  /** Large tables return columns, because copying an object per row to another thread takes as long as writing it. */
  beginFlush(): Changes;
  endFlush(): void;
}

/** Returns the rows that a table has opened. */
export type OpenRows = <Changes, Rows extends TableRows<Changes>>(
  table: Table<unknown, Changes, Rows>,
) => Rows;

/** The changes of each table since the previous flush, by the table's name. */
export type Flush = ReadonlyMap<string, unknown>;

/** Writes to one table. A key has one value for each column of the primary key. */
export interface TableWriter {
  /**
   * Inserts or replaces one row for each of `items`.
   * @param append - appends the row's columns and its hash.
   */
  put<Item>(items: readonly Item[], append: (item: Item, to: unknown[]) => void): void;
  delete(...key: readonly unknown[]): void;
  /** Deletes the row with this key, and all rows whose key differs only by a lower value in its last column. */
  deleteUpTo(...key: readonly unknown[]): void;
}

/** A query for consecutive rows. An index must cover it. */
export interface Range<Row> {
  readonly table: Table<Row>;
  /** The columns that must equal the first values that are passed with the query. */
  readonly equal: readonly string[];
  /** A column that must be greater than a constant. Without a partial index, the query passes over the other rows. */
  readonly above?: readonly [column: string, text: string];
  /** The columns that sort the rows. The next values are the position after which the rows begin. */
  readonly order: readonly string[];
  /** Whether a last value follows, which the first column of `order` must be below. */
  readonly hasEnd?: true;
  /** The length of a page, if the rows are too large for the default. */
  readonly pageRows?: number;
}

/**
 * The rows on disk: SQLite in production, a fake in the simulator. They include every flush that has ended. A flush
 * that is still running appears atomically at some point before it ends, and the working set must be right either way.
 * Strings sort by their UTF-8 bytes.
 */
export interface StoredRows {
  get<Row>(table: Table<Row>, ...key: readonly ColumnValue[]): Row | undefined;
  /** Like {@link get}, but throws if the row is missing. */
  existing<Row>(table: Table<Row>, ...key: readonly ColumnValue[]): Row;
  /** Without a `limit`, returns a page of any length, which is empty only if no rows are left. */
  range<Row>(range: Range<Row>, values: readonly ColumnValue[], limit?: number): readonly Row[];
  /** Call this only before the table's first change, because it compares the number of rows with the totals. */
  all<Row>(table: Table<Row>): Iterable<Row>;
  hasRows(table: Table): boolean;
  /** Throws the error for a table that has missing or extra rows. */
  damaged(table: Table): never;
  /** A counter joined with its expiry, even if that has passed. */
  counter(key: string): CounterRow | undefined;
  /**
   * The counters whose key starts with `prefix` and sorts after `after`, by key, including expired counters and small
   * values. No other method may be called until the iteration has finished.
   * @param withSmall - if false, a sample of the small values is enough.
   */
  counters(prefix: string, after: string | undefined, withSmall?: boolean): Iterable<CounterRow>;
}

/** Decodes an integer column. A row's hash ignores fractions, so it would not reveal that damage has added one. */
export function decodeInteger(column: unknown): number | undefined {
  const value = typeof column === "bigint" ? Number(column) : column;
  return typeof value === "number" && Number.isSafeInteger(value) ? value : undefined;
}

/**
 * The positions of `keys`, sorted by key. Writing in key order halves the time that SQLite needs to find each row.
 * @param ids - orders equal keys.
 */
export function sortedPositions(keys: readonly string[], ids?: readonly string[]): readonly number[] {
  return keys
    .map((_, at) => at)
    .sort((a, b) => {
      const names = ids !== undefined && keys[a] === keys[b] ? ids : keys;
      return (names[a] as string) < (names[b] as string) ? -1 : 1;
    });
}
