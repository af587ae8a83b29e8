/** Writes what was applied into state.db, and bounds SQLite's WAL, in whichever thread. */

import { statSync } from "node:fs";
import type { Database } from "better-sqlite3";
import type { StateDigest } from "../types.ts";
import { type PackedRows, RowWriter } from "./changed-rows.ts";
import { BUSY_MS, MetaWriter, type StateMeta } from "./sqlite-schema.ts";

/** Everything that has changed since the last commit, without what was written at once. */
export interface Commit {
  readonly rows: PackedRows;
  readonly meta: StateMeta;
  readonly digests: readonly StateDigest[];
}

/** Before each page in SQLite's WAL (its file format, §4.1). */
const FRAME_HEAD_BYTES = 24;

interface Checkpoint {
  readonly busy: number;
  readonly log: number;
  readonly checkpointed: number;
}

export class Committer {
  readonly #database: Database;
  readonly #rows: RowWriter;
  readonly #meta: MetaWriter;
  readonly #walBytesMax: number;
  readonly #checkpointWaitMs: number;
  /** Bytes of SQLite's WAL at which the next checkpoint is tried. */
  #checkpointAt: number;

  /**
   * @param walBytesMax bytes of SQLite's WAL beyond which a checkpoint is made.
   * @param checkpointWaitMs how long a checkpoint waits for readers.
   */
  constructor(database: Database, walBytesMax: number, checkpointWaitMs = 0) {
    this.#database = database;
    // A long read may have made the WAL longer.
    database.pragma(`journal_size_limit = ${walBytesMax}`);
    this.#rows = new RowWriter(database);
    this.#meta = new MetaWriter(database);
    this.#walBytesMax = walBytesMax;
    this.#checkpointWaitMs = checkpointWaitMs;
    this.#checkpointAt = walBytesMax;
  }

  /** All of it or nothing, with what the transaction already has, if one is open. */
  commit({ rows, meta, digests }: Commit): void {
    if (!this.#database.inTransaction) this.#database.exec("BEGIN IMMEDIATE");
    this.#rows.write(rows);
    for (const digest of digests) this.#meta.writeDigest(digest);
    this.#meta.write(meta);
    this.#database.exec("COMMIT");
  }

  /**
   * Whether SQLite's WAL is so long that a checkpoint is due.
   * @param isDeferred whether a reader that held up the latest one has ended.
   */
  isDue(isDeferred: boolean = false): boolean {
    if (isDeferred) this.#checkpointAt = Math.min(this.#checkpointAt, this.#walBytesMax);
    if (statSync(`${this.#database.name}-wal`).size < this.#walBytesMax) return false;
    const bytes = this.#walBytes();
    // SQLite has started at the beginning since a reader held up the latest checkpoint.
    if (bytes < this.#walBytesMax) this.#checkpointAt = this.#walBytesMax;
    return bytes >= this.#checkpointAt;
  }

  /**
   * Bounds SQLite's WAL: moves it into the database, so that the next commit starts at its beginning, unless a
   * snapshot or scan is reading from it. The file keeps its length: blocks that were cut off would have to be
   * allocated again.
   */
  checkpointIfDue(isDeferred: boolean = false): void {
    if (!this.isDue(isDeferred)) return;
    const isDone = this.checkpoint("RESTART");
    this.#checkpointAt = this.#walBytesMax + (isDone ? 0 : this.#walBytes());
  }

  /** Returns whether no reader held it up. */
  checkpoint(mode: "RESTART" | "TRUNCATE"): boolean {
    this.#database.pragma(`busy_timeout = ${this.#checkpointWaitMs}`);
    const [result] = this.#checkpoint(mode);
    this.#database.pragma(`busy_timeout = ${BUSY_MS}`);
    return result?.busy === 0;
  }

  /** Bytes of SQLite's WAL that wait for a checkpoint, with those before them; 0 if the database has everything. */
  #walBytes(): number {
    const [wal] = this.#checkpoint("NOOP");
    if (wal === undefined || wal.log === wal.checkpointed) return 0;
    return wal.log * (Number(this.#database.pragma("page_size", { simple: true })) + FRAME_HEAD_BYTES);
  }

  /** What became of it; `log` and `checkpointed` are frames of the WAL, and those that are in the database too. */
  #checkpoint(mode: "NOOP" | "RESTART" | "TRUNCATE"): Checkpoint[] {
    return this.#database.pragma(`wal_checkpoint(${mode})`) as Checkpoint[];
  }
}
