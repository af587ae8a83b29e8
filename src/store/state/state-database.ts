/** A node's state machine, stored in SQLite (state.db). This code runs in the apply thread (state-worker.ts). */

import { randomInt } from "node:crypto";
import { closeSync, fsyncSync, openSync, renameSync, rmSync, statSync, writeSync } from "node:fs";
import { dirname } from "node:path";
import type { Database } from "better-sqlite3";
import { assert, crc32c, defined } from "../../base/index.ts";
import { chainHash, type Entry, type Index, type SnapshotMeta } from "../../raft/index.ts";
import {
  applyPayload,
  type DecodedPayload,
  decodePayload,
  findBackground,
  type ItemOutcome,
  isStateQuery,
  LIMITS,
  MalformedBytes,
  runQuery,
  type Totals,
  WorkingSet,
} from "../../state-machine/index.ts";
import { syncNow } from "../disk.ts";
import { blameEntry, EntryFailure, type EntryName } from "../entry-failure.ts";
import { CorruptionError, stateDamage } from "../errors.ts";
import { samePosition } from "../json.ts";
import { readWhole } from "../snapshots/snapshot-content.ts";
import { SNAPSHOT_ADVICE } from "../snapshots/snapshot-manifest.ts";
import type {
  Applied,
  Query,
  QueryAnswers,
  ScanQuery,
  SnapshotManifest,
  StateDigest,
  StateSpace,
} from "../types.ts";
import type { FlushThread } from "./flush-thread.ts";
import { Flusher, type StateFlush } from "./flusher.ts";
import { boundedRows, selectNamed } from "./scan.ts";
import { findSpareBytes } from "./spare-memory.ts";
import {
  addLaterIndexes,
  createState,
  DIGEST_INTERVAL,
  isBlank,
  openToRead,
  openToWrite,
  readDigests,
  readMeta,
  verifyRows,
} from "./sqlite-schema.ts";
import { recordChecks } from "./state-load.ts";
import type { ScanRows, StateWorkerOptions } from "./state-protocol.ts";
import { runTask } from "./state-task.ts";
import { StoredState } from "./stored-state.ts";

/**
 * A state.db up to this size is fully verified when it is opened. Verifying 200,000 counters takes a fraction of a
 * second.
 */
const VERIFY_BYTES_MAX = 8_388_608;
/** The default memory for the working set: about 1.2 million counters with short keys. */
const CACHE_BYTES = 134_217_728;

/** An open state.db. If any method throws, the object must not be used again, and unflushed changes are lost. */
export class StateDatabase {
  readonly #options: StateWorkerOptions;
  /** The thread that writes to state.db. Undefined in offline tools, which write in this thread. */
  readonly #thread: FlushThread | undefined;
  #opened: Opened;
  #position: SnapshotMeta;
  /** The digests that have not been written to SQLite yet. */
  #digests: StateDigest[] = [];
  #flushed: Index;
  /** The changes of all entries up to this index are flushed to state.db, or their flush is in progress. */
  #flushStarted: Index;

  constructor(options: StateWorkerOptions, thread?: FlushThread) {
    this.#options = options;
    this.#thread = thread;
    removeReplacement(options.path);
    this.#opened = this.#open();
    const { position } = this.#opened;
    this.#position = position;
    this.#flushed = position.index;
    this.#flushStarted = position.index;
  }

  /** The last entry applied, and the configuration in force there. */
  get position(): SnapshotMeta {
    return this.#position;
  }

  totals(): Totals {
    return this.#opened.workingSet.totals();
  }

  space(): StateSpace {
    const { database } = this.#opened;
    const count = (pragma: string): number => Number(database.pragma(pragma, { simple: true }));
    const freePageBytes = count("freelist_count") * count("page_size");
    const allBytes = databaseBytes(database);
    const pendingCheckpointBytes = Math.max(0, allBytes - statSync(this.#options.path).size);
    return {
      databaseBytes: allBytes - freePageBytes,
      freePageBytes,
      pendingCheckpointBytes,
      storedIndex: this.#flushed,
    };
  }

  /** The stored digests, oldest first. */
  digests(): readonly StateDigest[] {
    this.flush();
    return readDigests(this.#opened.database);
  }

  /**
   * Applies entries that follow the last applied one. Changes that were not yet flushed to state.db at a crash are
   * replayed from the log.
   * @param skip - the index of an entry to treat as empty: neither its commands nor its timestamp take effect.
   * @throws {EntryFailure} if decoding or applying a payload throws.
   */
  apply(entries: readonly Entry[], wantOutcomes: boolean, skip?: number): Applied {
    const outcomes: (readonly ItemOutcome[])[] = [];
    const digests: StateDigest[] = [];
    for (const entry of entries) {
      if (this.#opened.workingSet.isFull) this.#makeRoom();
      const made = this.#applyEntry(entry, entry.index === skip);
      // A read transaction that spanned many entries would outlast the wait of every checkpoint.
      this.#opened.stored.endReading();
      if (wantOutcomes && made !== undefined) outcomes.push(made);
      if (entry.index % DIGEST_INTERVAL === 0) {
        const digest = { index: entry.index, digest: this.totals().digest };
        digests.push(digest);
        this.#digests.push(digest);
      }
    }
    const background = findBackground(this.#opened.workingSet, LIMITS);
    this.#opened.stored.endReading();
    return { index: this.#position.index, outcomes, digests, totals: this.totals(), background };
  }

  get dirtyRows(): number {
    return this.#opened.workingSet.dirtyRows;
  }

  /** Whether unflushed rows take so much memory that a flush should begin as soon as possible. */
  get needsFlush(): boolean {
    return this.#opened.workingSet.needsFlush;
  }

  get isNearlyFull(): boolean {
    return this.#opened.workingSet.isNearlyFull;
  }

  /** The index of the last entry flushed to state.db. */
  get flushed(): Index {
    return this.#flushed;
  }

  /** Atomically flushes all applied changes to state.db, together with the applied index. Blocks until that is done. */
  flush(): void {
    this.#waitForThread();
    if (this.#flushStarted === this.#position.index) return;
    if (this.#thread !== undefined) {
      this.beginFlush();
      this.#waitForThread();
      return;
    }
    const flush = this.#takeFlush();
    this.#opened.flusher.flush(flush);
    this.#onFlushed(flush);
    this.#opened.flusher.checkpointIfDue();
  }

  /** Like {@link flush}, but returns at once, so that applies can continue. No other flush may be running. */
  beginFlush(): void {
    const flush = this.#takeFlush();
    const thread = defined(this.#thread, "state: a background flush needs a flush thread");
    thread.send({ kind: "flush", flush }, () => this.#onFlushed(flush));
  }

  /** Blocks until the working set has room for another entry. */
  #makeRoom(): void {
    if (this.#thread === undefined) return this.flush();
    this.#opened.stored.endReading();
    this.#thread.waitForFlush();
    if (!this.#opened.workingSet.isFull) return;
    this.#waitForThread();
    this.beginFlush();
    this.#thread.waitForFlush();
  }

  #waitForThread(): void {
    // An open read transaction would not see the flush, and would block the checkpoint after it.
    this.#opened.stored.endReading();
    this.#thread?.waitUntilIdle();
  }

  #takeFlush(): StateFlush {
    const { clusterId } = this.#options;
    const flush = {
      rows: runTask(this.#options.load, "beginFlush", () => this.#opened.workingSet.beginFlush()),
      meta: { clusterId, position: this.#position, totals: this.totals() },
      digests: this.#digests,
    };
    this.#digests = [];
    this.#flushStarted = this.#position.index;
    return flush;
  }

  #onFlushed({ meta }: StateFlush): void {
    this.#opened.stored.flushed(meta.totals);
    this.#opened.workingSet.endFlush();
    this.#flushed = meta.position.index;
  }

  #applyEntry(entry: Entry, isSkipped: boolean): ItemOutcome[] | undefined {
    const last = this.#position;
    assert(entry.index === last.index + 1, "state: an entry follows the last applied one");
    assert(entry.term >= last.term, "state: terms never go back");
    assert(
      entry.chain === chainHash(last.chain, entry, entry),
      "state: an entry continues the chain of hashes",
    );
    const { index, term, chain } = entry;
    if (entry.kind === "configuration") {
      this.#position = { index, term, chain, configuration: entry.configuration, configurationIndex: index };
      return undefined;
    }
    const { configuration, configurationIndex } = last;
    this.#position = { index, term, chain, configuration, configurationIndex };
    if (entry.kind === "noop" || isSkipped) return undefined;
    // Check the payload against its checksum. The chain hash that was verified above covers only that checksum, not the
    // payload itself.
    assert(crc32c(entry.data) === entry.crc, "state: a payload matches its checksum");
    try {
      const payload = decodeEntry(entry, entry.data);
      if (this.#options.load !== undefined) recordChecks(this.#options.load, payload.items);
      return applyPayload(this.#opened.workingSet, payload, LIMITS);
    } catch (error) {
      throw blameEntry(error, entry);
    }
  }

  query(queries: readonly Query[]): QueryAnswers {
    if (queries.some(({ kind }) => kind === "limits")) this.#options.load?.checkedAtMs.fill(Date.now());
    const answers = queries.map((query) => {
      if (query.kind === "select")
        return runTask(this.#options.load, "getMany", () => selectNamed(query, this.#opened.workingSet));
      assert(isStateQuery(query), "state: scans are answered in a thread of their own");
      return runTask(this.#options.load, query.kind, () => runQuery(this.#opened.workingSet, query));
    });
    this.#opened.stored.endReading();
    return { answers, index: this.#position.index, term: this.#position.term };
  }

  /** Returns all rows that a scan reads, or undefined if it may read too many and must run on state.db. */
  scanRows(query: ScanQuery): ScanRows | undefined {
    const rows = runTask(this.#options.load, "scan", () => boundedRows(query, this.#opened.workingSet));
    this.#opened.stored.endReading();
    return rows && { rows, index: this.#position.index, term: this.#position.term };
  }

  /** Replaces the state by a copy of the snapshot in `file`; see the crash table in DESIGN.md. */
  restore(file: string, manifest: SnapshotManifest): Applied {
    assert(manifest.meta.index >= this.#position.index, "state: a restore never goes back");
    this.flush();
    prepareReplacement(this.#options.path, file, manifest);
    this.#thread?.release();
    if (!this.#opened.flusher.checkpoint("TRUNCATE")) throw new Error("another process has state.db open");
    this.#opened.database.close();
    swapIn(this.#options.path);
    this.#opened = this.#open();
    const { position } = this.#opened;
    this.#position = position;
    this.#flushed = position.index;
    this.#flushStarted = position.index;
    return this.apply([], false);
  }

  close(): void {
    this.flush();
    this.#thread?.release();
    this.#opened.database.close();
  }

  /** Closes the file and drops all unflushed changes. Unlike the other methods, this may be called after an error. */
  discard(): void {
    this.#opened.database.close();
  }

  #open(): Opened {
    const { path, clusterId, initial, walBytesMax, cacheBytes = CACHE_BYTES } = this.#options;
    const database = openToWrite(path, cacheBytes / 2);
    try {
      if (isBlank(database)) createState(database, clusterId, initial);
      const { position, totals } = readMeta(database, clusterId);
      if (databaseBytes(database) <= VERIFY_BYTES_MAX) verifyWhole(database, totals);
      addLaterIndexes(database);
      const stored = new StoredState(database, totals);
      const workingSet = new WorkingSet(stored, totals, {
        bytesMax: cacheBytes,
        spareBytes: findSpareBytes(cacheBytes, this.#options.memoryBytes),
        seed: randomInt(2 ** 32),
      });
      stored.endReading();
      return { database, stored, workingSet, flusher: new Flusher(database, walBytesMax), position };
    } catch (error) {
      database.close();
      throw error;
    }
  }
}

interface Opened {
  readonly database: Database;
  readonly stored: StoredState;
  readonly workingSet: WorkingSet;
  readonly flusher: Flusher;
  readonly position: SnapshotMeta;
}

/**
 * Decodes an entry's payload. Its checksum has already been verified, so a decoding error means a newer format or a bug.
 */
function decodeEntry({ index, chain }: EntryName, data: Uint8Array): DecodedPayload {
  try {
    return decodePayload(data);
  } catch (error) {
    if (!(error instanceof MalformedBytes)) throw error;
    throw new EntryFailure({ first: index, index, chain, reason: error.message, isUnreadable: true }, error);
  }
}

/** Returns the size of the database, including the pages in SQLite's WAL. After a crash, most pages may be in the WAL. */
function databaseBytes(database: Database): number {
  const [pages, bytes] = ["page_count", "page_size"].map((name) => database.pragma(name, { simple: true }));
  return Number(pages) * Number(bytes);
}

/** Verifies all rows and runs SQLite's integrity check, because a damaged index would hide rows from lookups by key. */
function verifyWhole(database: Database, totals: Totals): void {
  const found = database.pragma("integrity_check(1)", { simple: true });
  if (found !== "ok") throw stateDamage(database.name, `SQLite reports it as damaged (${String(found)})`);
  verifyRows(database, totals);
}

/* Replacing state.db by a copy of a snapshot: steps 4 and 5 of an installation in the crash table of DESIGN.md. */

/** Removes the `state.db.new` files that an interrupted snapshot installation may have left. */
function removeReplacement(path: string): void {
  for (const suffix of ["", "-journal", "-wal", "-shm"]) rmSync(`${path}.new${suffix}`, { force: true });
}

/**
 * Durably copies a snapshot to `state.db.new`, and verifies the copy against the manifest.
 * @throws {CorruptionError} if the copy does not match the manifest.
 */
function prepareReplacement(path: string, snapshot: string, manifest: SnapshotManifest): void {
  const copy = `${path}.new`;
  removeReplacement(path);
  const { bytes, sha256 } = copyFile(snapshot, copy);
  if (bytes !== manifest.bytes || sha256 !== manifest.sha256) {
    const found = "it does not match the checksum in its manifest";
    throw new CorruptionError({ file: snapshot, found, advice: SNAPSHOT_ADVICE });
  }
  using database = openToRead(copy);
  if (!samePosition(readMeta(database, manifest.clusterId).position, manifest.meta)) {
    const found = "its index does not match its manifest";
    throw new CorruptionError({ file: snapshot, found, advice: SNAPSHOT_ADVICE });
  }
}

/** Renames `state.db.new` to state.db. The old state.db must be closed and fully checkpointed. */
export function swapIn(path: string): void {
  for (const suffix of ["-wal", "-shm"]) rmSync(path + suffix, { force: true });
  // Make the deletions durable before the rename, or SQLite could replay the old WAL onto the new
  // file.
  syncNow(dirname(path));
  renameSync(`${path}.new`, path);
  // SQLite covers this sync when it creates a journal to switch the new file to WAL mode.
  syncNow(dirname(path));
}

/** Copies and fsyncs a file, and returns the length and SHA-256 of the bytes copied. */
function copyFile(from: string, to: string): { readonly bytes: number; readonly sha256: string } {
  const fd = openSync(to, "wx", 0o640);
  try {
    const read = readWhole(from, (chunk) => {
      for (let at = 0; at < chunk.length;) at += writeSync(fd, chunk, at);
    });
    fsyncSync(fd);
    return read;
  } finally {
    closeSync(fd);
  }
}
