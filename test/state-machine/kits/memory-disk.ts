/** A fake of state.db for the working set: the rows of each declared table, in memory. */

import { assert, defined, digestAdd, type Hash52 } from "../../../src/base/index.ts";
import {
  COUNTERS,
  type Columns,
  type ColumnValue,
  type CounterRow,
  compareKeys,
  EXPIRIES,
  type Flush,
  type Range,
  type StoredRows,
  TABLES,
  type Table,
  type TableWriter,
} from "../../../src/state-machine/index.ts";

/** The length of a table's first page. It is short, so that small tests read several pages. */
const PAGE_ROWS = 3;

function compareValues(a: unknown, b: unknown): number {
  if (a === b) return 0;
  return typeof a === "string" && typeof b === "string" ? compareKeys(a, b) : Number(a) - Number(b);
}

/** Compares the first columns of a row with `values`. */
function compareStart(row: Columns, values: Columns): number {
  for (let at = 0; at < values.length; at++) {
    const order = compareValues(row[at], values[at]);
    if (order !== 0) return order;
  }
  return 0;
}

/** In sorted rows, the position of the first row that starts with `values`, or of the first row after those. */
function search(rows: readonly Columns[], values: Columns, side: "first" | "after"): number {
  let [low, high] = [0, rows.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    const order = compareStart(rows[middle] ?? [], values);
    if (order < 0 || (order === 0 && side === "after")) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Puts the columns at `positions` in front of a row. */
function indexRow(row: Columns, positions: readonly number[]): Columns {
  return [...positions.map((at) => row[at]), ...row];
}

function decode<Row>(table: Table<Row>, columns: Columns): Row {
  return defined(table.decode(columns), "disk: a row decodes");
}

/** Copies are cheap: each table is copied at its first write. */
export class MemoryDisk implements StoredRows {
  /** The columns and the hash of each row, sorted by primary key. */
  #tables = new Map<Table, Columns[]>();
  /** The tables that no copy shares. */
  readonly #owned = new Set<Table>();
  /** For each range that is not in the order of the primary key, the results of {@link indexRow}, sorted. */
  readonly #indexes = new Map<
    Range<unknown>,
    { readonly positions: readonly number[]; readonly rows: Columns[] }
  >();

  clone(): MemoryDisk {
    const copy = new MemoryDisk();
    copy.#tables = new Map(this.#tables);
    this.#owned.clear();
    return copy;
  }

  get<Row>(table: Table<Row>, ...key: readonly ColumnValue[]): Row | undefined {
    const rows = this.#read(table);
    const columns = rows[search(rows, key, "first")];
    return columns !== undefined && compareStart(columns, key) === 0 ? decode(table, columns) : undefined;
  }

  existing<Row>(table: Table<Row>, ...key: readonly ColumnValue[]): Row {
    return defined(this.get(table, ...key), "disk: the row exists");
  }

  range<Row>(range: Range<Row>, values: readonly ColumnValue[], limit?: number): readonly Row[] {
    const { table, equal, above, order, hasEnd } = range;
    const positions = [...equal, ...order].map((name) => [...table.columns, "hash"].indexOf(name));
    let rows = this.#read(table);
    const offset =
      above === undefined && positions.every((position, at) => position === at) ? 0 : positions.length;
    if (offset > 0) rows = this.#index(range, positions);
    const prefix = values.slice(0, equal.length);
    const from = search(rows, values.slice(0, positions.length), "after");
    const to = hasEnd ? search(rows, [...prefix, values.at(-1)], "first") : search(rows, prefix, "after");
    const length = limit ?? Math.max(PAGE_ROWS, from);
    return rows
      .slice(from, Math.min(to, from + length))
      .map((columns) => decode(table, columns.slice(offset)));
  }

  all<Row>(table: Table<Row>): Iterable<Row> {
    return this.#read(table).map((columns) => decode(table, columns));
  }

  damaged({ name }: Table): never {
    throw new Error(`disk: ${name} is damaged`);
  }

  hasRows(table: Table): boolean {
    return this.#read(table).length > 0;
  }

  counter(key: string): CounterRow | undefined {
    const row = this.get(COUNTERS, key);
    const expiresAt = this.get(EXPIRIES, key, "")?.at;
    return row === undefined || expiresAt === undefined ? row : { ...row, expiresAt };
  }

  counters(prefix: string, after: string | undefined): Iterable<CounterRow> {
    return this.#read(COUNTERS)
      .map(([key]) => String(key))
      .filter((key) => key.startsWith(prefix) && (after === undefined || compareKeys(key, after) > 0))
      .flatMap((key) => this.counter(key) ?? []);
  }

  write(flush: Flush): void {
    for (const table of TABLES) table.write(flush.get(table.name), this.writer(table));
  }

  /** Must equal the digest in the totals of the last flush. */
  digestOfRows(): Hash52 {
    return TABLES.flatMap((table) => (table.isIndex ? [] : this.#read(table))).reduce(
      (sum, row) => digestAdd(sum, Number(row.at(-1))),
      0,
    );
  }

  /** Describes each row of any table that contains `text` in a column, as a string or as bytes. */
  search(text: string): string[] {
    const contains = (column: unknown): boolean =>
      column instanceof Uint8Array ? Buffer.from(column).includes(text) : String(column).includes(text);
    return TABLES.flatMap((table) =>
      this.#read(table)
        .filter((columns) => columns.slice(0, -1).some(contains))
        .map((columns) => `${table.name} ${JSON.stringify(columns.slice(0, table.keyColumns).map(String))}`),
    );
  }

  writer(table: Table): TableWriter {
    const replace = (from: Columns, to: Columns, ...added: readonly Columns[]): void => {
      const rows = this.#read(table);
      const start = search(rows, from, "first");
      const count = search(rows, to, "after") - start;
      if (count === 0 && added.length === 0) return;
      if (!this.#owned.has(table)) this.#tables.set(table, [...rows]);
      this.#owned.add(table);
      this.#updateIndexes(table, this.#tables.get(table)?.splice(start, count, ...added) ?? [], added);
    };
    return {
      put(items, append) {
        for (const item of items) {
          const values: unknown[] = [];
          append(item, values);
          const columns = table.hasBigints
            ? values.map((one) => (typeof one === "number" ? BigInt(one) : one))
            : values;
          assert(table.hash(decode(table, columns)) === values.at(-1), "disk: a row has its hash");
          const key = columns.slice(0, table.keyColumns);
          replace(key, key, columns);
        }
      },
      delete: (...key) => replace(key, key),
      deleteUpTo: (...key) => replace(key.slice(0, -1), key),
    };
  }

  #read(table: Table): readonly Columns[] {
    return this.#tables.get(table) ?? [];
  }

  #index(range: Range<unknown>, positions: readonly number[]): readonly Columns[] {
    const rows =
      this.#indexes.get(range)?.rows ??
      inRange(range, this.#read(range.table))
        .map((row) => indexRow(row, positions))
        .sort(compareStart);
    this.#indexes.set(range, { positions, rows });
    return rows;
  }

  #updateIndexes(table: Table, removed: readonly Columns[], added: readonly Columns[]): void {
    for (const [range, { positions, rows }] of this.#indexes) {
      if (range.table !== table) continue;
      const find = (row: Columns): number =>
        search(rows, indexRow(row, positions).slice(0, positions.length + table.keyColumns), "first");
      for (const row of inRange(range, removed)) rows.splice(find(row), 1);
      for (const row of inRange(range, added)) rows.splice(find(row), 0, indexRow(row, positions));
    }
  }
}

function inRange({ table, above }: Range<unknown>, rows: readonly Columns[]): readonly Columns[] {
  return above === undefined
    ? rows
    : rows.filter((row) => String(row[table.columns.indexOf(above[0])]) > above[1]);
}
