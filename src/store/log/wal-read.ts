/**
 * Reads the log at startup and determines whether it is intact, is corrupt, or has a torn tail (a final write that a
 * crash left incomplete). Changes nothing on disk.
 */

import { join } from "node:path";
import { crc32c, defined, type Hash52, InvariantViolation } from "../../base/index.ts";
import { chainHash, type Entry, type Index, type SnapshotMeta } from "../../raft/index.ts";
import type { Disk } from "../disk.ts";
import { CorruptionError, NewerFormatError } from "../errors.ts";
import { MalformedJson } from "../json.ts";
import {
  appendSeed,
  decodeRecords,
  decodeSegmentHeader,
  findAppend,
  isTemporary,
  isZero,
  LOG_FOLDER,
  type LogRecord,
  MalformedRecord,
  readAppend,
  SEGMENT_HEADER_BYTES,
  segmentName,
  segmentNumber,
  UnknownRecordKind,
  type WalOwner,
} from "./wal-format.ts";
import { LogShape } from "./wal-shape.ts";
import {
  findExcess,
  type LoadedEntries,
  type LoadLimit,
  unloadThrough,
  withLaterConfiguration,
} from "./wal-unloaded.ts";

/** `LogReader.takeInSteps` yields after this many bytes, so that a running node is not held up. */
const STEP_BYTES = 65_536;

export interface SegmentOnDisk {
  readonly segment: number;
  /** The length of the segment up to the end of its last intact append. */
  readonly bytes: number;
}

/** One append, including its header. */
interface AppendOnDisk {
  /** The byte offset of the append in its segment file. */
  readonly at: number;
  /** The append's bytes. They are copied, so that they do not keep the rest of the segment in memory. */
  readonly bytes: Uint8Array;
}

/** If segments are unread, `unloaded` and `entries` are valid only after `resumeFrom`. */
export interface LogOnDisk extends LoadedEntries {
  readonly shape: LogShape;
  /** Oldest first. New appends go to the last segment. */
  readonly segments: readonly SegmentOnDisk[];
  /** The initial CRC value for checksumming writes to the last segment (see `appendSeed`). */
  readonly seed: number;
  /** The last intact write to the last segment. `Wal.open` writes it again, because it may exist only in the page cache. */
  readonly lastAppend: AppendOnDisk;
  /** The sequence number of the next append to the log. */
  readonly nextAppend: number;
  /** Bytes of the last segment's file after its last intact append, zeros included. */
  readonly tailBytes: number;
  /** The number of bytes left by an incomplete write: `tailBytes` if any of those bytes is non-zero, and otherwise 0. */
  readonly tornBytes: number;
  /**
   * The names of temporary segment files to delete: segments that were never completed, or were kept only for followers.
   */
  readonly leftovers: readonly string[];
}

interface ReadState {
  readonly shape: LogShape;
  unloaded?: SnapshotMeta | undefined;
  entries: Entry[];
  nextAppend: number;
}

interface RecordLocation {
  readonly file: string;
  readonly offset: number;
  readonly segment: number;
}

/**
 * Reads the log of a data directory.
 * @throws {CorruptionError} if acknowledged data is damaged or missing.
 * @throws {NewerFormatError} if a later version wrote the log.
 * @throws {IdentityError} if the log belongs to another cluster or incarnation.
 */
export async function readLog(
  disk: Disk,
  directory: string,
  owner: WalOwner,
  limit?: LoadLimit,
): Promise<LogOnDisk> {
  const folder = join(directory, LOG_FOLDER);
  const names = (await disk.list(folder)) ?? [];
  const numbers = names.flatMap((name) => segmentNumber(name) ?? []).sort((a, b) => a - b);
  const reader = new LogReader(owner, numbers, limit);
  for (const segment of reader.wanted) {
    const content = await readSegmentFile(disk, directory, segment);
    reader.take(segment, content);
    freeSegment(content);
  }
  const log = reader.end();
  const unread: SegmentOnDisk[] = [];
  for (const segment of numbers.slice(0, -reader.wanted.length))
    unread.push({ segment, bytes: (await disk.size(join(folder, segmentName(segment)))) ?? 0 });
  return { ...log, segments: [...unread, ...log.segments], leftovers: names.filter(isTemporary) };
}

/** @throws {CorruptionError} if the file is missing. */
export async function readSegmentFile(disk: Disk, directory: string, segment: number): Promise<Uint8Array> {
  const file = `${LOG_FOLDER}/${segmentName(segment)}`;
  const content = await disk.read(join(directory, file));
  if (content === undefined)
    throw new CorruptionError({ file, found: "the segment vanished while it was read" });
  return content;
}

/** Empties the buffer, which V8 would free only in a full collection, after several more were read. Decoded entries are copies. */
export function freeSegment({ buffer, length }: Uint8Array): void {
  if (buffer instanceof ArrayBuffer && buffer.byteLength === length) buffer.transfer(0);
}

/** Reads a log segment by segment, so that only one segment has to be in memory. Does no I/O. */
export class LogReader {
  /** The numbers of the segments to read, in order. */
  readonly wanted: readonly number[];
  readonly #owner: WalOwner;
  readonly #numbers: readonly number[];
  readonly #limit: LoadLimit | undefined;
  readonly #segments: SegmentOnDisk[] = [];
  #reading: ReadState | undefined;
  #last: Pick<LogOnDisk, "seed" | "lastAppend" | "tailBytes" | "tornBytes"> | undefined;

  /**
   * @param numbers - the numbers of all existing segments, in ascending order.
   * @throws {CorruptionError} if there is no segment, or the numbers have a gap.
   */
  constructor(owner: WalOwner, numbers: readonly number[], limit?: LoadLimit) {
    checkNumbers(numbers);
    this.#limit = limit;
    this.#owner = owner;
    this.#numbers = numbers;
    this.wanted = numbers.slice(-(limit?.segmentsMax ?? numbers.length));
  }

  /** Reads the next of the wanted segments. Throws like {@link readLog}. */
  take(segment: number, content: Uint8Array): void {
    Array.from(this.takeInSteps(segment, content));
  }

  /** Like {@link take}, but yields wherever the caller may pause. */
  *takeInSteps(segment: number, content: Uint8Array): Generator<undefined, void> {
    const file = `${LOG_FOLDER}/${segmentName(segment)}`;
    const bytes = Buffer.from(content.buffer, content.byteOffset, content.byteLength);
    const isLast = segment === this.#numbers.at(-1);
    const context = { file, segment, owner: this.#owner, isLast, before: this.#segments.at(-1) };
    const steps = readSegment(bytes, context, this.#reading);
    let step = steps.next();
    for (; step.done !== true; step = steps.next()) {
      // Entries that outlive a pause would stay until V8's next full collection.
      if (this.#limit?.bytesMax === 0) unloadExcess(step.value, this.#limit);
      yield;
    }
    const { reading, lastAt, end, seed } = step.value;
    this.#reading = reading;
    if (this.#limit !== undefined) unloadExcess(reading, this.#limit);
    this.#segments.push({ segment, bytes: end });
    if (!isLast) return;
    const tailBytes = bytes.length - end;
    const lastAppend = { at: lastAt, bytes: new Uint8Array(bytes.subarray(lastAt, end)) };
    this.#last = { seed, lastAppend, tailBytes, tornBytes: isZero(bytes, end) ? 0 : tailBytes };
  }

  /**
   * Returns the log, after all segments have been read.
   * @throws {CorruptionError} if committed entries are missing.
   */
  end(): Omit<LogOnDisk, "leftovers"> {
    const { shape, unloaded, entries, nextAppend } = defined(
      this.#reading,
      "log: there is at least one segment",
    );
    if (this.wanted.length === this.#numbers.length) checkNoneMissing(shape, this.#segments);
    checkEnd(shape, this.#segments);
    const last = defined(this.#last, "log: its last segment has been read");
    return { shape, unloaded, entries, segments: this.#segments, nextAppend, ...last };
  }
}

function unloadExcess(reading: ReadState, limit: LoadLimit): void {
  const { base, hardState } = reading.shape;
  const through = findExcess(reading.entries, hardState.commit, limit);
  Object.assign(reading, unloadThrough(base, reading, through));
}

function checkNumbers(numbers: readonly number[]): void {
  if (numbers.length === 0) {
    throw new CorruptionError({
      file: `${LOG_FOLDER}/`,
      found: "the log is missing, although identity.json says that this directory was initialized",
    });
  }
  for (const [position, segment] of numbers.entries()) {
    const expected = (numbers[0] ?? 0) + position;
    if (segment !== expected) {
      const found = `this segment of the log is missing, though segment ${segment} exists`;
      throw new CorruptionError({ file: `${LOG_FOLDER}/${segmentName(expected)}`, found });
    }
  }
}

function checkNoneMissing(shape: LogShape, segments: readonly SegmentOnDisk[]): void {
  const missing = shape.missing();
  if (missing !== undefined) {
    const first = defined(segments[0], "log: there is at least one segment").segment;
    throw new CorruptionError({
      file: `${LOG_FOLDER}/${segmentName(first - 1)}`,
      found: `the segments up to this one are missing, and with them the entries ${missing.from} to ${missing.to}`,
    });
  }
}

function checkEnd(shape: LogShape, segments: readonly SegmentOnDisk[]): void {
  const end = defined(segments.at(-1), "log: there is at least one segment");
  const violation = shape.violation();
  if (violation !== undefined) {
    throw new CorruptionError({
      file: `${LOG_FOLDER}/${segmentName(end.segment)}`,
      offset: end.bytes,
      found: violation,
    });
  }
}

interface SegmentRead {
  readonly reading: ReadState;
  /** The offset of the last intact append. */
  readonly lastAt: number;
  readonly end: number;
  readonly seed: number;
}

interface SegmentContext {
  readonly file: string;
  readonly segment: number;
  readonly owner: WalOwner;
  readonly isLast: boolean;
  readonly before: SegmentOnDisk | undefined;
}

function* readSegment(
  bytes: Buffer,
  context: SegmentContext,
  soFar: ReadState | undefined,
): Generator<ReadState, SegmentRead> {
  const { file, segment, before } = context;
  const header = decodeSegmentHeader(bytes, file, context.owner);
  const start = { file, offset: 0 };
  if (header.segment !== segment)
    throw damage(start, `this is segment ${header.segment} with the wrong file name`);
  if (soFar !== undefined && header.firstAppend !== soFar.nextAppend) {
    throw damage(
      start,
      `appends ${soFar.nextAppend} to ${header.firstAppend - 1} are missing before this segment`,
    );
  }
  if (before !== undefined && header.previousBytes !== before.bytes) {
    throw damage(
      start,
      `the segment before this one should have ${header.previousBytes} bytes and has ${before.bytes}`,
    );
  }
  const seed = appendSeed(bytes);
  let reading = soFar;
  let next = header.firstAppend;
  let at = SEGMENT_HEADER_BYTES;
  let lastAt = at;
  for (; at < bytes.length; next++) {
    const read = readAppend(bytes, at, seed);
    if (read.kind !== "append") {
      requireTornTail(
        bytes,
        { ...context, at, seed, next },
        read.kind === "damaged" ? read.found : "only zeros follow",
      );
      break;
    }
    if (read.number !== next) {
      throw damage({ file, offset: at }, `found append ${read.number} instead of append ${next}`);
    }
    const location = { file, offset: at, segment };
    const records = decode(read.payload, location);
    reading = replayAppend(records, location, reading, next === header.firstAppend);
    lastAt = at;
    at = read.end;
    if (Math.floor(at / STEP_BYTES) > Math.floor(lastAt / STEP_BYTES)) yield reading;
  }
  if (reading === undefined || next === header.firstAppend) {
    throw damage({ file, offset: at }, "the append that opens every segment is missing");
  }
  reading.nextAppend = next;
  return { reading, lastAt, end: at, seed };
}

/**
 * Called when the append at offset `at.at` is not intact. Returns normally if a crash interrupted the write (a torn
 * tail), and throws if the log is corrupt. Only the last append can be torn, and it was never acknowledged. An intact
 * append later in the log proves that the damaged one had been written completely.
 */
function requireTornTail(
  bytes: Buffer,
  at: SegmentContext & { readonly at: number; readonly seed: number; readonly next: number },
  found: string,
): void {
  const { file, next } = at;
  const location = { file, offset: at.at };
  if (!at.isLast) {
    const proof = "later segments exist, so it had been written completely";
    throw damage(location, `append ${next} is damaged or missing (${found}), and ${proof}`);
  }
  const later = findAppend(bytes, at.at + 1, at.seed);
  if (later === undefined) return;
  const proof = `the intact append ${later.number} follows at byte ${later.at}, so it had been written completely`;
  throw damage(location, `append ${next} is damaged (${found}), and ${proof}`);
}

function decode(payload: Buffer, location: RecordLocation): LogRecord[] {
  try {
    return decodeRecords(payload);
  } catch (cause) {
    if (cause instanceof UnknownRecordKind)
      throw new NewerFormatError(location.file, `at byte ${location.offset}, ${cause.message}`);
    const isMalformed = [MalformedRecord, MalformedJson, InvariantViolation].some(
      (kind) => cause instanceof kind,
    );
    if (!isMalformed || !(cause instanceof Error)) throw cause;
    throw damage(location, `an append has a valid checksum but invalid content (${cause.message})`, cause);
  }
}

function replayAppend(
  records: readonly LogRecord[],
  location: RecordLocation,
  soFar: ReadState | undefined,
  opens: boolean,
): ReadState {
  const [first, ...rest] = records;
  if (!opens) {
    const reading = defined(soFar, "log: a segment opens with a restatement");
    for (const record of records) replayLaterRecord(record, location, reading);
    return reading;
  }
  if (first?.kind !== "restate") {
    throw damage(location, "the segment does not begin with a summary of the previous log");
  }
  const reading: ReadState = soFar ?? { shape: new LogShape(first.base), entries: [], nextAppend: 0 };
  if (soFar === undefined) replayRecord(first, location, reading);
  const contradiction = reading.shape.contradiction(first);
  if (contradiction !== undefined) throw damage(location, contradiction);
  for (const record of rest) replayLaterRecord(record, location, reading);
  return reading;
}

/**
 * Replays a record that is not the first of its segment. A `restate` record, which summarizes the earlier segments, is
 * refused here because it would replace everything read so far.
 */
function replayLaterRecord(record: LogRecord, location: RecordLocation, reading: ReadState): void {
  if (record.kind === "restate") {
    throw damage(location, "the segment has a second summary of the previous log");
  }
  replayRecord(record, location, reading);
}

function replayRecord(record: LogRecord, location: RecordLocation, reading: ReadState): void {
  const violation = checkLinks(record, reading) ?? reading.shape.take(record, location.segment);
  if (violation !== undefined) throw damage(location, violation);
  switch (record.kind) {
    case "entry":
      reading.entries.push(record.entry);
      return;
    case "truncate":
      cutFrom(reading.entries, record.from);
      return;
    case "install":
      reading.entries = [];
      reading.unloaded = undefined;
      return;
    case "compact":
      reading.entries = reading.entries.filter((entry) => entry.index > record.base.index);
      reading.unloaded =
        reading.unloaded !== undefined && reading.unloaded.index > record.base.index
          ? withLaterConfiguration(reading.unloaded, record.base)
          : undefined;
      return;
    default:
      return;
  }
}

function cutFrom(entries: Entry[], from: Index): void {
  while ((entries.at(-1)?.index ?? 0) >= from) entries.pop();
}

/** Checks the chain hash that links each entry to the previous one. Returns a description of the mismatch, if any. */
function checkLinks(record: LogRecord, reading: ReadState): string | undefined {
  if (record.kind === "entry") {
    const { entry } = record;
    if (entry.kind === "command" && crc32c(entry.data) !== entry.crc) {
      return `the data of entry ${entry.index} does not match its own checksum`;
    }
    const previous = reading.entries.at(-1) ?? reading.unloaded ?? reading.shape.base;
    // If the previous entry was in a deleted segment, its hash is unknown. The next `compact` record supplies that
    // hash, and this entry is checked against it then.
    return previous.index === entry.index - 1 ? checkLink(previous, entry) : undefined;
  }
  if (record.kind === "compact") {
    const held = reading.entries.find((entry) => entry.index === record.base.index);
    if (held !== undefined && held.chain !== record.base.chain) {
      return `the log is compacted to entry ${held.index} with a chain hash that does not match that entry`;
    }
    const successor = reading.entries.find((entry) => entry.index === record.base.index + 1);
    return successor === undefined ? undefined : checkLink(record.base, successor);
  }
  return undefined;
}

function checkLink(previous: { readonly chain: Hash52 }, entry: Entry): string | undefined {
  if (chainHash(previous.chain, entry, entry) === entry.chain) return undefined;
  return `the chain of hashes breaks at entry ${entry.index}`;
}

function damage(
  { file, offset }: Pick<RecordLocation, "file" | "offset">,
  found: string,
  cause?: unknown,
): CorruptionError {
  return new CorruptionError({ file, offset, found, cause });
}
