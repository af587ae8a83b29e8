/** Writes a flush of the working set to state.db. The caller manages the transaction. */

import type { Database, Statement } from "better-sqlite3";
import { type Flush, TABLES, type Table, type TableWriter } from "../../state-machine/index.ts";
import { equalTo, primaryKey } from "./sqlite-rows.ts";
import { raiseFormat } from "./sqlite-schema.ts";

/** The rows in one INSERT statement. Running a statement for each row would take twice as long. */
const ROWS_PER_INSERT = 32;

export class RowWriter {
  readonly #writers: readonly (readonly [Table, TableWriter])[];

  constructor(database: Database) {
    this.#writers = TABLES.map((table) => [table, tableWriter(database, table)]);
  }

  write(flush: Flush): void {
    for (const [table, writer] of this.#writers) table.write(flush.get(table.name), writer);
  }
}

function tableWriter(database: Database, table: Table): TableWriter {
  // The first use of a statement creates the table if necessary, so that older releases can open the file until then.
  const lazily = (sql: string): (() => Statement<unknown[]>) => {
    let statement: Statement<unknown[]> | undefined;
    return () => {
      if (statement === undefined) raiseFormat(database, table.format);
      statement ??= database.prepare(sql);
      return statement;
    };
  };
  const columns = [...table.columns, "hash"];
  const row = `(${columns.map(() => "?").join(", ")})`;
  // An upsert (ON CONFLICT DO UPDATE) would look each row up twice.
  const into = `INSERT ${table.isInsertOnly ? "" : "OR REPLACE "}INTO ${table.name} (${columns.join(", ")})`;
  const inserts = [ROWS_PER_INSERT, 1].map((rows) => ({
    rows,
    statement: lazily(`${into} VALUES ${Array(rows).fill(row).join(", ")}`),
  }));
  const deleteSql = `DELETE FROM ${table.name} WHERE ${equalTo(primaryKey(table)).join(" AND ")}`;
  const deleteOne = lazily(deleteSql);
  const deleteUpTo = lazily(deleteSql.replace(/= \+\?$/, "<= +?"));
  return {
    put<Item>(items: readonly Item[], append: (item: Item, to: unknown[]) => void) {
      let at = 0;
      for (const { rows, statement } of inserts) {
        while (at + rows <= items.length) {
          const parameters: unknown[] = [];
          for (const end = at + rows; at < end; at++) append(items[at] as Item, parameters);
          statement().run(...parameters);
        }
      }
    },
    delete: (...key) => deleteOne().run(...key),
    deleteUpTo: (...key) => deleteUpTo().run(...key),
  };
}
