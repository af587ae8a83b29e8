/** This program's state machine on a SQLite file. The test runs the steps of a flush one by one, and may crash it. */

import type { Database } from "better-sqlite3";
import { defined } from "../../../src/base/index.ts";
import {
  applyPayload,
  type CounterRow,
  decodePayload,
  type ItemOutcome,
  type Limits,
  type Totals,
  WorkingSet,
} from "../../../src/counter/index.ts";
import { index } from "../../../src/raft/index.ts";
import { type Commit, Committer } from "../../../src/store/state/committer.ts";
import {
  createState,
  isBlank,
  openToWrite,
  readMeta,
  type StateMeta,
} from "../../../src/store/state/sqlite-schema.ts";
import { StoredState } from "../../../src/store/state/stored-state.ts";
import { CLUSTER, INITIAL } from "../state-log.ts";
import type { ChangesPage, Queries } from "./queries.ts";

const WAL_BYTES_MAX = 1_000_000;

export interface CurrentOptions {
  readonly path: string;
  readonly limits: Limits;
  /** Roughly how many counters fit into memory; undefined for the production default. */
  readonly cachedRows: number | undefined;
}

export class Current implements Queries {
  /** The number of entries applied. */
  applied: number;
  /** `begun`: the rows are on their way to SQLite. `written`: they are committed, but the table does not know yet. */
  phase: "idle" | "begun" | "written" = "idle";
  readonly #limits: Limits;
  /** The connection of the apply thread. */
  readonly #database: Database;
  /** The connection of the commit thread. */
  readonly #writer: Database;
  readonly #committer: Committer;
  readonly #opened: StateMeta;
  readonly #stored: StoredState;
  readonly #table: WorkingSet;
  #commit: Commit | undefined;

  /** Opens the file, or creates it. */
  constructor({ path, limits, cachedRows }: CurrentOptions) {
    this.#limits = limits;
    this.#database = openWithoutSync(path);
    if (isBlank(this.#database)) createState(this.#database, CLUSTER, INITIAL);
    this.#writer = openWithoutSync(path);
    this.#committer = new Committer(this.#writer, WAL_BYTES_MAX);
    this.#opened = readMeta(this.#database, CLUSTER);
    this.applied = this.#opened.position.index;
    const { totals } = this.#opened;
    this.#stored = new StoredState(this.#database, totals);
    this.#table = new WorkingSet(this.#stored, totals, {
      bytesMax: 100 * (cachedRows ?? 1_000_000),
      seed: 1,
    });
  }

  apply(entry: Uint8Array): ItemOutcome[] {
    const outcomes = applyPayload(this.#table, decodePayload(entry), this.#limits);
    this.#stored.endReading();
    this.applied++;
    return outcomes;
  }

  beginFlush(): void {
    const position = { ...this.#opened.position, index: index(this.applied) };
    const meta = { clusterId: CLUSTER, position, totals: this.totals() };
    this.#commit = { rows: this.#table.beginFlush(), meta, digests: [] };
    this.phase = "begun";
  }

  write(): void {
    // The commit thread gets a copy.
    this.#committer.commit(structuredClone(defined(this.#commit, "test: a flush has begun")));
    this.phase = "written";
  }

  endFlush(): void {
    this.#stored.committed(defined(this.#commit, "test: a flush has begun").meta.totals);
    this.#table.endFlush();
    this.phase = "idle";
  }

  /** Drops everything that is not committed. The object must not be used again. */
  crash(): void {
    this.#database.close();
    this.#writer.close();
  }

  totals(): Totals {
    return this.#table.totals();
  }

  get(key: string): CounterRow | undefined {
    return this.#table.read(key);
  }

  list(prefix: string, after: string | undefined, limit: number): readonly CounterRow[] {
    return this.#table.list(prefix, after, limit);
  }

  settings(): ReadonlyMap<string, string> {
    return this.#table.settingRows.all();
  }

  changes(after: number, limit: number): ChangesPage {
    return this.#table.history.after(after, limit, this.totals().revision);
  }
}

function openWithoutSync(path: string): Database {
  const database = openToWrite(path);
  database.pragma("synchronous = OFF");
  return database;
}
