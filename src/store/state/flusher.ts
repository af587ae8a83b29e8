/** Flushes applied changes to state.db and limits the size of SQLite's WAL. */

import { statSync } from "node:fs";
import type { Database } from "better-sqlite3";
import type { Flush } from "../../state-machine/index.ts";
import { syncNow } from "../disk.ts";
import type { StateDigest } from "../types.ts";
import { RowWriter } from "./row-writer.ts";
import {
  BUSY_MS,
  dropEarlierIndex,
  lowestFormat,
  MetaWriter,
  raiseFormat,
  type StateMeta,
} from "./sqlite-schema.ts";

/** The changes since the last flush. */
export interface StateFlush {
  readonly rows: Flush;
  readonly meta: StateMeta;
  readonly digests: readonly StateDigest[];
}

/** The size of the header before each page in SQLite's WAL (SQLite file format, §4.1). */
const FRAME_HEAD_BYTES = 24;

interface Checkpoint {
  readonly busy: number;
  readonly log: number;
  readonly checkpointed: number;
}

export class Flusher {
  readonly #database: Database;
  readonly #rows: RowWriter;
  readonly #meta: MetaWriter;
  readonly #walBytesMax: number;
  readonly #checkpointWaitMs: number;
  /** The size of SQLite's WAL, in bytes, at which the next checkpoint is attempted. */
  #checkpointAt: number;

  /**
   * @param walBytesMax - the size of SQLite's WAL that triggers a checkpoint.
   * @param checkpointWaitMs - how long a checkpoint waits for readers.
   */
  constructor(database: Database, walBytesMax: number, checkpointWaitMs = 0) {
    this.#database = database;
    // Make SQLite shrink its WAL file back to `walBytesMax` after a long read has made the file grow.
    database.pragma(`journal_size_limit = ${walBytesMax}`);
    this.#rows = new RowWriter(database);
    this.#meta = new MetaWriter(database);
    this.#walBytesMax = walBytesMax;
    this.#checkpointWaitMs = checkpointWaitMs;
    this.#checkpointAt = walBytesMax;
  }

  /** Flushes the changes atomically. */
  flush({ rows, meta, digests }: StateFlush): void {
    this.#database.exec("BEGIN IMMEDIATE");
    raiseFormat(this.#database, lowestFormat(meta.position.configuration));
    dropEarlierIndex(this.#database, meta.position.configuration);
    this.#rows.write(rows);
    for (const digest of digests) this.#meta.writeDigest(digest);
    this.#meta.write(meta);
    this.#database.exec("COMMIT");
  }

  /**
   * Whether SQLite's WAL is large enough to need a checkpoint.
   * @param isDeferred - whether a reader that blocked the last checkpoint has finished.
   */
  isDue(isDeferred: boolean = false): boolean {
    if (isDeferred) this.#checkpointAt = Math.min(this.#checkpointAt, this.#walBytesMax);
    if (statSync(`${this.#database.name}-wal`).size < this.#walBytesMax) return false;
    const bytes = this.#walBytes();
    // `checkpointIfDue` raises the threshold `#checkpointAt` when a reader blocks a checkpoint. Reset the threshold
    // once the WAL is small again.
    if (bytes < this.#walBytesMax) this.#checkpointAt = this.#walBytesMax;
    return bytes >= this.#checkpointAt;
  }

  /**
   * Checkpoints SQLite's WAL if it is too large. The next flush then writes from the start of the WAL file, unless a
   * snapshot or scan is still reading the WAL. The file is not truncated, because its blocks would have to be allocated
   * again.
   */
  checkpointIfDue(isDeferred: boolean = false): void {
    if (!this.isDue(isDeferred)) return;
    const isDone = this.checkpoint("RESTART");
    // A blocked checkpoint may not sync the WAL. One fsync of all its growth during a snapshot would delay the log's
    // writes, so this sync only paces the disk. SQLite holds no lock on this file that closing it could drop.
    if (!isDone) syncNow(`${this.#database.name}-wal`);
    this.#checkpointAt = this.#walBytesMax + (isDone ? 0 : this.#walBytes());
  }

  /** Runs a checkpoint. Returns false if a reader blocked it. */
  checkpoint(mode: "RESTART" | "TRUNCATE"): boolean {
    this.#database.pragma(`busy_timeout = ${this.#checkpointWaitMs}`);
    const [result] = this.#checkpoint(mode);
    this.#database.pragma(`busy_timeout = ${BUSY_MS}`);
    return result?.busy === 0;
  }

  /** Returns the used size of SQLite's WAL in bytes, or 0 if all of it has been checkpointed. */
  #walBytes(): number {
    const [wal] = this.#checkpoint("NOOP");
    if (wal === undefined || wal.log === wal.checkpointed) return 0;
    return wal.log * (Number(this.#database.pragma("page_size", { simple: true })) + FRAME_HEAD_BYTES);
  }

  /**
   * In the result, `log` is the number of frames in the WAL, and `checkpointed` the number already
   * copied to the database.
   */
  #checkpoint(mode: "NOOP" | "RESTART" | "TRUNCATE"): Checkpoint[] {
    return this.#database.pragma(`wal_checkpoint(${mode})`) as Checkpoint[];
  }
}
