/**
 * The binary format of the write-ahead log. The log is a sequence of segment files. A segment has a header followed by
 * appends, and an append is one checksummed disk write that holds records. DESIGN.md has diagrams.
 */

import { createHash } from "node:crypto";
import { assertNever, crc32c } from "../../base/index.ts";
import {
  type Configuration,
  type Entry,
  type HardState,
  type Index,
  index,
  isNodeId,
  type NodeId,
  nodeId,
  type SnapshotMeta,
  type Term,
  term,
} from "../../raft/index.ts";
import { CorruptionError, IdentityError, NewerFormatError } from "../errors.ts";
import { parseConfiguration, parseJsonText } from "../json.ts";

export const LOG_FOLDER = "log";
const WAL_FORMAT = 1;
const TWO_TO_32 = 4_294_967_296;
export const SEGMENT_HEADER_BYTES = 80;
/** The size in bytes of the header of an append: magic number (4), CRC32C (4), payload length (4) and append number (8). */
export const APPEND_HEADER_BYTES = 20;

const SEGMENT_MAGIC: Buffer = Buffer.from("RFTLYWAL", "latin1");
/**
 * The magic number that starts each append. It has no zero byte, so that unwritten parts of the file cannot look like an
 * append.
 */
const APPEND_MAGIC: Buffer = Buffer.from([0xb7, 0x52, 0x61, 0x66]);
/** An append's checksum covers everything from this byte offset on: the rest of the header, and the payload. */
const APPEND_CHECKED_FROM = 8;
const SEGMENT_NAME = /^(\d{20})\.wal$/;
const TEMPORARY_SUFFIX = ".tmp";

/** The node that owns a log. A node with another identity refuses to read the log. */
export interface WalOwner {
  readonly clusterId: string;
  /** 32 hex digits. */
  readonly incarnation: string;
}

export interface SegmentHeader {
  /** Segments are numbered from 1, and a number is never reused within a directory. */
  readonly segment: number;
  /** The sequence number of the first append in this segment. */
  readonly firstAppend: number;
  /** The length of the previous segment in bytes; 0 for the first segment. */
  readonly previousBytes: number;
}

export function segmentName(segment: number): string {
  return `${String(segment).padStart(20, "0")}.wal`;
}

/**
 * The file name of a segment that is kept only for followers that are behind. The name ends in `.tmp`, so the node
 * deletes the file unread at its next start.
 */
export function retainedName(segment: number): string {
  return segmentName(segment) + TEMPORARY_SUFFIX;
}

/** Parses the number from a segment's file name. Returns undefined for any other name. */
export function segmentNumber(name: string): number | undefined {
  const digits = SEGMENT_NAME.exec(name)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

/**
 * Whether a file is a temporary segment that can be removed: one that was never completed, or one kept only for
 * followers that are behind.
 */
export function isTemporary(name: string): boolean {
  return name.endsWith(TEMPORARY_SUFFIX) && SEGMENT_NAME.test(name.slice(0, -TEMPORARY_SUFFIX.length));
}

function clusterHash(clusterId: string): Buffer {
  return createHash("sha256").update(clusterId).digest().subarray(0, 16);
}

export function encodeSegmentHeader(owner: WalOwner, header: SegmentHeader): Buffer {
  const bytes = Buffer.alloc(SEGMENT_HEADER_BYTES);
  bytes.set(SEGMENT_MAGIC, 0);
  bytes.writeUInt32LE(WAL_FORMAT, 8);
  bytes.writeUInt32LE(SEGMENT_HEADER_BYTES, 12);
  bytes.writeBigUInt64LE(BigInt(header.segment), 16);
  bytes.writeBigUInt64LE(BigInt(header.firstAppend), 24);
  bytes.set(clusterHash(owner.clusterId), 32);
  bytes.set(Buffer.from(owner.incarnation, "hex"), 48);
  bytes.writeBigUInt64LE(BigInt(header.previousBytes), 64);
  bytes.writeUInt32LE(crc32c(bytes.subarray(0, SEGMENT_HEADER_BYTES - 4)), SEGMENT_HEADER_BYTES - 4);
  return bytes;
}

/**
 * Decodes and validates a segment header. `file` is used in error messages.
 * @throws {CorruptionError} if the header is damaged.
 * @throws {NewerFormatError} if a later version wrote it.
 * @throws {IdentityError} if it belongs to another cluster or incarnation.
 */
export function decodeSegmentHeader(bytes: Buffer, file: string, owner: WalOwner): SegmentHeader {
  const damaged = (found: string) => new CorruptionError({ file, offset: 0, found });
  if (bytes.length < SEGMENT_HEADER_BYTES) throw damaged("the segment header is truncated");
  if (!bytes.subarray(0, 8).equals(SEGMENT_MAGIC)) throw damaged("the file is not a log segment");
  // Every format version keeps the version and length fields at these offsets, and ends its header with a checksum. A
  // damaged header can therefore be distinguished from a newer one.
  const version = bytes.readUInt32LE(8);
  const length = bytes.readUInt32LE(12);
  if (length < SEGMENT_HEADER_BYTES || length > bytes.length) throw damaged("the segment header is damaged");
  if (crc32c(bytes.subarray(0, length - 4)) !== bytes.readUInt32LE(length - 4)) {
    throw damaged("the checksum of the segment header does not match");
  }
  if (version !== WAL_FORMAT) {
    throw new NewerFormatError(
      file,
      `the log has format ${version} and this version reads format ${WAL_FORMAT}`,
    );
  }
  if (!bytes.subarray(32, 48).equals(clusterHash(owner.clusterId))) {
    throw new IdentityError("otherCluster", `${file} does not belong to cluster "${owner.clusterId}".`);
  }
  const incarnation = bytes.toString("hex", 48, 64);
  if (incarnation !== owner.incarnation) {
    throw new IdentityError(
      "otherIncarnation",
      `${file} belongs to incarnation ${incarnation} of a node, and this directory to incarnation ${owner.incarnation}: ` +
        "the files of two data directories were mixed.",
    );
  }
  return {
    segment: Number(bytes.readBigUInt64LE(16)),
    firstAppend: Number(bytes.readBigUInt64LE(24)),
    previousBytes: Number(bytes.readBigUInt64LE(64)),
  };
}

/**
 * Returns the initial CRC value for the checksums of a segment's appends. This seed is computed from the segment's
 * header, so it differs for each segment and data directory. An append from another file, embedded in a client's key or
 * left in an old disk block, therefore fails the checksum.
 */
export function appendSeed(header: Uint8Array): number {
  // Exclude the header's own checksum (its last 4 bytes). The CRC of any data followed by its CRC is a constant, so
  // every segment would otherwise get the same seed.
  return crc32c(header.subarray(0, SEGMENT_HEADER_BYTES - 4));
}

/** Fills in the header of an append whose payload has already been written to the buffer. */
export function sealAppend(append: Buffer, number: number, seed: number): void {
  append.set(APPEND_MAGIC, 0);
  append.writeUInt32LE(append.length - APPEND_HEADER_BYTES, 8);
  append.writeUInt32LE(number >>> 0, 12);
  append.writeUInt32LE(Math.floor(number / TWO_TO_32), 16);
  append.writeUInt32LE(crc32c(append.subarray(APPEND_CHECKED_FROM), seed), 4);
}

type AppendRead =
  | { readonly kind: "append"; readonly number: number; readonly payload: Buffer; readonly end: number }
  /** The rest of the file is empty or all zeros, so nothing was written at this offset. */
  | { readonly kind: "unwritten" }
  | { readonly kind: "damaged"; readonly found: string };

/** Decodes and validates the append at byte offset `at`. */
export function readAppend(bytes: Buffer, at: number, seed: number): AppendRead {
  if (isZero(bytes, at)) return { kind: "unwritten" };
  if (at + APPEND_HEADER_BYTES > bytes.length)
    return { kind: "damaged", found: "an append header is truncated" };
  if (APPEND_MAGIC.compare(bytes, at, at + 4) !== 0) {
    return { kind: "damaged", found: "an append header is missing" };
  }
  const end = at + APPEND_HEADER_BYTES + bytes.readUInt32LE(at + 8);
  if (end > bytes.length) return { kind: "damaged", found: "an append extends past the end of the file" };
  if (crc32c(bytes.subarray(at + APPEND_CHECKED_FROM, end), seed) !== bytes.readUInt32LE(at + 4)) {
    return { kind: "damaged", found: "the checksum of an append does not match" };
  }
  const number = bytes.readUInt32LE(at + 12) + bytes.readUInt32LE(at + 16) * TWO_TO_32;
  return { kind: "append", number, payload: bytes.subarray(at + APPEND_HEADER_BYTES, end), end };
}

/** Searches byte by byte for the first intact append at or after `from`. */
export function findAppend(
  bytes: Buffer,
  from: number,
  seed: number,
): { readonly at: number; readonly number: number } | undefined {
  for (let at = bytes.indexOf(APPEND_MAGIC, from); at !== -1; at = bytes.indexOf(APPEND_MAGIC, at + 1)) {
    const read = readAppend(bytes, at, seed);
    if (read.kind === "append") return { at, number: read.number };
  }
  return undefined;
}

const ZEROS: Buffer = Buffer.alloc(65_536);

/** Whether all bytes from offset `from` on are zero. */
export function isZero(bytes: Buffer, from: number): boolean {
  for (let at = from; at < bytes.length; at += ZEROS.length) {
    const end = Math.min(at + ZEROS.length, bytes.length);
    if (ZEROS.compare(bytes, at, end, 0, end - at) !== 0) return false;
  }
  return true;
}

export type LogRecord =
  | { readonly kind: "hardState"; readonly hardState: HardState }
  /** Drops the entries from index `from` on. */
  | { readonly kind: "truncate"; readonly from: Index }
  | { readonly kind: "entry"; readonly entry: Entry }
  /** Records the installation of a leader's snapshot. All entries are discarded, and the log continues after `base`. */
  | { readonly kind: "install"; readonly base: SnapshotMeta }
  /** Drops the entries up to and including `base`, and keeps the later ones. */
  | { readonly kind: "compact"; readonly base: SnapshotMeta }
  /** The first record of every segment. It summarizes the earlier segments, which can then be deleted. */
  | {
      readonly kind: "restate";
      readonly last: LastEntry;
      readonly base: SnapshotMeta;
      readonly hardState: HardState;
    }
  /**
   * Marks a clean shutdown. The log reader assumes that damage to the log's final write was caused by a crash, and
   * discards that write. With this record as the final write, damage to the last real data is reported as corruption
   * instead.
   */
  | { readonly kind: "close" };

/** The last entry of the log. Its term is undefined only if the entry's segment file was deleted. */
export interface LastEntry {
  readonly index: Index;
  readonly term: Term | undefined;
}

/** Bytes before a record's payload: kind (1) and payload length (4). */
export const RECORD_HEADER_BYTES = 5;

const KIND = {
  hardState: 1,
  truncate: 2,
  noop: 3,
  command: 4,
  configuration: 5,
  install: 6,
  compact: 7,
  restate: 8,
  close: 9,
} as const;
/** The size of the fields that every entry has: index, term and chain hash, 8 bytes each. */
const ENTRY_FIXED_BYTES = 24;
const COMMAND_FIXED_BYTES = 28;
/** The size of the fixed fields of a `SnapshotMeta`: index, term, chain hash and configuration index, 8 bytes each. */
const META_FIXED_BYTES = 32;
const HARD_STATE_FIXED_BYTES = 17;
/** Stored in place of an unknown term. No real term reaches this value. */
const TERM_UNKNOWN: number = Number.MAX_SAFE_INTEGER;

/** A record has a valid checksum but an unknown kind, so a later version must have written it. */
export class UnknownRecordKind extends Error {
  override readonly name: string = "UnknownRecordKind";

  constructor(recordKind: number) {
    super(`record kind ${recordKind} is not known`);
  }
}

/** A record has a valid checksum but invalid content. Callers embed this error's message in a longer one. */
export class MalformedRecord extends Error {
  override readonly name: string = "MalformedRecord";
}

const configurationTexts = new WeakMap<Configuration, Buffer>();

/**
 * Returns the configuration as JSON. The result is cached, because it is needed twice: to size the
 * record and to encode it.
 */
function configurationText(configuration: Configuration): Buffer {
  return configurationTexts.getOrInsertComputed(configuration, () =>
    Buffer.from(JSON.stringify(configuration)),
  );
}

/** The size of a record with its header, in bytes. */
export function recordBytes(record: LogRecord): number {
  return RECORD_HEADER_BYTES + payloadBytes(record);
}

function payloadBytes(record: LogRecord): number {
  switch (record.kind) {
    case "hardState":
      return hardStateBytes(record.hardState);
    case "truncate":
      return 8;
    case "entry":
      return entryPayloadBytes(record.entry);
    case "install":
    case "compact":
      return metaBytes(record.base);
    case "restate":
      return 16 + hardStateBytes(record.hardState) + metaBytes(record.base);
    case "close":
      return 0;
    default:
      return assertNever(record);
  }
}

function entryPayloadBytes(entry: Entry): number {
  switch (entry.kind) {
    case "noop":
      return ENTRY_FIXED_BYTES;
    case "command":
      return COMMAND_FIXED_BYTES + entry.data.length;
    case "configuration":
      return ENTRY_FIXED_BYTES + configurationText(entry.configuration).length;
    default:
      return assertNever(entry);
  }
}

function hardStateBytes(hardState: HardState): number {
  // A node id is ASCII, so its string length equals its length in bytes.
  return HARD_STATE_FIXED_BYTES + (hardState.vote?.length ?? 0);
}

function metaBytes(meta: SnapshotMeta): number {
  return META_FIXED_BYTES + configurationText(meta.configuration).length;
}

/** Encodes a record at offset `at`, and returns the offset after it. The buffer must be large enough. */
export function encodeRecord(record: LogRecord, into: Buffer, at: number): number {
  into.writeUInt32LE(payloadBytes(record), at + 1);
  const payload = at + RECORD_HEADER_BYTES;
  switch (record.kind) {
    case "hardState":
      into[at] = KIND.hardState;
      return putHardState(into, payload, record.hardState);
    case "truncate":
      into[at] = KIND.truncate;
      return putUint64(into, payload, record.from);
    case "entry":
      into[at] = KIND[record.entry.kind];
      return putEntry(into, payload, record.entry);
    case "install":
    case "compact":
      into[at] = KIND[record.kind];
      return putMeta(into, payload, record.base);
    case "restate": {
      into[at] = KIND.restate;
      const afterIndex = putUint64(into, payload, record.last.index);
      const afterLast = putUint64(into, afterIndex, record.last.term ?? TERM_UNKNOWN);
      return putMeta(into, putHardState(into, afterLast, record.hardState), record.base);
    }
    case "close":
      into[at] = KIND.close;
      return payload;
    default:
      return assertNever(record);
  }
}

function putUint64(into: Buffer, at: number, value: number): number {
  into.writeUInt32LE(value >>> 0, at);
  into.writeUInt32LE(Math.floor(value / TWO_TO_32), at + 4);
  return at + 8;
}

function putHardState(into: Buffer, at: number, hardState: HardState): number {
  const vote = hardState.vote ?? "";
  putUint64(into, at, hardState.term);
  putUint64(into, at + 8, hardState.commit);
  into[at + 16] = vote.length;
  return at + HARD_STATE_FIXED_BYTES + into.write(vote, at + HARD_STATE_FIXED_BYTES, "latin1");
}

function putEntry(into: Buffer, at: number, entry: Entry): number {
  putUint64(into, at, entry.index);
  putUint64(into, at + 8, entry.term);
  putUint64(into, at + 16, entry.chain);
  switch (entry.kind) {
    case "noop":
      return at + ENTRY_FIXED_BYTES;
    case "command":
      into.writeUInt32LE(entry.crc, at + ENTRY_FIXED_BYTES);
      into.set(entry.data, at + COMMAND_FIXED_BYTES);
      return at + COMMAND_FIXED_BYTES + entry.data.length;
    case "configuration": {
      const text = configurationText(entry.configuration);
      into.set(text, at + ENTRY_FIXED_BYTES);
      return at + ENTRY_FIXED_BYTES + text.length;
    }
    default:
      return assertNever(entry);
  }
}

function putMeta(into: Buffer, at: number, meta: SnapshotMeta): number {
  putUint64(into, at, meta.index);
  putUint64(into, at + 8, meta.term);
  putUint64(into, at + 16, meta.chain);
  putUint64(into, at + 24, meta.configurationIndex);
  const text = configurationText(meta.configuration);
  into.set(text, at + META_FIXED_BYTES);
  return at + META_FIXED_BYTES + text.length;
}

/**
 * Decodes the records of one append, in order.
 * @throws {UnknownRecordKind} if a later version wrote a record.
 * @throws {MalformedRecord} if the bytes are intact but invalid.
 */
export function decodeRecords(payload: Buffer): LogRecord[] {
  const records: LogRecord[] = [];
  for (let at = 0; at < payload.length;) {
    if (at + RECORD_HEADER_BYTES > payload.length) throw new MalformedRecord("a record header is truncated");
    const start = at + RECORD_HEADER_BYTES;
    const end = start + payload.readUInt32LE(at + 1);
    if (end > payload.length) throw new MalformedRecord("a record is longer than its append");
    records.push(decodeRecord(payload[at] ?? 0, payload.subarray(start, end)));
    at = end;
  }
  return records;
}

function decodeRecord(kind: number, bytes: Buffer): LogRecord {
  switch (kind) {
    case KIND.hardState:
      return { kind: "hardState", hardState: decodeHardState(bytes).hardState };
    case KIND.truncate:
      requireLength(bytes, 8);
      return { kind: "truncate", from: index(readUint64(bytes, 0)) };
    case KIND.noop:
    case KIND.command:
    case KIND.configuration:
      return { kind: "entry", entry: decodeEntry(kind, bytes) };
    case KIND.install:
      return { kind: "install", base: decodeMeta(bytes) };
    case KIND.compact:
      return { kind: "compact", base: decodeMeta(bytes) };
    case KIND.restate: {
      requireLength(bytes, 16);
      const lastTerm = readUint64(bytes, 8);
      const last: LastEntry = {
        index: index(readUint64(bytes, 0)),
        term: lastTerm === TERM_UNKNOWN ? undefined : term(lastTerm),
      };
      const { hardState, end } = decodeHardState(bytes.subarray(16));
      return { kind: "restate", last, hardState, base: decodeMeta(bytes.subarray(16 + end)) };
    }
    case KIND.close:
      return { kind: "close" };
    default:
      throw new UnknownRecordKind(kind);
  }
}

function requireLength(bytes: Buffer, count: number): void {
  if (bytes.length < count) throw new MalformedRecord("a record is too short for its type");
}

function readUint64(bytes: Buffer, at: number): number {
  const value = bytes.readUInt32LE(at) + bytes.readUInt32LE(at + 4) * TWO_TO_32;
  if (!Number.isSafeInteger(value)) throw new MalformedRecord("a number is above 2^53");
  return value;
}

function decodeHardState(bytes: Buffer): { hardState: HardState; end: number } {
  requireLength(bytes, HARD_STATE_FIXED_BYTES);
  const end = HARD_STATE_FIXED_BYTES + (bytes[16] ?? 0);
  requireLength(bytes, end);
  const vote = bytes.toString("latin1", HARD_STATE_FIXED_BYTES, end);
  const hardState: HardState = {
    term: term(readUint64(bytes, 0)),
    commit: index(readUint64(bytes, 8)),
    vote: vote === "" ? undefined : decodeNodeId(vote),
  };
  return { hardState, end };
}

function decodeEntry(kind: number, bytes: Buffer): Entry {
  requireLength(bytes, kind === KIND.command ? COMMAND_FIXED_BYTES : ENTRY_FIXED_BYTES);
  const at = {
    index: index(readUint64(bytes, 0)),
    term: term(readUint64(bytes, 8)),
    chain: readUint64(bytes, 16),
  };
  if (kind === KIND.noop) return { kind: "noop", ...at };
  if (kind === KIND.configuration) {
    return {
      kind: "configuration",
      ...at,
      configuration: decodeConfiguration(bytes.subarray(ENTRY_FIXED_BYTES)),
    };
  }
  // Copy the entry's data, because a subarray would keep the whole segment file's buffer in memory.
  const data = new Uint8Array(bytes.subarray(COMMAND_FIXED_BYTES));
  return { kind: "command", ...at, data, crc: bytes.readUInt32LE(ENTRY_FIXED_BYTES) };
}

function decodeMeta(bytes: Buffer): SnapshotMeta {
  requireLength(bytes, META_FIXED_BYTES);
  return {
    index: index(readUint64(bytes, 0)),
    term: term(readUint64(bytes, 8)),
    chain: readUint64(bytes, 16),
    configurationIndex: index(readUint64(bytes, 24)),
    configuration: decodeConfiguration(bytes.subarray(META_FIXED_BYTES)),
  };
}

function decodeConfiguration(text: Buffer): Configuration {
  return parseConfiguration(parseJsonText(text.toString("utf8")));
}

function decodeNodeId(value: string): NodeId {
  if (!isNodeId(value)) throw new MalformedRecord("a node id is invalid");
  return nodeId(value);
}
