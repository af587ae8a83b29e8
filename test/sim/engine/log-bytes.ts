/**
 * The log of one simulated disk, byte by byte in the format of `src/store`. The product's own code encodes and reads
 * it. A crash may damage everything that was not synced.
 */

import { InvariantViolation, type Prng } from "../../../src/base/index.ts";
import {
  type Entry,
  type Index,
  type LogRetention,
  type LogWrite,
  minIndex,
  type SnapshotMeta,
} from "../../../src/raft/index.ts";
import { CorruptionError } from "../../../src/store/errors.ts";
import { encodeAppend, encodeSegment, toRecords } from "../../../src/store/log/wal.ts";
import type { WalOwner } from "../../../src/store/log/wal-format.ts";
import { type LogOnDisk, LogReader } from "../../../src/store/log/wal-read.ts";
import { RetainedSegments, readEntries } from "../../../src/store/log/wal-retained.ts";
import { LogShape } from "../../../src/store/log/wal-shape.ts";
import type { LoadLimit } from "../../../src/store/log/wal-unloaded.ts";

/** The size of a sector, which a disk writes as a whole, bytes. */
const SECTOR_BYTES = 512;
/** The size of a segment header, bytes. Damage to it is always detected. */
const SEGMENT_HEADER_BYTES = 80;

export interface LogBytesOptions {
  readonly owner: WalOwner;
  readonly base: SnapshotMeta;
  /** A new segment begins when the current one would exceed this size, bytes. */
  readonly segmentBytes: number;
}

interface SegmentFile {
  readonly segment: number;
  bytes: Buffer;
  length: number;
}

/** The result of reading the log. */
export type LogFound = ReturnType<LogReader["end"]>;

/** What a crash left of the unsynced bytes. */
export type Remains = "nothing was unsynced" | "all" | "none" | "torn";

export class LogBytes {
  readonly #options: LogBytesOptions;
  #files: SegmentFile[] = [];
  /** The segment deleted last. Its folder may not have been synced since. */
  #deleted: SegmentFile | undefined;
  #shape: LogShape;
  #retained: RetainedSegments;
  /** The files of the retained segments, oldest first. A start removes them. */
  #retainedFiles: SegmentFile[] = [];
  #nextAppend = 1;
  #seed = 0;
  /** The size of the last segment's header and opening append; 0 if the segment existed when the log was opened. */
  #openingBytes = 0;
  /** The position of the first unsynced byte of the last file; undefined if everything is synced. */
  #unsyncedFrom: number | undefined;
  /** Whether the last segment was created for the append in progress. */
  #isFresh = false;
  /** Everything before this position of the last file is known to be complete. */
  #provenTo = 0;

  constructor(options: LogBytesOptions) {
    this.#options = options;
    this.#shape = new LogShape(options.base);
    this.#retained = new RetainedSegments(this.#shape);
    this.#beginSegment(1, 0);
    this.#isFresh = false;
  }

  get #last(): SegmentFile {
    const last = this.#files.at(-1);
    if (last === undefined) throw new InvariantViolation("log: there is at least one segment");
    return last;
  }

  /** Begins to write one append with all `writes`. It is not durable before {@link end}. */
  begin(writes: readonly LogWrite[]): void {
    const records = writes.flatMap(toRecords);
    let append = encodeAppend(records, this.#nextAppend, this.#seed);
    const used = this.#last.length;
    if (used > this.#openingBytes && used + append.length > this.#options.segmentBytes) {
      this.#beginSegment(this.#last.segment + 1, used);
      append = encodeAppend(records, this.#nextAppend, this.#seed);
    }
    for (const write of writes) this.#take(write);
    this.#append(append);
  }

  #take(write: LogWrite): void {
    const { segment } = this.#last;
    for (const record of toRecords(write)) this.#judge(this.#shape.take(record, segment));
    this.#judge(this.#shape.violation());
  }

  #judge(complaint: string | undefined): void {
    if (complaint !== undefined) throw new InvariantViolation(`log: ${complaint}`);
  }

  #beginSegment(segment: number, previousBytes: number): void {
    const { owner } = this.#options;
    const header = { segment, firstAppend: this.#nextAppend, previousBytes };
    const { content, seed } = encodeSegment({ owner, header, restatement: this.#shape.restatement() });
    this.#files.push({ segment, bytes: content, length: content.length });
    this.#seed = seed;
    this.#openingBytes = content.length;
    this.#nextAppend++;
    this.#provenTo = content.length;
    this.#isFresh = true;
  }

  #append(append: Buffer): void {
    const file = this.#last;
    const end = file.length + append.length;
    if (end > file.bytes.length) {
      const room = Buffer.alloc(2 * end);
      file.bytes.copy(room, 0, 0, file.length);
      file.bytes = room;
    }
    append.copy(file.bytes, file.length);
    this.#unsyncedFrom ??= file.length;
    file.length = end;
    this.#nextAppend++;
  }

  /** The append in progress is durable. */
  end(): void {
    if (this.#unsyncedFrom !== undefined) this.#provenTo = Math.max(this.#provenTo, this.#unsyncedFrom);
    this.#unsyncedFrom = undefined;
    this.#isFresh = false;
    this.#deleteUnneeded();
  }

  /** Closes the log in an orderly way. The record that this adds makes damage to the previous append detectable. */
  close(): void {
    this.#append(encodeAppend([{ kind: "close" }], this.#nextAppend, this.#seed));
    this.end();
  }

  #deleteUnneeded(): void {
    const { segment } = this.#last;
    const needed = Math.min(this.#shape.firstSegment() ?? segment, segment);
    this.#deleted = undefined;
    for (let file = this.#files[0]; file !== undefined && file.segment < needed; file = this.#files[0]) {
      this.#deleted = this.#files.shift();
      this.#retained.add({ segment: file.segment, bytes: file.length });
      this.#retainedFiles.push(file);
    }
    this.#deleteSurplus();
  }

  #deleteSurplus(): void {
    for (let segment = this.#retained.surplus; segment !== undefined; segment = this.#retained.surplus) {
      this.#retainedFiles.shift();
      this.#retained.deleted(segment);
    }
  }

  retain(retention: LogRetention | undefined): void {
    this.#retained.retention = retention;
    this.#deleteSurplus();
  }

  /** Reads entries back from the durable bytes, as `Wal.read` does. */
  load(from: Index, through: Index): readonly Entry[] {
    if (from <= (this.#shape.missing()?.to ?? 0)) this.#checkUnread();
    const found = this.#shape.locate(from);
    const file = [...this.#retainedFiles, ...this.#files].find(({ segment }) => segment === found?.segment);
    if (found === undefined || file === undefined) return [];
    const end = file === this.#last ? (this.#unsyncedFrom ?? file.length) : file.length;
    const reading = readEntries(file.bytes.subarray(0, end), {
      from,
      through: minIndex(through, found.through),
    });
    for (;;) {
      const step = reading.next();
      if (step.done === true) return step.value;
    }
  }

  /** Does the work of the slow pass. The entries of a damaged log stay missing. */
  #checkUnread(): void {
    try {
      this.#shape.complete(this.read().shape);
    } catch (error) {
      if (!(error instanceof CorruptionError)) throw error;
    }
  }

  /**
   * Simulates a crash. Without a power failure, everything written remains in the system's cache and is still not
   * durable. With one, a random part of the sectors survives.
   */
  crash(prng: Prng, power: boolean): Remains {
    if (this.#deleted !== undefined && power && prng.chance(0.3)) this.#files.unshift(this.#deleted);
    this.#deleted = undefined;
    const from = this.#unsyncedFrom;
    if (from === undefined) return "nothing was unsynced";
    if (this.#isFresh && prng.chance(0.3)) {
      // The new segment did not even get its name.
      this.#files.pop();
      this.#unsyncedFrom = undefined;
      this.#isFresh = false;
      this.#provenTo = SEGMENT_HEADER_BYTES;
      return "none";
    }
    const file = this.#last;
    const written = Buffer.from(file.bytes.subarray(from, file.length));
    if (power) {
      this.#losePower(prng, file, from);
      this.#unsyncedFrom = undefined;
      this.#isFresh = false;
    } else if (prng.chance(0.5)) file.length = prng.between(from, file.length);
    const remaining = file.bytes.subarray(from, file.length);
    if (remaining.length === 0) return "none";
    return remaining.equals(written) ? "all" : "torn";
  }

  /** Sectors become durable in any order or not at all, and so does the length of the file. */
  #losePower(prng: Prng, file: SegmentFile, from: number): void {
    const first = Math.floor(from / SECTOR_BYTES);
    const last = Math.floor((file.length - 1) / SECTOR_BYTES);
    const dice = prng.real();
    // Keep all sectors, none, the first few, or a random selection.
    const few = prng.between(first, last + 1);
    const isKept = (sector: number): boolean => {
      if (dice < 0.25) return true;
      if (dice < 0.45) return false;
      return dice < 0.75 ? sector < few : prng.chance(0.5);
    };
    let end = from;
    for (let sector = first; sector <= last; sector++) {
      const start = Math.max(from, sector * SECTOR_BYTES);
      const stop = Math.min(file.length, (sector + 1) * SECTOR_BYTES);
      let kept = isKept(sector) ? stop : start;
      // The sector in which the power failed may be torn.
      if (prng.chance(0.1)) kept = prng.between(start, stop);
      file.bytes.fill(0, kept, stop);
      if (kept > start) end = kept;
    }
    if (prng.chance(0.7)) file.length = end;
  }

  /**
   * Reads and checks the log, as at a start. Changes nothing.
   * @throws {CorruptionError}
   */
  read(limit?: LoadLimit): LogFound {
    const { owner } = this.#options;
    const numbers = this.#files.map(({ segment }) => segment);
    const reader = new LogReader(owner, numbers, limit);
    for (const { segment, bytes, length } of this.#files.slice(-reader.wanted.length))
      reader.take(segment, bytes.subarray(0, length));
    return reader.end();
  }

  /** Continues with the log that was read: cuts the torn tail, and makes the rest durable. */
  open({
    shape,
    segments,
    seed,
    nextAppend,
  }: Pick<LogOnDisk, "shape" | "segments" | "seed" | "nextAppend">): void {
    this.#shape = shape;
    this.#retained = new RetainedSegments(shape);
    this.#retainedFiles = [];
    this.#seed = seed;
    this.#nextAppend = nextAppend;
    this.#openingBytes = 0;
    const file = this.#last;
    file.length = segments.at(-1)?.bytes ?? 0;
    this.#provenTo = Math.min(this.#provenTo, file.length);
    this.#unsyncedFrom = undefined;
    this.#isFresh = false;
    this.#deleteUnneeded();
  }

  /** Flips one bit anywhere except in the last append, where damage looks like a torn tail. Returns the position. */
  rot(prng: Prng): string {
    const file = prng.pick(this.#files);
    const end = file === this.#last ? this.#provenTo : file.length;
    const at = prng.between(0, end - 1);
    file.bytes[at] = (file.bytes[at] ?? 0) ^ (1 << prng.between(0, 7));
    return `byte ${at} of segment ${file.segment}`;
  }
}
