/** Reads and verifies the rows of state.db. Each row stores its own hash, and a mismatch means corruption. */

import type { Database, Statement } from "better-sqlite3";
import { COUNTERS, type Columns, type CounterRow, EXPIRIES, type Table } from "../../state-machine/index.ts";
import { stateDamage } from "../errors.ts";

/**
 * The number of rows read per query, chosen so that one query takes at most about 12 MiB of memory. The largest row is
 * the stored outcome of a full batch of operations, which takes about 20 KiB, plus 40 KiB while it is hex-encoded.
 */
export const PAGE_ROWS = 200;

export type RowQuery = Statement<unknown[], Columns>;

/** Decodes the rows of one database file. Its methods throw `CorruptionError` for a damaged row. */
export class RowReader {
  readonly #file: string;

  /** @param file - the path of the database, used in error messages. */
  constructor(file: string) {
    this.#file = file;
  }

  /** @param columns - a result of {@link selectRows}. */
  row<Row>(table: Table<Row>, columns: Columns): Row {
    const row = table.decode(table.hexColumn === undefined ? columns : withBytes(table, columns));
    if (row !== undefined && Number(columns[table.columns.length]) === table.hash(row)) return row;
    const key = columns[Math.max(0, table.columns.indexOf("key"))];
    throw stateDamage(this.#file, `${describeRow(table, key)} does not match its hash`);
  }

  /** @param columns - a row of counters, optionally followed by the time and the hash of its expiry row. */
  counter(columns: Columns): CounterRow {
    const row = this.row(COUNTERS, columns);
    const at = columns[4];
    if (at === undefined || at === null) return row;
    return { ...row, expiresAt: this.row(EXPIRIES, [row.key, "", 0n, at, columns[5]]).at };
  }
}

export function describeRow({ name }: Table, key: unknown): string {
  return `a row of ${name} (${JSON.stringify(String(key))})`;
}

/**
 * Prepares a query for the columns and the hash of a table.
 * @param blobAs - the SQL function through which `Table.hexColumn` is read.
 */
export function selectRows(
  database: Database,
  table: Table,
  clauses: string,
  blobAs: "hex" | "length" = "hex",
): RowQuery {
  // hex() alone would hide that a blob has turned into text, because it returns the same digits for both.
  const columns = table.columns.map((name) =>
    name === table.hexColumn ? `iif(typeof(${name}) = 'blob', ${blobAs}(${name}), NULL)` : name,
  );
  return database
    .prepare<unknown[], Columns>(`SELECT ${columns.join(", ")}, hash FROM ${table.name} ${clauses}`)
    .raw()
    .safeIntegers(table.hasBigints === true);
}

function withBytes({ columns: names, hexColumn = "" }: Table, columns: Columns): Columns {
  const at = names.indexOf(hexColumn);
  const digits = columns[at];
  return typeof digits === "string" ? columns.with(at, Buffer.from(digits, "hex")) : columns;
}

/**
 * Like {@link selectRows}, for a page of sorted rows. A second query joins the page's small blobs into one, which is faster than
 * decoding the hex digits of each.
 */
function selectPage(database: Database, table: Table, clauses: string): (values: Columns) => Columns[] {
  const { name, columns, hexColumn } = table;
  const rows = selectRows(database, table, clauses, "length");
  if (hexColumn === undefined) return (values) => rows.all(values);
  // SQLite does not flatten a sorted subquery into an aggregate, so the blobs stay in order (optoverview.html, rule 16).
  const sql = `SELECT CAST(group_concat(${hexColumn}, '') AS BLOB) FROM (SELECT ${hexColumn} FROM ${name} ${clauses})`;
  const blobs = database.prepare<unknown[], Uint8Array | null>(sql).pluck();
  const at = columns.indexOf(hexColumn);
  return (values) => {
    const bytes = blobs.get(values) ?? new Uint8Array();
    let end = 0;
    return rows.all(values).map((row) => {
      if (row[at] === null) return row;
      const start = end;
      end += Number(row[at]);
      return row.with(at, bytes.subarray(start, end));
    });
  };
}

export function primaryKey({ columns, keyColumns }: Table): readonly string[] {
  return columns.slice(0, keyColumns);
}

/**
 * The SQL conditions that each of the columns equals a parameter. better-sqlite3 builds SQLite with STAT4, whose planner may read a
 * bare parameter, and then compiles the statement again for each call. That takes six times as long as the lookup, and `+?` prevents it.
 */
export function equalTo(columns: readonly string[]): readonly string[] {
  return columns.map((name) => `${name} = +?`);
}

/** The SQL condition that a row sorts after the parameters. */
export function sortsAfter(columns: readonly string[]): string {
  return `(${columns.join(", ")}) > (${columns.map(() => "+?").join(", ")})`;
}

/**
 * Yields the undecoded rows of a table, sorted by primary key. A paged table must not change meanwhile, or it seems damaged.
 * @param expected - the expected number of rows. At most one more is returned, because a damaged file could yield rows
 * forever.
 */
export function* readTable(
  database: Database,
  table: Table,
  expected: number | undefined,
): Generator<Columns> {
  const key = primaryKey(table);
  const order = `ORDER BY ${key.join(", ")}`;
  let left = expected === undefined ? -1 : expected + 1;
  if (!table.isPaged) return yield* selectRows(database, table, `${order} LIMIT ?`).iterate(left);
  const next = selectPage(database, table, `WHERE ${sortsAfter(key)} ${order} LIMIT ${PAGE_ROWS}`);
  // The first page has no lower bound, because a damaged file may have rows below the lowest valid key.
  let rows = selectPage(database, table, `${order} LIMIT ${PAGE_ROWS}`)([]);
  for (; left > 0 && rows.length > 0; rows = next(rows.at(-1)?.slice(0, key.length) ?? [])) {
    yield* rows.slice(0, left);
    left -= rows.length;
  }
}
