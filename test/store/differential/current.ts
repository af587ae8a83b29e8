/** This program's state machine on a SQLite file. The test runs the steps of a flush one by one, and may crash it. */

import type { Database } from "better-sqlite3";
import { defined } from "../../../src/base/index.ts";
import { index } from "../../../src/raft/index.ts";
import {
  applyPayload,
  type CounterRow,
  decodePayload,
  type ItemOutcome,
  type Limits,
  type Totals,
  WorkingSet,
} from "../../../src/state-machine/index.ts";
import { ChangeHistory } from "../../../src/state-machine/storage/counter-rows/change-history.ts";
import { KeyIndex } from "../../../src/state-machine/storage/tables/key-index.ts";
import { Flusher, type StateFlush } from "../../../src/store/state/flusher.ts";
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
const HASH_SEED = 1;

/** Two keys that have the same hash in the working set's indexes. */
export const COLLIDING_KEYS: readonly string[] = findCollision();

function findCollision(): readonly string[] {
  const keys = new KeyIndex(HASH_SEED);
  const seen = new Map<number, string>();
  for (let number = 0; ; number++) {
    const key = `a${(number * 0x9e3779b1).toString(36)}`;
    const other = seen.get(keys.hash(key));
    if (other !== undefined) return [other, key];
    seen.set(keys.hash(key), key);
  }
}

export interface CurrentOptions {
  readonly path: string;
  readonly limits: Limits;
  /** Roughly how many counters fit into memory. */
  readonly cachedRows: number;
  /** For how many counters the watch history keeps the latest change. */
  readonly historyRows: number;
}

export class Current implements Queries {
  /** The number of entries applied. */
  applied: number;
  /** `begun`: the rows are on their way to SQLite. `written`: they are flushed, but the table does not know yet. */
  phase: "idle" | "begun" | "written" = "idle";
  readonly #limits: Limits;
  readonly #bytesMax: number;
  /** The connection of the apply thread. */
  readonly #database: Database;
  /** The connection of the flush thread. */
  readonly #writer: Database;
  readonly #flusher: Flusher;
  readonly #opened: StateMeta;
  readonly #stored: StoredState;
  readonly #workingSet: WorkingSet;
  #flush: StateFlush | undefined;

  /** Opens the file, or creates it. */
  constructor({ path, limits, cachedRows, historyRows }: CurrentOptions) {
    this.#limits = limits;
    this.#database = openWithoutSync(path);
    if (isBlank(this.#database)) createState(this.#database, CLUSTER, INITIAL);
    this.#writer = openWithoutSync(path);
    this.#flusher = new Flusher(this.#writer, WAL_BYTES_MAX);
    this.#opened = readMeta(this.#database, CLUSTER);
    this.applied = this.#opened.position.index;
    const { totals } = this.#opened;
    this.#stored = new StoredState(this.#database, totals);
    this.#bytesMax = 100 * cachedRows;
    this.#workingSet = new (class extends WorkingSet {
      override readonly history = new ChangeHistory(this.counterRows, totals.revision, historyRows);
    })(this.#stored, totals, { bytesMax: this.#bytesMax, seed: HASH_SEED });
    this.#stored.endReading();
  }

  apply(entry: Uint8Array): ItemOutcome[] {
    const outcomes = this.#read(applyPayload(this.#workingSet, decodePayload(entry), this.#limits));
    this.applied++;
    return outcomes;
  }

  beginFlush(): void {
    const position = { ...this.#opened.position, index: index(this.applied) };
    const meta = { clusterId: CLUSTER, position, totals: this.totals() };
    this.#flush = { rows: this.#workingSet.beginFlush(), meta, digests: [] };
    this.phase = "begun";
  }

  write(): void {
    // The flush thread gets a copy.
    this.#flusher.flush(structuredClone(defined(this.#flush, "test: a flush has begun")));
    this.phase = "written";
  }

  endFlush(): void {
    this.#stored.flushed(defined(this.#flush, "test: a flush has begun").meta.totals);
    this.#workingSet.endFlush();
    this.phase = "idle";
  }

  /** Drops everything that is not flushed. The object must not be used again. */
  crash(): void {
    this.#database.close();
    this.#writer.close();
  }

  totals(): Totals {
    return this.#workingSet.totals();
  }

  get(key: string): CounterRow | undefined {
    return this.#read(this.#workingSet.read(key));
  }

  list(prefix: string, after: string | undefined, limit: number): readonly CounterRow[] {
    return this.#read(defined(this.#workingSet.list(prefix, after, limit), "test: few rows are hidden"));
  }

  query<Answer>(run: (workingSet: WorkingSet) => Answer): Answer {
    return this.#read(run(this.#workingSet));
  }

  settings(): ReadonlyMap<string, string> {
    return this.#read(this.#workingSet.settingRows.all());
  }

  changes(after: number, limit: number): ChangesPage {
    return this.#workingSet.history.after(after, limit, this.totals().revision);
  }

  /** Whether no row counts as unflushed, and the others can be evicted until they fit in memory. */
  isDrained(): boolean {
    const workingSet = this.#workingSet;
    workingSet.evict();
    return workingSet.dirtyRows === 0 && !workingSet.needsFlush && workingSet.bytes <= this.#bytesMax;
  }

  /** Ends the read transaction of an apply or query, so that the next one sees what has been flushed since. */
  #read<T>(result: T): T {
    this.#stored.endReading();
    return result;
  }
}

function openWithoutSync(path: string): Database {
  const database = openToWrite(path);
  database.pragma("synchronous = OFF");
  return database;
}
