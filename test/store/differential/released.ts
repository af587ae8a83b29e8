/** The state machine of the second release, on its own table in SQLite. It never crashes, and writes after every entry. */

import { join } from "node:path";
import Sqlite, { type Database } from "better-sqlite3";
import type { CounterRow, ItemOutcome, Limits, Totals } from "../../../src/counter/index.ts";
import { CLUSTER, INITIAL } from "../state-log.ts";
import { type ChangesPage, type Dump, dump, type Queries } from "./queries.ts";

/** A row of the table of expiries, with the release's field names. */
export interface ReleasedExpiry {
  readonly key: string;
  readonly at: number;
  readonly hold?: { readonly member: string };
  readonly generation?: { readonly since: number };
}

/** The part of the release's `SqliteTable` that the test calls or observes. */
export interface ReleasedTable {
  readonly changes: { after(after: number, limit: number, revision: number): ChangesPage };
  flush(): void;
  totals(): Totals;
  look(key: string): unknown;
  list(prefix: string, after: string | undefined, limit: number): unknown;
  settings(): ReadonlyMap<string, string>;
  end(key: string): number | undefined;
  hold(set: string, id: string): ReleasedExpiry | undefined;
  generation(key: string): ReleasedExpiry | undefined;
  putEnd(row: ReleasedExpiry): void;
  deleteEnd(row: ReleasedExpiry): void;
  endsUpTo(time: number, limit: number): readonly ReleasedExpiry[];
  addMember(set: string, id: string): void;
  deleteMembers(
    from: string,
    to: string,
    limit: number,
  ): { readonly members: number; readonly holds: number };
  deleteOutcome(row: { readonly at: number }): void;
  session(id: number): { readonly usedAt: number } | undefined;
  deleteSession(id: number): void;
}

export interface ReleasedProgram {
  readonly EMPTY_TOTALS: Totals;
  readonly SqliteTable: new (database: Database, totals: Totals) => ReleasedTable;
  createState(database: Database, clusterId: string, initial: typeof INITIAL): void;
  decodePayload(entry: Uint8Array): unknown;
  applyPayload(table: ReleasedTable, payload: unknown, limits: object): unknown;
}

/** @param folder - a checkout of the release. */
export async function loadRelease(folder: string): Promise<ReleasedProgram> {
  const files = ["counter/index.ts", "store/state/sqlite-schema.ts", "store/state/sqlite-table.ts"];
  const modules = await Promise.all(files.map((file) => import(join(folder, "src", file))));
  return Object.assign({}, ...modules);
}

export class Released implements Queries {
  readonly table: ReleasedTable;
  readonly #database: Database = new Sqlite(":memory:");
  readonly #program: ReleasedProgram;
  readonly #limits: object;

  constructor(program: ReleasedProgram, limits: Limits) {
    this.#program = program;
    this.#limits = { ...limits, membersRemoved: limits.idsRemoved };
    program.createState(this.#database, CLUSTER, INITIAL);
    // One transaction that is never committed, because a commit for each statement is slow.
    this.#database.exec("BEGIN");
    this.table = new program.SqliteTable(this.#database, program.EMPTY_TOTALS);
  }

  apply(entry: Uint8Array): ItemOutcome[] {
    const outcomes = this.#program.applyPayload(this.table, this.#program.decodePayload(entry), this.#limits);
    this.table.flush();
    return withCurrentNames(outcomes) as ItemOutcome[];
  }

  totals(): Totals {
    return this.table.totals();
  }

  get(key: string): CounterRow | undefined {
    return withCurrentNames(this.table.look(key)) as CounterRow | undefined;
  }

  list(prefix: string, after: string | undefined, limit: number): readonly CounterRow[] {
    return withCurrentNames(this.table.list(prefix, after, limit)) as CounterRow[];
  }

  settings(): ReadonlyMap<string, string> {
    return this.table.settings();
  }

  changes(after: number, limit: number): ChangesPage {
    return this.table.changes.after(after, limit, this.totals().revision);
  }

  dump(): Dump {
    return dump(this.#database);
  }

  close(): void {
    this.#database.close();
  }
}

/** Copies outcomes or counters. The release's field `ends` is now `expiresAt`, or `expiry` in a refusal. */
function withCurrentNames(value: unknown): unknown {
  if (typeof value !== "object" || value === null || ArrayBuffer.isView(value)) return value;
  if (Array.isArray(value)) return value.map(withCurrentNames);
  const copy: Record<string, unknown> = {};
  for (const [name, field] of Object.entries(value)) {
    if (name === "ends") copy[typeof field === "number" ? "expiresAt" : "expiry"] = field;
    else copy[name] = withCurrentNames(field);
  }
  return copy;
}
