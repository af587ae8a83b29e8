/**
 * Writes the write-ahead log, with group commit: each append is one synced disk write, and carries
 * all writes that were queued while the previous append was in progress.
 */

import { join } from "node:path";
import { assert, InvariantViolation } from "../../base/index.ts";
import {
  type Entry,
  type HardState,
  type Index,
  index,
  type LogRetention,
  type LogWrite,
  type SnapshotMeta,
} from "../../raft/index.ts";
import { type Disk, type DiskFile, replaceFile } from "../disk.ts";
import { CorruptionError, StorageFailure } from "../errors.ts";
import type { LogWritten } from "../types.ts";
import {
  APPEND_HEADER_BYTES,
  appendSeed,
  encodeRecord,
  encodeSegmentHeader,
  LOG_FOLDER,
  type LogRecord,
  recordBytes,
  retainedName,
  type SegmentHeader,
  sealAppend,
  segmentName,
  segmentNumber,
  type WalOwner,
} from "./wal-format.ts";
import { readRange } from "./wal-range.ts";
import { type LogOnDisk, readLog, type SegmentOnDisk } from "./wal-read.ts";
import { RetainedSegments } from "./wal-retained.ts";
import { LogShape } from "./wal-shape.ts";

/** The log starts a new segment when the current one would exceed this size. Only whole segments are deleted. */
const SEGMENT_BYTES_DEFAULT = 8 * 1024 * 1024;
/** The number of zero bytes added after a log write, to preallocate file space for the following writes. */
const PREALLOCATE_BYTES = 256 * 1024;
/**
 * A log write larger than this does not preallocate file space. Such a write is slow anyway, so preallocation would
 * gain nothing.
 */
const PREALLOCATE_APPEND_BYTES_MAX = 32 * 1024;
/**
 * The maximum size of one disk write that combines several queued writes. The limit keeps the first of those writes
 * from waiting too long.
 */
const APPEND_BYTES_MAX = 8 * 1024 * 1024;

interface WalOptions {
  readonly disk: Disk;
  /** The data directory; the log is in its folder `log`. */
  readonly directory: string;
  readonly owner: WalOwner;
  readonly segmentBytes?: number;
}

interface PendingWrite {
  readonly records: readonly LogRecord[];
  readonly bytes: number;
  resolve(): void;
  reject(error: Error): void;
}

export class Wal {
  /** False while disk space is scarce, because preallocation could then fail although the write itself fits. */
  preallocates: boolean = true;
  readonly #options: WalOptions;
  readonly #shape: LogShape;
  readonly #segmentBytes: number;
  /** Complete segments before the current one, in order. */
  readonly #sealed: SegmentOnDisk[];
  readonly #retained: RetainedSegments;
  #current: OpenSegment;
  /** The number of the oldest segment that the durable log still needs. */
  #firstNeeded = 0;
  #nextAppend: number;
  #queue: PendingWrite[] = [];
  #writer: Promise<void> | undefined;
  #deleting: Promise<void> | undefined;
  readonly #written = { appends: 0, entries: 0, bytes: 0 };
  #failure: Error | undefined;
  #closed = false;

  private constructor(options: WalOptions, log: LogOnDisk, current: OpenSegment) {
    this.#options = options;
    this.#shape = log.shape;
    this.#segmentBytes = options.segmentBytes ?? SEGMENT_BYTES_DEFAULT;
    this.#sealed = log.segments.slice(0, -1);
    this.#retained = new RetainedSegments(log.shape);
    this.#current = current;
    this.#nextAppend = log.nextAppend;
  }

  /**
   * Opens a log for writing after it has been read and validated. Truncates the torn tail, removes unfinished and
   * retained segments, and makes the rest durable. Otherwise the node could acknowledge entries that the previous
   * process wrote but never synced, and lose them in a power failure.
   *
   * A sync alone is not enough. If the previous process exited because its own sync failed, Linux may keep the unwritten
   * pages in its cache and mark them *clean*. Reads then return them as if they were on disk, and the next sync succeeds
   * without writing anything. So the last intact append is rewritten with the same bytes at the same offset, which makes
   * its pages dirty again. No other append is in doubt: each was written only after the previous one was durable or had
   * been rewritten here, and a segment gets its final name only once its start is durable.
   *
   * @throws {StorageFailure}
   */
  static async open(options: WalOptions, log: LogOnDisk): Promise<Wal> {
    const { disk, directory } = options;
    const folder = join(directory, LOG_FOLDER);
    const last = log.segments.at(-1);
    if (last === undefined) throw new InvariantViolation("log: there is at least one segment");
    const name = segmentName(last.segment);
    try {
      const file = await disk.openDurable(join(folder, name));
      if (log.tailBytes > 0) await file.truncate(last.bytes);
      await file.write(log.lastAppend.bytes, log.lastAppend.at);
      // Also sync the file's length, which the previous process may have left unsynced.
      await file.sync();
      for (const leftover of log.leftovers) await disk.remove(join(folder, leftover));
      await disk.syncDirectory(folder);
      const wal = new Wal(options, log, {
        segment: last.segment,
        file,
        seed: log.seed,
        openingBytes: 0,
        bytes: last.bytes,
        allocated: last.bytes,
      });
      // Delete unneeded segments, which a crash between compaction and deletion may have left behind.
      wal.#releaseUnneeded();
      return wal;
    } catch (cause) {
      throw new StorageFailure(`make ${LOG_FOLDER}/${name} ready for writing`, cause);
    }
  }

  /** The total size of all segments in bytes, including compacted segments that are kept for followers. */
  get bytes(): number {
    return this.#sealed.reduce((sum, { bytes }) => sum + bytes, this.#current.bytes + this.#retained.bytes);
  }

  get written(): LogWritten {
    return { ...this.#written };
  }

  /**
   * Appends one write, in call order. Resolves when this write and all earlier ones are durable.
   * @throws {StorageFailure} (rejects) if the disk has failed, now or earlier.
   * @throws {InvariantViolation} (rejects) if the write contradicts the log. This also stops all later writes.
   */
  append(write: LogWrite): Promise<void> {
    return this.#enqueue(toRecords(write));
  }

  /**
   * Like {@link append}, but begins a new segment first, and also waits until the unneeded segments are deleted. No other write
   * may be in progress.
   */
  async appendToNewSegment(write: LogWrite): Promise<void> {
    assert(this.#writer === undefined, "log: only an idle log is rotated");
    const action = `begin segment ${this.#current.segment + 1} of the log`;
    if (this.#failure === undefined)
      await this.#rotate().catch((cause: unknown) => this.#fail(action, cause));
    await this.append(write);
    await this.#deleting;
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Sets which compacted entries stay on disk for followers, and deletes the segments that are no longer needed. */
  retain(retention: LogRetention | undefined): void {
    this.#retained.retention = retention;
    if (!this.#closed) this.#startDeleting();
  }

  /**
   * Reads durable entries, starting at index `from`. Stops at `through` or at the end of the segment,
   * whichever comes first.
   * @returns an empty list if the segment was deleted or is damaged.
   * @throws {StorageFailure} (rejects) if the disk cannot be read.
   */
  read(from: Index, through: Index): Promise<readonly Entry[]> {
    const segments = [...this.#retained.all, ...this.#sealed, this.#current];
    return readRange({ ...this.#options, shape: this.#shape, segments }, from, through);
  }

  /** Estimates the size of the entries after `after` up to `through`, to within a segment. */
  bytesBetween(after: Index, through: Index): number {
    const first = this.#shape.locate(index(after + 1))?.segment ?? 0;
    const last = this.#shape.locate(through)?.segment ?? 0;
    return [...this.#sealed, this.#current]
      .filter(({ segment }) => segment > first && segment <= last)
      .reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Waits for pending writes, records a clean shutdown, and closes the files. */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    try {
      if (this.#failure === undefined) await this.#enqueue([{ kind: "close" }], true);
    } finally {
      await this.#writer;
      await this.#deleting;
      await this.#current.file.close();
    }
  }

  #enqueue(records: readonly LogRecord[], closing = false): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (this.#closed && !closing)
      return Promise.reject(new InvariantViolation("log: written to after close"));
    let bytes = APPEND_HEADER_BYTES;
    for (const record of records) bytes += recordBytes(record);
    return new Promise((resolve, reject) => {
      this.#queue.push({ records, bytes, resolve, reject });
      this.#writer ??= this.#writeAll();
    });
  }

  /** Writes until the queue is empty. Never rejects: errors are passed to the queued writes. */
  async #writeAll(): Promise<void> {
    let writes: PendingWrite[] = [];
    let isRotating = false;
    let segment = 0;
    try {
      while (this.#queue.length > 0) {
        writes = this.#nextWrites();
        const bytes = writes.reduce((sum, waiting) => sum + waiting.bytes, 0);
        isRotating = this.#isFullFor(bytes);
        segment = this.#current.segment + Number(isRotating);
        if (isRotating) await this.#rotate();
        isRotating = false;
        const current = this.#current;
        const append = this.#encode(writes);
        await current.file.write(this.#withPreallocation(append), current.bytes);
        if (this.#failure !== undefined) throw this.#failure;
        current.bytes += append.length;
        this.#written.appends += 1;
        this.#written.bytes += append.length;
        for (const { resolve } of writes) resolve();
        writes = [];
        this.#releaseUnneeded();
      }
    } catch (cause) {
      const action = isRotating
        ? `begin segment ${segment} of the log`
        : `write ${LOG_FOLDER}/${segmentName(segment)}`;
      this.#fail(action, cause);
      for (const { reject } of writes) reject(this.#failure ?? new StorageFailure(action, cause));
    }
    this.#writer = undefined;
  }

  /**
   * Returns the bytes to write for an append. If the segment's preallocated space is used up, zeros are added to
   * preallocate more. A later write over those zeros changes neither the file's length nor its blocks, so the file
   * system has no metadata to sync.
   */
  #withPreallocation(append: Buffer): Buffer {
    const current = this.#current;
    const end = current.bytes + append.length;
    if (end <= current.allocated) return append;
    const ahead =
      this.preallocates && append.length <= PREALLOCATE_APPEND_BYTES_MAX
        ? Math.min(end + PREALLOCATE_BYTES, this.#segmentBytes)
        : end;
    current.allocated = Math.max(end, ahead);
    return Buffer.concat([append], current.allocated - current.bytes);
  }

  /**
   * Whether an append of this size needs a new segment. An append larger than the segment size goes
   * into a fresh segment, which then exceeds the limit.
   */
  #isFullFor(bytes: number): boolean {
    const { bytes: used, openingBytes } = this.#current;
    return used > openingBytes && used + bytes > this.#segmentBytes;
  }

  /** Dequeues the writes for the next append: as many as fit in {@link APPEND_BYTES_MAX}, and at least one. */
  #nextWrites(): PendingWrite[] {
    let bytes = 0;
    const end = this.#queue.findIndex((waiting, at) => {
      bytes += waiting.bytes;
      return at > 0 && bytes > APPEND_BYTES_MAX;
    });
    return this.#queue.splice(0, end === -1 ? this.#queue.length : end);
  }

  /** Encodes the writes as one append. Throws if a record is inconsistent with the log so far (see `LogShape`). */
  #encode(writes: readonly PendingWrite[]): Buffer {
    const records: LogRecord[] = [];
    for (const waiting of writes) {
      for (const record of waiting.records) {
        const violation = this.#shape.take(record, this.#current.segment);
        if (violation !== undefined) throw new InvariantViolation(`log: ${violation}`);
        if (record.kind === "entry") this.#written.entries += 1;
        records.push(record);
      }
      const violation = this.#shape.violation();
      if (violation !== undefined) throw new InvariantViolation(`log: ${violation}`);
    }
    const append = encodeAppend(records, this.#nextAppend, this.#current.seed);
    this.#nextAppend += 1;
    return append;
  }

  /**
   * Starts the next segment. The current segment must be fully durable first, because at startup an incomplete write
   * counts as corruption in any segment but the last.
   */
  async #rotate(): Promise<void> {
    const { disk, directory, owner } = this.#options;
    const full = this.#current;
    if (full.allocated > full.bytes) {
      // Truncate the preallocated zeros, because `readLog` treats trailing zeros as corruption in any segment but the
      // last.
      await full.file.truncate(full.bytes);
      await full.file.sync();
    }
    this.#current = await createSegment(disk, directory, {
      owner,
      header: { segment: full.segment + 1, firstAppend: this.#nextAppend, previousBytes: full.bytes },
      restatement: this.#shape.restatement(),
    });
    this.#nextAppend += 1;
    this.#sealed.push({ segment: full.segment, bytes: full.bytes });
    await full.file.close();
  }

  /**
   * Starts deleting the segments that the log no longer needs, because all their entries were compacted or truncated.
   * Call this only between appends, when the latest compaction is durable.
   */
  #releaseUnneeded(): void {
    const needed = Math.min(this.#shape.firstSegment() ?? this.#current.segment, this.#current.segment);
    this.#firstNeeded = needed;
    this.#startDeleting();
  }

  /** Starts deleting unneeded segments in the background, while writes continue. */
  #startDeleting(): void {
    if (this.#deleting !== undefined || this.#nextToDelete() === undefined) return;
    this.#deleting = this.#deleteReleased().finally(() => {
      this.#deleting = undefined;
    });
  }

  #nextToDelete(): number | undefined {
    const oldest = this.#sealed[0]?.segment ?? this.#firstNeeded;
    return this.#retained.surplus ?? (oldest < this.#firstNeeded ? oldest : undefined);
  }

  /**
   * Deletes the segments that the log no longer needs. A segment that a follower still needs is renamed instead. Works
   * from oldest to newest and syncs the folder after each step, so that a crash cannot leave a gap in the segment
   * numbers. Never rejects.
   */
  async #deleteReleased(): Promise<void> {
    const { disk, directory } = this.#options;
    const folder = join(directory, LOG_FOLDER);
    for (let segment = this.#nextToDelete(); segment !== undefined; segment = this.#nextToDelete()) {
      if (this.#failure !== undefined) return;
      const sealed = this.#sealed[0]?.segment === segment ? this.#sealed[0] : undefined;
      const name = sealed === undefined ? retainedName(segment) : segmentName(segment);
      const isRetained = sealed !== undefined && this.#retained.isWanted(segment);
      try {
        if (isRetained) await disk.rename(join(folder, name), join(folder, retainedName(segment)));
        else await disk.remove(join(folder, name));
        await disk.syncDirectory(folder);
      } catch (cause) {
        return this.#fail(`${isRetained ? "rename" : "delete"} ${LOG_FOLDER}/${name}`, cause);
      }
      if (sealed !== undefined) this.#sealed.shift();
      if (isRetained) this.#retained.add(sealed);
      else this.#retained.deleted(segment);
    }
  }

  /** Records the first failure and rejects all queued writes. Nothing is written after a failure. */
  #fail(action: string, cause: unknown): void {
    this.#failure ??=
      cause instanceof InvariantViolation || cause instanceof StorageFailure
        ? cause
        : new StorageFailure(action, cause);
    const refused = this.#queue;
    this.#queue = [];
    for (const { reject } of refused) reject(this.#failure);
  }
}

/**
 * Converts a write to log records. The hard state comes last for two reasons: its commit index may cover the entries of
 * this write, and a truncation must be checked against the previous commit index.
 */
export function toRecords(write: LogWrite): LogRecord[] {
  const records: LogRecord[] = [];
  if (write.truncateFrom !== undefined) records.push({ kind: "truncate", from: write.truncateFrom });
  if (write.install !== undefined) records.push({ kind: "install", base: write.install });
  for (const entry of write.append) records.push({ kind: "entry", entry });
  // Skip the compaction if a snapshot installed by the same write already covers it.
  const { compact, install } = write;
  const overtaken = compact !== undefined && install !== undefined && compact.index <= install.index;
  if (compact !== undefined && !overtaken) records.push({ kind: "compact", base: compact });
  if (write.hardState !== undefined) records.push({ kind: "hardState", hardState: write.hardState });
  return records;
}

interface OpenSegment {
  readonly segment: number;
  readonly file: DiskFile;
  /** The initial CRC value for checksumming writes to this segment (see `appendSeed`). */
  readonly seed: number;
  /** The size of the segment's header and first append, in bytes; 0 if the segment already existed at startup. */
  readonly openingBytes: number;
  /** The offset of the next append. */
  bytes: number;
  /** The length of the file. The part after `bytes` is preallocated zeros. */
  allocated: number;
}

export function encodeAppend(records: readonly LogRecord[], number: number, seed: number): Buffer {
  let length = APPEND_HEADER_BYTES;
  for (const record of records) length += recordBytes(record);
  const append = Buffer.allocUnsafe(length);
  let at = APPEND_HEADER_BYTES;
  for (const record of records) at = encodeRecord(record, append, at);
  sealAppend(append, number, seed);
  return append;
}

/** The initial content of a new segment: its header, and the `restate` record that summarizes the earlier segments. */
interface SegmentStart {
  readonly owner: WalOwner;
  readonly header: SegmentHeader;
  readonly restatement: LogRecord;
}

/** Encodes the header and opening append of a segment, and returns them with the segment's CRC seed. */
export function encodeSegment({ owner, header, restatement }: SegmentStart): {
  readonly content: Buffer;
  readonly seed: number;
} {
  const headerBytes = encodeSegmentHeader(owner, header);
  const seed = appendSeed(headerBytes);
  return {
    content: Buffer.concat([headerBytes, encodeAppend([restatement], header.firstAppend, seed)]),
    seed,
  };
}

/**
 * Durably creates a segment whose first record is `start.restatement`. A crash leaves either a temporary file or a
 * valid segment with only that record.
 */
async function createSegment(disk: Disk, directory: string, start: SegmentStart): Promise<OpenSegment> {
  const { header } = start;
  const folder = join(directory, LOG_FOLDER);
  const { content, seed } = encodeSegment(start);
  const path = join(folder, segmentName(header.segment));
  await replaceFile(disk, path, content);
  const durable = await disk.openDurable(path);
  return {
    segment: header.segment,
    file: durable,
    seed,
    openingBytes: content.length,
    bytes: content.length,
    allocated: content.length,
  };
}

interface LogStart {
  readonly owner: WalOwner;
  readonly base: SnapshotMeta;
  /** Defaults to term 0 and no vote. The term must not be lower than the base's term. */
  readonly hardState?: HardState;
}

/**
 * Creates the log of a new data directory. The log starts after `base`, which is the initial
 * configuration at index 0 or a restored position. Idempotent.
 * @throws {CorruptionError} if a log already exists and has changed since it was created.
 */
export async function createLog(
  disk: Disk,
  directory: string,
  { owner, base, hardState }: LogStart,
): Promise<void> {
  const folder = join(directory, LOG_FOLDER);
  await disk.makeDirectory(folder);
  const used = ((await disk.list(folder)) ?? []).filter((name) => segmentNumber(name) !== undefined);
  if (used.length > 0 && !(used.length === 1 && (await isAsCreated(disk, directory, owner)))) {
    const found = "a log exists, although identity.json says that it was never created";
    throw new CorruptionError({ file: `${LOG_FOLDER}/`, found });
  }
  const shape = new LogShape(base);
  if (hardState !== undefined) shape.hardState = hardState;
  assert(shape.violation() === undefined, "log: the initial state of a new log is consistent");
  const { file } = await createSegment(disk, directory, {
    owner,
    header: { segment: 1, firstAppend: 1, previousBytes: 0 },
    restatement: shape.restatement(),
  });
  await file.close();
}

async function isAsCreated(disk: Disk, directory: string, owner: WalOwner): Promise<boolean> {
  const { segments, nextAppend, tornBytes } = await readLog(disk, directory, owner);
  return segments[0]?.segment === 1 && nextAppend === 2 && tornBytes === 0;
}
