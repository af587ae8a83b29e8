/**
 * The rows of a simulated node's state. They are in memory for speed, and on some seeds in SQLite, as in the product.
 */

import Sqlite, { type Database } from "better-sqlite3";
import { type CounterRow, type Totals, WorkingSet } from "../../src/counter/index.ts";
import type { SnapshotMeta } from "../../src/raft/index.ts";
import type { Query, QueryAnswer } from "../../src/store/index.ts";
import { RowWriter } from "../../src/store/state/row-writer.ts";
import { isScanQuery, type RowSource, runScan } from "../../src/store/state/scan.ts";
import { createState, MetaWriter, readMeta, verifyRows } from "../../src/store/state/sqlite-schema.ts";
import { StoredState } from "../../src/store/state/stored-state.ts";
import { MemoryTable } from "../counter/memory-table.ts";
import { memorySource } from "../store/memory-source.ts";

export interface StateTable {
  totals(): Totals;
  /** Runs `work` in one transaction. It changes the table and returns the new position. */
  transact(work: (table: WorkingSet) => SnapshotMeta): void;
  answer(query: Query): QueryAnswer;
  /** An independent copy. */
  clone(): StateTable;
  /** @throws {CorruptionError} if the rows do not match the digest. */
  check(): void;
  /** Releases the table. */
  close(): void;
}

export class MemoryState implements StateTable {
  readonly #table: MemoryTable;

  constructor(table: MemoryTable = new MemoryTable()) {
    this.#table = table;
  }

  totals(): Totals {
    return this.#table.totals();
  }

  transact(work: (table: WorkingSet) => SnapshotMeta): void {
    work(this.#table);
  }

  answer(query: Query): QueryAnswer {
    if (query.kind === "get") return { kind: "get", row: this.#table.read(query.key) };
    if (isScanQuery(query)) return runScan(query, memorySource(this.#table.shown()), () => false);
    if (query.kind === "settings") return { kind: "settings", settings: this.#table.settings() };
    if (query.kind === "getMany") return answerMany(query.keys, (key) => this.#table.read(key));
    if (query.kind !== "list") throw new Error(`nobody asks for ${query.kind} in the simulated world`);
    const { prefix, after, limit } = query;
    const rows: CounterRow[] = [...this.#table.shown()]
      .filter(({ key }) => key.startsWith(prefix) && (after === undefined || key > after))
      .sort((a, b) => (a.key < b.key ? -1 : 1));
    return { kind: "list", rows: rows.slice(0, limit), more: rows.length > limit };
  }

  clone(): MemoryState {
    return new MemoryState(this.#table.clone());
  }

  check(): void {}

  close(): void {}
}

function answerMany(keys: readonly string[], look: (key: string) => CounterRow | undefined): QueryAnswer {
  const rows = keys.map(look);
  return {
    kind: "getMany",
    values: rows.map((row) => row?.value),
    revisions: rows.map((row) => row?.revision ?? 0),
    ends: rows.map((row) => row?.expiresAt),
  };
}

interface Opened {
  readonly database: Database;
  readonly stored: StoredState;
  readonly table: WorkingSet;
  readonly rows: RowWriter;
  readonly meta: MetaWriter;
}

/** The tables, statements and rows of `state.db`, in an in-memory database. */
export class SqliteState implements StateTable {
  readonly #clusterId: string;
  /** The content of the database. It is opened only when it is needed. */
  readonly #bytes: Buffer;
  readonly #totals: Totals;
  #opened: Opened | undefined;

  private constructor(clusterId: string, bytes: Buffer, totals: Totals) {
    this.#clusterId = clusterId;
    this.#bytes = bytes;
    this.#totals = totals;
  }

  /** Creates an empty state. */
  static create(clusterId: string, { configuration }: SnapshotMeta): SqliteState {
    const database = new Sqlite(":memory:");
    createState(database, clusterId, configuration);
    const { totals } = readMeta(database, clusterId);
    const bytes = database.serialize();
    database.close();
    return new SqliteState(clusterId, bytes, totals);
  }

  totals(): Totals {
    return this.#opened?.table.totals() ?? this.#totals;
  }

  transact(work: (table: WorkingSet) => SnapshotMeta): void {
    const { stored, table, rows, meta } = this.#open();
    const position = work(table);
    rows.write(table.beginFlush());
    meta.write({ clusterId: this.#clusterId, position, totals: table.totals() });
    stored.committed(table.totals());
    table.endFlush();
  }

  answer(query: Query): QueryAnswer {
    const { table } = this.#open();
    if (query.kind === "get") return { kind: "get", row: table.read(query.key) };
    if (query.kind === "changes")
      return { kind: "changes", ...table.history.after(query.after, query.limit, table.totals().revision) };
    if (query.kind === "settings") return { kind: "settings", settings: table.settingRows.all() };
    if (isScanQuery(query)) {
      const source: RowSource = {
        row: (key) => table.read(key),
        rows: (prefix, after) => table.list(prefix, after, Number.MAX_SAFE_INTEGER),
      };
      return runScan(query, source, () => false);
    }
    if (query.kind === "getMany") return answerMany(query.keys, (key) => table.read(key));
    const { prefix, after, limit } = query;
    const rows = table.list(prefix, after, limit + 1);
    return { kind: "list", rows: rows.slice(0, limit), more: rows.length > limit };
  }

  clone(): SqliteState {
    const bytes = this.#opened?.database.serialize() ?? this.#bytes;
    return new SqliteState(this.#clusterId, bytes, this.totals());
  }

  check(): void {
    const { database, table } = this.#open();
    verifyRows(database, table.totals());
  }

  close(): void {
    this.#opened?.database.close();
    this.#opened = undefined;
  }

  #open(): Opened {
    if (this.#opened !== undefined) return this.#opened;
    const database = new Sqlite(this.#bytes);
    const { totals } = readMeta(database, this.#clusterId);
    verifyRows(database, totals);
    const stored = new StoredState(database, totals);
    const table = new WorkingSet(stored, totals, { bytesMax: 1_024, seed: 1 });
    this.#opened = { database, stored, table, rows: new RowWriter(database), meta: new MetaWriter(database) };
    return this.#opened;
  }
}
