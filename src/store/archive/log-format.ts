/**
 * The files in which a backup schedule archives the log. Format 1, with little-endian integers:
 *
 *     header   magic RFTLYLOG (8), format (4), header length (4), `LogStart` as JSON, CRC32C of all before (4)
 *     frame    CRC32C of the rest (4), body length (4), index, chain hash, digest, time (8 each), deflated entries
 *     entry    kind (1), term (8), length (4), the command's payload or the configuration as JSON
 *
 * A frame holds one response of `GET /v1/backup/log`. Entries omit their index, checksum and chain hash, which do not
 * compress. The reader derives them, and must arrive at the frame's own index and chain hash.
 */

import { deflateRawSync, inflateRawSync } from "node:zlib";
import { crc32c } from "../../base/index.ts";
import { chainHash, type Entry, type EntryBody, index, term } from "../../raft/index.ts";
import { BackupError } from "../errors.ts";
import { configurationText, parseConfiguration, parseJsonText } from "../json.ts";
import type { Origin } from "./origin.ts";

const MAGIC: Buffer = Buffer.from("RFTLYLOG", "latin1");
const FORMAT = 1;
const CRC_BYTES = 4;
/** The size of the magic, format and header length fields. */
const PREFIX_BYTES = 16;
const FRAME_HEADER_BYTES = 40;
const ENTRY_HEADER_BYTES = 13;
const TWO_TO_32 = 4_294_967_296;
const KIND = { noop: 1, command: 2, configuration: 3 } as const;
const NO_BYTES: Uint8Array = new Uint8Array();

export interface LogPosition {
  readonly index: number;
  readonly chain: number;
}

/** The position after which a file begins, and the cluster that it belongs to. */
export interface LogStart extends LogPosition, Origin {
  /** The index of the last entry that an operator has skipped; 0 if none. A skip changes the state, but not the chain. */
  readonly skipped: number;
}

export interface LogEnd extends LogPosition {
  /** The log up to this position has every write that was acknowledged before this cluster time; 0 if unknown. */
  readonly time: number;
}

/** The position after a frame. */
export interface LogMark extends LogEnd {
  /** The digest of the node's state at this index; 0 if the node had applied further entries. */
  readonly digest: number;
}

export interface Frame extends LogMark {
  /** The position before the frame's first entry. */
  readonly after: LogPosition;
  /** Empty if the frame only records that nothing was written until `time`. */
  readonly body: Buffer;
}

function entryContent(entry: Entry): Uint8Array {
  if (entry.kind === "command") return entry.data;
  return entry.kind === "noop" ? NO_BYTES : Buffer.from(configurationText(entry.configuration));
}

export function encodeEntries(entries: readonly Entry[]): Buffer {
  const length = entries.reduce((sum, entry) => sum + ENTRY_HEADER_BYTES + entryContent(entry).length, 0);
  // A buffer from the shared pool would be copied to the front-end thread with the whole pool.
  const bytes = Buffer.allocUnsafeSlow(length);
  let at = 0;
  for (const entry of entries) {
    const content = entryContent(entry);
    bytes[at] = KIND[entry.kind];
    bytes.writeUInt32LE(entry.term >>> 0, at + 1);
    bytes.writeUInt32LE(Math.floor(entry.term / TWO_TO_32), at + 5);
    bytes.writeUInt32LE(content.length, at + 9);
    bytes.set(content, at + ENTRY_HEADER_BYTES);
    at += ENTRY_HEADER_BYTES + content.length;
  }
  return bytes;
}

function decodeBody(kind: number | undefined, content: Buffer): EntryBody {
  switch (kind) {
    case KIND.noop:
      return { kind: "noop" };
    case KIND.command:
      // A subarray would be copied to the apply thread with the whole frame.
      return { kind: "command", data: new Uint8Array(content), crc: crc32c(content) };
    case KIND.configuration:
      return { kind: "configuration", configuration: parseConfiguration(parseJsonText(content.toString())) };
    default:
      throw new BackupError("newerFormat", "a newer version of Raftally wrote the log; use that version.");
  }
}

/** @throws {BackupError} if an entry has a newer format, or if the entries do not lead to the frame's position. */
export function decodeEntries(frame: Frame): Entry[] {
  const entries: Entry[] = [];
  const message = `the archived log entries ${frame.after.index + 1} to ${frame.index} are damaged.`;
  let last = frame.after;
  try {
    const bytes = frame.body.length === 0 ? frame.body : inflateRawSync(frame.body);
    for (let at = 0; at < bytes.length;) {
      const end = at + ENTRY_HEADER_BYTES + bytes.readUInt32LE(at + 9);
      if (end > bytes.length) throw new BackupError("damaged", message);
      const body = decodeBody(bytes[at], bytes.subarray(at + ENTRY_HEADER_BYTES, end));
      const id = {
        index: index(last.index + 1),
        term: term(bytes.readUInt32LE(at + 1) + bytes.readUInt32LE(at + 5) * TWO_TO_32),
      };
      const entry = { index: id.index, term: id.term, chain: chainHash(last.chain, id, body), ...body };
      entries.push(entry);
      last = entry;
      at = end;
    }
  } catch (cause) {
    throw cause instanceof BackupError ? cause : new BackupError("damaged", message, cause);
  }
  if (last.index !== frame.index || last.chain !== frame.chain) throw new BackupError("damaged", message);
  return entries;
}

export function encodeStart({ clusterId, incarnations, skipped, index: at, chain }: LogStart): Buffer {
  const json = Buffer.from(JSON.stringify({ clusterId, incarnations, skipped, index: at, chain }));
  const header = Buffer.alloc(PREFIX_BYTES + json.length + CRC_BYTES);
  header.set(MAGIC, 0);
  header.writeUInt32LE(FORMAT, 8);
  header.writeUInt32LE(header.length, 12);
  header.set(json, PREFIX_BYTES);
  header.writeUInt32LE(crc32c(header.subarray(0, -CRC_BYTES)), header.length - CRC_BYTES);
  return header;
}

/** @param entries - the result of {@link encodeEntries}. It is not decoded, so a schedule can follow a newer cluster. */
export function encodeFrame(mark: LogMark, entries: Uint8Array): Buffer {
  const body = entries.length === 0 ? entries : deflateRawSync(entries);
  const frame = Buffer.concat([Buffer.alloc(FRAME_HEADER_BYTES), body]);
  frame.writeUInt32LE(body.length, 4);
  frame.writeBigUInt64LE(BigInt(mark.index), 8);
  frame.writeBigUInt64LE(BigInt(mark.chain), 16);
  frame.writeBigUInt64LE(BigInt(mark.digest), 24);
  frame.writeBigUInt64LE(BigInt(mark.time), 32);
  frame.writeUInt32LE(crc32c(frame.subarray(CRC_BYTES)), 0);
  return frame;
}

export interface LogContent {
  readonly start: LogStart;
  readonly frames: readonly Frame[];
  /** The position after the last frame, with the last time that any frame has. */
  readonly end: LogEnd;
  /** The length of the header and the frames. */
  readonly intactBytes: number;
}

/**
 * Decodes a file up to its first frame that is cut or damaged. Returns undefined if the header is.
 * @param path - used in error messages.
 * @throws {BackupError} if the file has a newer format.
 */
export function decodeLog(bytes: Buffer, path: string): LogContent | undefined {
  if (bytes.length < PREFIX_BYTES || !bytes.subarray(0, MAGIC.length).equals(MAGIC)) return undefined;
  let at = bytes.readUInt32LE(12);
  if (at < PREFIX_BYTES + CRC_BYTES || at > bytes.length) return undefined;
  if (crc32c(bytes.subarray(0, at - CRC_BYTES)) !== bytes.readUInt32LE(at - CRC_BYTES)) return undefined;
  if (bytes.readUInt32LE(8) !== FORMAT)
    throw new BackupError("newerFormat", `a newer version of Raftally wrote ${path}; use that version.`);
  const start = JSON.parse(bytes.toString("utf8", PREFIX_BYTES, at - CRC_BYTES)) as LogStart;
  const frames: Frame[] = [];
  let end: LogEnd = { index: start.index, chain: start.chain, time: 0 };
  while (at + FRAME_HEADER_BYTES <= bytes.length) {
    const length = FRAME_HEADER_BYTES + bytes.readUInt32LE(at + 4);
    const frame = bytes.subarray(at, at + length);
    if (frame.length < length || crc32c(frame.subarray(CRC_BYTES)) !== frame.readUInt32LE(0)) break;
    const field = (offset: number): number => Number(frame.readBigUInt64LE(offset));
    const mark = { index: field(8), chain: field(16), digest: field(24), time: field(32) };
    frames.push({ ...mark, after: end, body: frame.subarray(FRAME_HEADER_BYTES) });
    end = advanceEnd(end, mark);
    at += length;
  }
  return { start, frames, end, intactBytes: at };
}

/** Returns the end of a log after `next` has been added to it. */
export function advanceEnd(end: LogEnd, next: LogEnd): LogEnd {
  return { index: next.index, chain: next.chain, time: next.time === 0 ? end.time : next.time };
}
