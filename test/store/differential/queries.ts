/** The reads that both state machines answer, and the dump of a database. */

import type { Database } from "better-sqlite3";
import type { CounterChange, CounterRow, Totals } from "../../../src/state-machine/index.ts";
import type { QueryAnswer } from "../../../src/store/types.ts";

export type ChangesPage = Omit<Extract<QueryAnswer, { readonly kind: "changes" }>, "kind">;

export interface Queries {
  totals(): Totals;
  get(key: string): CounterRow | undefined;
  list(prefix: string, after: string | undefined, limit: number): readonly CounterRow[];
  settings(): ReadonlyMap<string, string>;
  changes(after: number, limit: number): ChangesPage;
}

/** Pages through the history as a watcher does. Returns the latest change of each counter, in revision order. */
export function watch(machine: Queries, after: number, limit: number): readonly CounterChange[] {
  const latest = new Map<string, CounterChange>();
  for (let cursor = after; cursor < machine.totals().revision;) {
    const { changes, upTo, since } = machine.changes(cursor, limit);
    if (since > cursor) throw new Error(`the history after revision ${cursor} is lost up to ${since}`);
    if (upTo <= cursor || changes.length > limit) throw new Error(`a bad page after revision ${cursor}`);
    for (const change of changes) {
      if (change.revision <= cursor || change.revision > upTo)
        throw new Error(`revision ${change.revision} is outside its page (${cursor}, ${upTo}]`);
      latest.delete(change.key);
      latest.set(change.key, change);
    }
    cursor = upTo;
  }
  return [...latest.values()];
}

export interface Dump {
  readonly format: number;
  /** Every column of every row, by table. Empty tables are left out, because they need not have been created. */
  readonly rows: Readonly<Record<string, readonly unknown[]>>;
}

export function dump(database: Database): Dump {
  const tables = database
    .prepare("SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT IN ('meta', 'digests')")
    .pluck()
    .all()
    .map(
      (table) =>
        [table, database.prepare(`SELECT * FROM ${table} ORDER BY 1, 2`).raw().safeIntegers().all()] as const,
    );
  return {
    format: Number(database.pragma("user_version", { simple: true })),
    rows: Object.fromEntries(tables.filter(([, rows]) => rows.length > 0)),
  };
}
