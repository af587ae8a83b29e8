/** The content of a simulated state.db or snapshot. The rows are in memory for speed, and on some seeds in SQLite. */

import Sqlite, { type Database } from "better-sqlite3";
import type { SnapshotMeta } from "../../../src/raft/index.ts";
import {
  EMPTY_TOTALS,
  type Flush,
  type StoredRows,
  SUMS,
  type SubjectKeys,
  type Totals,
  unpackArray,
} from "../../../src/state-machine/index.ts";
import { SMALL_VALUES } from "../../../src/state-machine/storage/counter-rows/small-rows.ts";
import { withHeldAmounts } from "../../../src/store/state/held-amounts.ts";
import { RowWriter } from "../../../src/store/state/row-writer.ts";
import type { RowSource } from "../../../src/store/state/scan.ts";
import { RowReader } from "../../../src/store/state/sqlite-rows.ts";
import { createState, MetaWriter, readMeta, verifyRows } from "../../../src/store/state/sqlite-schema.ts";
import { StoredState } from "../../../src/store/state/stored-state.ts";
import { subjectKeys } from "../../../src/store/state/subject-keys.ts";
import { VisibleCounters } from "../../../src/store/state/visible-counters.ts";
import { MemoryDisk } from "../../state-machine/kits/memory-disk.ts";
import { memorySubjectKeys } from "../../state-machine/kits/subject-keys.ts";
import { memorySource } from "../../store/memory-source.ts";
import { Violation } from "./violation.ts";

export const CLUSTER_ID = "simulated";

/** The last applied entry, and the totals after that entry. */
export interface StateMeta {
  readonly position: SnapshotMeta;
  readonly totals: Totals;
}

export interface StateFile extends StateMeta {
  readonly rows: FileRows;
}

/** The rows of a file. Each `totals` parameter must describe the rows as they were last written. */
interface FileRows {
  /** The rows as the working set reads them. */
  readonly stored: StoredRows;
  write(flush: Flush, meta: StateMeta): void;
  /** Notifies {@link stored} that a write has finished. */
  committed(totals: Totals): void;
  /** The counters as a scan reads them. */
  visible(totals: Totals): RowSource;
  /** @throws if the rows do not match the digest. */
  check(totals: Totals): void;
  /** An independent copy. */
  clone(): FileRows;
  close(): void;
}

export function createStateFile(position: SnapshotMeta, sqlite: boolean): StateFile {
  if (!sqlite) return { position, totals: EMPTY_TOTALS, rows: new MemoryRows(new MemoryDisk()) };
  const database = new Sqlite(":memory:");
  createState(database, CLUSTER_ID, position.configuration);
  const { totals } = readMeta(database, CLUSTER_ID);
  const rows = new SqliteRows(database.serialize());
  database.close();
  return { position, totals, rows };
}

export function copyStateFile({ position, totals, rows }: StateFile): StateFile {
  return { position, totals, rows: rows.clone() };
}

class MemoryRows implements FileRows {
  readonly stored: MemoryDisk;

  constructor(disk: MemoryDisk) {
    this.stored = disk;
  }

  write(flush: Flush): void {
    this.stored.write(flush);
  }

  committed(): void {}

  visible({ time }: Totals): RowSource {
    const rows = [...this.stored.counters("", undefined)].map((row) => {
      const held = BigInt(this.stored.get(SUMS, "holds", row.key)?.values[1] ?? 0);
      return held === 0n ? row : { ...row, held };
    });
    const live = rows.filter(({ expiresAt }) => expiresAt === undefined || expiresAt > time);
    const smallValues = (prefix: string): [string, string][] =>
      live
        .filter(({ key, type }) => type !== undefined && key.startsWith(prefix))
        .map(({ key }) => [
          key,
          String(unpackArray(this.stored.get(SMALL_VALUES, key, "v")?.values[0] as Uint8Array)[0]),
        ]);
    return {
      ...memorySource(live.filter(({ type }) => type === undefined)),
      smallValues,
      subjectKeys: () => memorySubjectKeys(this.stored),
    };
  }

  check({ digest }: Totals): void {
    if (this.stored.digestOfRows() !== digest)
      throw new Violation("I9 states agree", "the rows on a disk do not match their digest");
  }

  clone(): MemoryRows {
    return new MemoryRows(this.stored.clone());
  }

  close(): void {}
}

interface Opened {
  readonly database: Database;
  readonly stored: StoredState;
  readonly counters: VisibleCounters;
  readonly keys: SubjectKeys;
  readonly rows: RowWriter;
  readonly meta: MetaWriter;
}

/** The product's tables and statements, in an in-memory database. */
export class SqliteRows implements FileRows {
  /** The initial content of the database. Most copies are never read, so the database is opened on first use. */
  readonly #bytes: Buffer;
  #opened: Opened | undefined;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  get stored(): StoredRows {
    return this.#open().stored;
  }

  write(flush: Flush, { position, totals }: StateMeta): void {
    const { stored, rows, meta } = this.#open();
    stored.endReading();
    rows.write(flush);
    meta.write({ clusterId: CLUSTER_ID, position, totals });
  }

  committed(totals: Totals): void {
    this.#open().stored.flushed(totals);
  }

  visible(totals: Totals): RowSource {
    const { database, counters, keys } = this.#open();
    const source: RowSource = {
      row: (key) => counters.row(key, totals),
      rows: (prefix, after) => counters.rows(prefix, after, totals),
      smallValues: (prefix) => counters.smallValues(prefix, totals),
      subjectKeys: () => keys,
    };
    return totals.heldCounters ? withHeldAmounts(source, database, new RowReader(database.name)) : source;
  }

  check(totals: Totals): void {
    verifyRows(this.#open().database, totals);
  }

  clone(): SqliteRows {
    return new SqliteRows(this.#opened?.database.serialize() ?? this.#bytes);
  }

  close(): void {
    this.#opened?.database.close();
  }

  #open(): Opened {
    if (this.#opened !== undefined) return this.#opened;
    const database = new Sqlite(this.#bytes);
    this.#opened = {
      database,
      stored: new StoredState(database, readMeta(database, CLUSTER_ID).totals),
      counters: new VisibleCounters(database, new RowReader(database.name)),
      keys: subjectKeys(database),
      rows: new RowWriter(database),
      meta: new MetaWriter(database),
    };
    return this.#opened;
  }
}
