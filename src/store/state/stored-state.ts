/** Reads the rows of state.db for the working set. Every row is checked against its hash. */

import type { Database, Statement } from "better-sqlite3";
import {
  COUNTERS,
  type Columns,
  type ColumnValue,
  type CounterRow,
  type Range,
  type StoredRows,
  type Table,
  type Totals,
} from "../../state-machine/index.ts";
import { stateDamage } from "../errors.ts";
import {
  describeRow,
  equalTo,
  PAGE_ROWS,
  primaryKey,
  type RowQuery,
  RowReader,
  readTable,
  selectRows,
  sortsAfter,
} from "./sqlite-rows.ts";
import { readFormat } from "./sqlite-schema.ts";
import { VisibleCounters } from "./visible-counters.ts";

const COUNTER_WITH_EXPIRY =
  "SELECT c.key, c.value, c.revision, c.hash, e.at, e.hash FROM counters c " +
  "LEFT JOIN ends e ON e.key = c.key AND e.member = '' WHERE c.key = +?";

export class StoredState implements StoredRows {
  readonly #database: Database;
  readonly #rows: RowReader;
  readonly #visible: VisibleCounters;
  /** Statements are prepared on first use, because their table may not exist yet. */
  readonly #statements = new Map<Table | Range<unknown> | string, RowQuery>();
  readonly #begin: Statement;
  readonly #end: Statement;
  /**
   * The totals and the format after the last flush that is known to have ended. A table that was empty then need not be
   * read: the rows of a later flush are still in the working set.
   */
  #totals: Totals;
  #format: number;
  #isReading = false;

  constructor(database: Database, totals: Totals) {
    this.#database = database;
    this.#totals = totals;
    this.#format = readFormat(database);
    this.#rows = new RowReader(database.name);
    this.#visible = new VisibleCounters(database, this.#rows);
    this.#begin = database.prepare("BEGIN");
    this.#end = database.prepare("COMMIT");
  }

  /** Makes later reads see a flush that has ended. */
  flushed(totals: Totals): void {
    this.endReading();
    this.#totals = totals;
    this.#format = readFormat(this.#database);
  }

  /** Ends the read transaction, which would keep SQLite from restarting its WAL. Call this after each entry or query. */
  endReading(): void {
    if (this.#isReading) this.#end.run();
    this.#isReading = false;
  }

  get<Row>(table: Table<Row>, ...key: readonly ColumnValue[]): Row | undefined {
    if (this.#isEmpty(table)) return undefined;
    const columns = this.#query(table, selectByKey).get(...key);
    return columns && this.#rows.row(table, columns);
  }

  existing<Row>(table: Table<Row>, ...key: readonly ColumnValue[]): Row {
    const row = this.get(table, ...key);
    if (row === undefined) throw stateDamage(this.#database.name, `${describeRow(table, key)} is gone`);
    return row;
  }

  range<Row>(range: Range<Row>, values: readonly ColumnValue[], limit?: number): readonly Row[] {
    if (this.#isEmpty(range.table)) return [];
    return this.#query(range, selectRange)
      .all(...values, limit ?? range.pageRows ?? PAGE_ROWS)
      .map((columns) => this.#rows.row(range.table, columns));
  }

  *all<Row>(table: Table<Row>): Generator<Row> {
    const expected = table.count?.(this.#totals);
    let count = 0;
    for (const columns of table.format > this.#format ? [] : readTable(this.#database, table, expected)) {
      yield this.#rows.row(table, columns);
      count++;
    }
    if (count !== (expected ?? count)) this.damaged(table);
  }

  damaged(table: Table): never {
    throw stateDamage(this.#database.name, `its table ${table.name} has missing or extra rows`);
  }

  hasRows(table: Table): boolean {
    return (
      !this.#isEmpty(table) && this.#query(`SELECT 1 FROM ${table.name} LIMIT 1`, prepare).get() !== undefined
    );
  }

  counter(key: string): CounterRow | undefined {
    if (this.#totals.ends === 0) return this.get(COUNTERS, key);
    const columns = this.#query(COUNTER_WITH_EXPIRY, prepare).get(key);
    return columns && this.#rows.counter(columns);
  }

  counters(prefix: string, after: string | undefined, withSmall: boolean = true): Iterable<CounterRow> {
    return this.#visible.withHidden(prefix, after, this.#totals, withSmall);
  }

  #isEmpty(table: Table): boolean {
    return table.format > this.#format || table.count?.(this.#totals) === 0;
  }

  #query<Key extends Table | Range<unknown> | string>(
    key: Key,
    make: (database: Database, key: Key) => RowQuery,
  ): RowQuery {
    // Outside a transaction, each read would take four times as long.
    if (!this.#isReading) this.#begin.run();
    this.#isReading = true;
    let statement = this.#statements.get(key);
    if (statement === undefined) {
      statement = make(this.#database, key);
      this.#statements.set(key, statement);
    }
    return statement;
  }
}

function prepare(database: Database, sql: string): RowQuery {
  return database.prepare<unknown[], Columns>(sql).raw().safeIntegers();
}

function selectByKey(database: Database, table: Table): RowQuery {
  return selectRows(database, table, `WHERE ${equalTo(primaryKey(table)).join(" AND ")}`);
}

function selectRange(database: Database, { table, equal, above, order, hasEnd }: Range<unknown>): RowQuery {
  const filter = above === undefined ? [] : [`${above[0]} > '${above[1]}'`];
  const where = [...equalTo(equal), ...filter, sortsAfter(order), ...(hasEnd ? [`${order[0]} < +?`] : [])];
  // With a bare parameter as its limit, SQLite would compile the statement again for each call.
  return selectRows(database, table, `WHERE ${where.join(" AND ")} ORDER BY ${order.join(", ")} LIMIT +?`);
}
