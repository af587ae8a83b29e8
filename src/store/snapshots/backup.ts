/**
 * Backup files: one snapshot, with all that is needed to verify and restore it. Format 1:
 *
 *      0          8        12          16                            header length
 *      +----------+--------+-----------+--------------+------------+----------------+--------------------------+
 *      | magic    | format | header    | manifest     | CRC32C of  | the snapshot:  | "RFTLYEND" and SHA-256   |
 *      | RFTLYBAK | 1 (4)  | length (4)| (JSON)       | the header | a SQLite file  | of all before these 40   |
 *      +----------+--------+-----------+--------------+------------+----------------+--------------------------+
 *
 * Every later format keeps magic, format and header length in place and ends its header with the CRC of all before
 * it, so that a damaged file and a newer one can be told apart. The header tells the length of the file, so that an
 * interrupted transfer does not look like damage. Integers are little-endian.
 */

import { createHash } from "node:crypto";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { pipeline, Readable } from "node:stream";
import { createGunzip } from "node:zlib";
import { crc32c } from "../../base/index.ts";
import type { CounterRow } from "../../counter/index.ts";
import { isNoConfiguration } from "../../raft/index.ts";
import { type Disk, realDisk } from "../disk.ts";
import { BackupError, CorruptionError, NewerFormatError } from "../errors.ts";
import {
  configurationText,
  countField,
  MalformedJson,
  parseJsonText,
  parseObject,
  parsePosition,
  stringField,
} from "../json.ts";
import { type IdUsage, idUsageReader } from "../state/id-usage.ts";
import { RowReader } from "../state/sqlite-rows.ts";
import { openToRead, readMeta } from "../state/sqlite-schema.ts";
import { VisibleCounters } from "../state/visible-counters.ts";
import type { BackupManifest, BackupStream, SnapshotManifest } from "../types.ts";
import { findMismatch } from "./snapshot-job.ts";
import { SNAPSHOT_ADVICE } from "./snapshot-manifest.ts";

/**
 * Streams a snapshot as a backup. The snapshot's file must exist until the last chunk has been
 * read. If the file does not match its manifest, the stream throws a {@link CorruptionError} before
 * the trailer, which leaves the backup truncated.
 * @param path - the snapshot's file.
 * @param createdBy - this program's version.
 * @throws {CorruptionError} if the file is not a snapshot of this cluster.
 */
export function writeBackup(manifest: SnapshotManifest, path: string, createdBy: string): BackupStream {
  const { counters, revision } = readTotals(path, manifest.clusterId);
  const described: BackupManifest = { ...manifest, createdBy, counters, revision };
  const header = encodeHeader(described);
  return {
    manifest: described,
    bytes: header.length + manifest.bytes + TRAILER_BYTES,
    [Symbol.asyncIterator]: () => backupChunks(header, path, manifest),
  };
}

function readTotals(
  path: string,
  clusterId: string,
): { readonly counters: number; readonly revision: number } {
  const database = openToRead(path);
  try {
    return readMeta(database, clusterId).totals;
  } finally {
    database.close();
  }
}

async function* backupChunks(
  header: Buffer,
  path: string,
  manifest: SnapshotManifest,
): AsyncGenerator<Uint8Array, undefined> {
  const whole = createHash("sha256").update(header);
  const inside = createHash("sha256");
  const file = await open(path, "r");
  try {
    yield header;
    let bytes = 0;
    for await (const chunk of readChunks(file, manifest.bytes)) {
      whole.update(chunk);
      inside.update(chunk);
      bytes += chunk.length;
      yield chunk;
    }
    if (bytes !== manifest.bytes || inside.digest("hex") !== manifest.sha256) {
      const found = "it does not match the checksum in its manifest";
      throw new CorruptionError({ file: path, found, advice: SNAPSHOT_ADVICE });
    }
    yield encodeTrailer(whole.digest());
  } finally {
    await file.close();
  }
}

/**
 * Verifies a backup's length, its checksums, and the digest of its rows. The backup is unpacked into a temporary folder
 * next to the file or, failing that, in the system's temporary directory.
 * @param folder - the temporary folder to use instead. A caller that may be interrupted can then remove the folder
 * itself.
 * @throws {BackupError} (rejects) if the file is unreadable, not a backup, of a newer format, truncated or damaged, or
 * if there is no room to unpack it.
 */
export async function readBackup(file: string, folder?: string): Promise<BackupManifest> {
  // Check the header before unpacking, so that a file that is not a backup is refused quickly.
  await inspectBackup(file);
  const scratch = makeScratch(file, folder);
  try {
    return await extractBackup(file, join(scratch, "state.db"));
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

/**
 * Verifies a whole backup, then yields its unexpired counters whose keys start with `prefix`, in
 * key order. Throws like {@link readBackup}.
 */
export async function* countersIn(
  file: string,
  prefix: string,
  folder?: string,
): AsyncGenerator<CounterRow & IdUsage, void, void> {
  await inspectBackup(file);
  const scratch = makeScratch(file, folder);
  try {
    const path = join(scratch, "state.db");
    const { clusterId } = await extractBackup(file, path);
    const database = openToRead(path);
    try {
      const { totals } = readMeta(database, clusterId);
      const reader = new RowReader(path);
      const idUsage = idUsageReader(database, reader);
      for (const row of new VisibleCounters(database, reader).rows(prefix, undefined, totals))
        yield { ...row, ...idUsage(row.key) };
    } finally {
      database.close();
    }
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

function makeScratch(file: string, folder: string | undefined): string {
  try {
    if (folder !== undefined) {
      mkdirSync(folder, { mode: 0o700 });
      return folder;
    }
    return mkdtempSync(join(dirname(file), ".raftally-verify-"));
  } catch {
    return mkdtempSync(join(tmpdir(), "raftally-verify-"));
  }
}

/**
 * Returns a backup's manifest, checking only the header and the file length. Throws like
 * {@link readBackup}.
 */
export async function inspectBackup(path: string): Promise<BackupManifest> {
  return await withBackup(path, async (_, { manifest }) => manifest);
}

/**
 * Verifies a whole backup, and unpacks its snapshot to the new file `target`, which is fsynced. Throws like {@link
 * readBackup}.
 */
export async function extractBackup(
  path: string,
  target: string,
  disk: Disk = realDisk,
): Promise<BackupManifest> {
  return await withBackup(path, async (reader, { manifest, header }) => {
    const whole = createHash("sha256").update(header);
    const write = await startWriting(disk, target);
    let bytes = 0;
    for await (const chunk of reader.chunks(manifest.bytes)) {
      whole.update(chunk);
      await write.chunk(chunk, bytes);
      bytes += chunk.length;
    }
    await write.end();
    const trailer = await reader.take(TRAILER_BYTES);
    const beyond = await reader.take(1);
    checkLength(path, manifest, header.length, header.length + bytes + trailer.length + beyond.length);
    if (!trailer.equals(encodeTrailer(whole.digest()))) {
      throw damaged(path, "its content does not match its checksum");
    }
    refuseNewerState(path, target, manifest);
    const mismatch = await findMismatch(target, manifest);
    if (mismatch !== undefined) throw damaged(path, `its state does not match its manifest: ${mismatch}`);
    return manifest;
  });
}

/**
 * Throws if the unpacked state.db has a newer format, which would otherwise be reported as damage. Call this after the
 * backup's checksums have been verified.
 */
function refuseNewerState(path: string, target: string, { clusterId }: BackupManifest): void {
  try {
    readTotals(target, clusterId);
  } catch (cause) {
    if (!(cause instanceof NewerFormatError)) return;
    const message = `${path} holds a state of a newer format; use the version of Raftally that wrote it, or a newer one.`;
    throw new BackupError("newerFormat", message, cause);
  }
}

/**
 * Opens the target file for writing. Write errors are reported as a problem of the disk, not of the
 * backup.
 */
async function startWriting(
  disk: Disk,
  target: string,
): Promise<{ chunk(bytes: Uint8Array, at: number): Promise<void>; end(): Promise<void> }> {
  const orNoRoom = <T>(work: Promise<T>): Promise<T> =>
    work.catch((cause: unknown) => {
      const found = cause instanceof Error ? cause.message : String(cause);
      const message = `the backup cannot be unpacked to ${target} (${found}); free some space there and try again.`;
      throw new BackupError("noRoom", message, cause);
    });
  const file = await orNoRoom(disk.create(target));
  return {
    chunk: (bytes, at) => orNoRoom(file.write(bytes, at)),
    end: () => orNoRoom(file.sync().then(() => file.close())),
  };
}

/** Opens a backup, checks its header and its length, and then runs `work` on it. */
async function withBackup<T>(
  path: string,
  work: (
    reader: BackupReader,
    found: { readonly manifest: BackupManifest; readonly header: Buffer },
  ) => Promise<T>,
): Promise<T> {
  let reader: BackupReader | undefined;
  try {
    reader = await BackupReader.open(path);
    const prefix = await reader.take(PREFIX_BYTES);
    const length = headerLength(prefix, path);
    const header = Buffer.concat([prefix, await reader.take(length - PREFIX_BYTES)]);
    if (header.length < length) throw truncated(path, "it ends within its header");
    const manifest = decodeHeader(header, path);
    if (isNoConfiguration(manifest.meta.configuration)) throw damaged(path, "it lists no cluster members");
    if (reader.bytes !== undefined) checkLength(path, manifest, length, reader.bytes);
    return await work(reader, { manifest, header });
  } catch (error) {
    throw await toBackupError(path, error);
  } finally {
    await reader?.close();
  }
}

function checkLength(path: string, manifest: BackupManifest, header: number, size: number): void {
  const expected = header + manifest.bytes + TRAILER_BYTES;
  if (size < expected) throw truncated(path, `it has ${size} of ${expected} bytes`);
  if (size > expected) throw damaged(path, `it has ${size - expected} bytes more than it should`);
}

/**
 * Converts an error from reading a backup to a {@link BackupError} with advice for the operator.
 */
async function toBackupError(path: string, error: unknown): Promise<unknown> {
  if (error instanceof BackupError && ["damaged", "truncated"].includes(error.code)) {
    const changed = await detectTextConversion(path, error.code === "truncated");
    if (changed === undefined) return error;
    const message = `${path} was copied in text mode, which changed its ${changed}; copy the original again in binary mode, or take another backup.`;
    return new BackupError("damaged", message, error);
  }
  if (!(error instanceof Error && "code" in error)) return error;
  // These are zlib's error codes: https://nodejs.org/api/zlib.html#error-codes
  if (error.code === "Z_BUF_ERROR") return truncated(path, "it ends within its compressed data");
  if (error.code === "Z_DATA_ERROR") return damaged(path, "its compressed data is invalid", error);
  if (!("syscall" in error)) return error;
  if (error.code === "EISDIR")
    return new BackupError(
      "unreadable",
      `${path} is a directory; specify a backup file in it, such as the latest.`,
      error,
    );
  return new BackupError("unreadable", `${path} cannot be read (${error.message}).`, error);
}

/** The size of each read. It is small enough that hashing one chunk does not block the event loop noticeably. */
const CHUNK_BYTES = 262_144;

/**
 * Reads the first `length` bytes of a file, or the whole file if it is shorter. Each chunk is a new
 * buffer.
 */
async function* readChunks(
  file: FileHandle,
  length: number = Number.POSITIVE_INFINITY,
): AsyncGenerator<Buffer, undefined> {
  for (let at = 0; at < length; ) {
    const chunk = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, length - at));
    const { bytesRead } = await file.read(chunk, 0, chunk.length, at);
    if (bytesRead === 0) return;
    at += bytesRead;
    yield chunk.subarray(0, bytesRead);
  }
}

/** Reads a backup sequentially, and decompresses it if it is gzipped. */
class BackupReader {
  /**
   * The size of the backup. Undefined if it is compressed, because the size is then known only
   * after reading.
   */
  readonly bytes: number | undefined;
  readonly #file: FileHandle;
  readonly #chunks: AsyncIterator<Buffer>;
  #rest: Buffer = Buffer.alloc(0);

  private constructor(file: FileHandle, chunks: AsyncIterator<Buffer>, bytes: number | undefined) {
    this.#file = file;
    this.#chunks = chunks;
    this.bytes = bytes;
  }

  /**
   * @throws {BackupError} (rejects) if the file uses an unsupported compression, or was saved as
   *   text.
   */
  static async open(path: string): Promise<BackupReader> {
    const file = await open(path, "r");
    try {
      const start = Buffer.alloc(8);
      await file.read(start, 0, start.length, 0);
      const packing = UNSUPPORTED_FORMATS.find(({ magic }) => start.subarray(0, magic.length).equals(magic));
      if (packing !== undefined) {
        throw new BackupError("foreign", `${path} is ${packing.what}; ${packing.advice}.`);
      }
      if (!start.subarray(0, GZIP.length).equals(GZIP)) {
        return new BackupReader(file, readChunks(file), (await file.stat()).size);
      }
      const gunzip = createGunzip({ chunkSize: CHUNK_BYTES });
      // Errors of both streams are thrown when `gunzip` is iterated, so the pipeline's callback can ignore them.
      pipeline(Readable.from(readChunks(file)), gunzip, () => undefined);
      return new BackupReader(file, gunzip.iterator(), undefined);
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  /** Yields the next `length` bytes, or fewer at the end of the file. */
  async *chunks(length: number): AsyncGenerator<Buffer, undefined> {
    for (let missing = length; missing > 0; ) {
      if (this.#rest.length === 0) {
        const next = await this.#chunks.next();
        if (next.done === true) return;
        this.#rest = next.value;
      }
      const chunk = this.#rest.subarray(0, missing);
      this.#rest = this.#rest.subarray(chunk.length);
      missing -= chunk.length;
      yield chunk;
    }
  }

  /** Like {@link chunks}, but returns the bytes as one buffer. */
  async take(length: number): Promise<Buffer> {
    const chunks: Buffer[] = [];
    for await (const chunk of this.chunks(length)) chunks.push(chunk);
    return Buffer.concat(chunks);
  }

  async close(): Promise<void> {
    await this.#chunks.return?.();
    await this.#file.close();
  }
}

/** The gzip magic number (RFC 1952, section 2.3.1). */
const GZIP: Buffer = Buffer.from([0x1f, 0x8b]);

const AS_TEXT = "a backup that was irreversibly converted to text";
const COPY_AGAIN = "copy the original again in binary mode, or take another backup";

/** The magic numbers of formats that may contain a backup but that this reader does not support. */
const UNSUPPORTED_FORMATS: readonly {
  readonly magic: Buffer;
  readonly what: string;
  readonly advice: string;
}[] = [
  { magic: Buffer.from("PK\u0003\u0004", "latin1"), what: "a ZIP archive", advice: "unpack it first: unzip" },
  { magic: Buffer.from("28b52ffd", "hex"), what: "compressed", advice: "unpack it first: zstd -d" },
  { magic: Buffer.from("fd377a585a00", "hex"), what: "compressed", advice: "unpack it first: unxz" },
  { magic: Buffer.from("BZh", "latin1"), what: "compressed", advice: "unpack it first: bunzip2" },
  { magic: Buffer.from("\ufeffRFT", "utf16le"), what: AS_TEXT, advice: COPY_AGAIN },
  { magic: Buffer.from("\ufeffRFTLY", "utf8"), what: AS_TEXT, advice: COPY_AGAIN },
];

/* Detecting backups that were transferred or saved in text mode. */

/**
 * A backup counts as copied in text mode only if it has at least this many converted line endings or characters. A
 * smaller number could occur in a database file by chance.
 */
const EVIDENCE_MIN = 4;

/**
 * Detects whether a damaged backup was copied in text mode, in which case the original may still be intact. Returns
 * what the copy changed, or undefined if there is no sign of text mode. Usually reads only the start of the file.
 * @param isShort - whether the file is shorter than expected.
 */
async function detectTextConversion(
  path: string,
  isShort: boolean,
): Promise<"characters" | "line ends" | undefined> {
  const file = await open(path, "r");
  const lines = new LineEndings();
  const decoder = new TextDecoder("utf-8", { fatal: true });
  let beyondAscii = 0;
  let isText = true;
  try {
    for await (const chunk of readChunks(file)) {
      lines.read(chunk);
      try {
        if (isText) beyondAscii += decoder.decode(chunk, { stream: true }).match(/[^\0-\x7f]/g)?.length ?? 0;
      } catch {
        isText = false;
      }
      if (!isText && lines.areMixed) return undefined;
    }
  } finally {
    await file.close();
  }
  if (isText && beyondAscii >= EVIDENCE_MIN) return "characters";
  return lines.areAllCrlf || (isShort && lines.areAllLf) ? "line ends" : undefined;
}

class LineEndings {
  #unix = 0;
  #windows = 0;
  #last: Buffer = Buffer.alloc(0);

  read(chunk: Buffer): void {
    for (let at = chunk.indexOf(0x0a); at >= 0; at = chunk.indexOf(0x0a, at + 1)) {
      const before = at === 0 ? this.#last.at(-1) : chunk[at - 1];
      if (before === 0x0d) this.#windows += 1;
      else this.#unix += 1;
    }
    this.#last = Buffer.concat([this.#last, chunk.subarray(-TRAILER_BYTES)]).subarray(-TRAILER_BYTES);
  }

  get areMixed(): boolean {
    return this.#unix > 0 && this.#windows > 0;
  }

  /** Whether every LF was converted to CRLF. */
  get areAllCrlf(): boolean {
    return this.#windows >= EVIDENCE_MIN && this.#unix === 0;
  }

  /**
   * Whether every CRLF was converted to LF. That conversion shortens the file, just as truncation does. To tell the two
   * apart, the file must still end with the backup's trailer, which starts with `END`.
   */
  get areAllLf(): boolean {
    return this.#unix >= EVIDENCE_MIN && this.#windows === 0 && this.#last.indexOf(END) === 0;
  }
}

const MAGIC: Buffer = Buffer.from("RFTLYBAK", "latin1");
/** The magic at the start of the trailer. */
const END: Buffer = Buffer.from("RFTLYEND", "latin1");
const FORMAT = 1;
const CRC_BYTES = 4;
const SHA256 = /^[0-9a-f]{64}$/;

/** The size of the magic, format and header length fields, which are read first. */
export const PREFIX_BYTES = 16;
/** The size of a backup's trailer: the magic `RFTLYEND`, and the SHA-256 of all bytes before the trailer. */
const TRAILER_BYTES = 40;
/** A longer header is treated as damage. A header with 1,000 members takes 200 kB. */
const HEADER_BYTES_MAX = 16_777_216;

export function encodeHeader(manifest: BackupManifest): Buffer {
  const { createdBy, clusterId, bytes, sha256, digest, counters, revision } = manifest;
  const { index, term, chain, configuration, configurationIndex } = manifest.meta;
  const text = configurationText(configuration);
  const meta = { index, term, chain, configurationIndex, configuration: JSON.parse(text) as unknown };
  const fields = { createdBy, clusterId, bytes, sha256, digest, counters, revision, meta };
  const json = Buffer.from(JSON.stringify(fields));
  const header = Buffer.alloc(PREFIX_BYTES + json.length + CRC_BYTES);
  header.set(MAGIC, 0);
  header.writeUInt32LE(FORMAT, 8);
  header.writeUInt32LE(header.length, 12);
  header.set(json, PREFIX_BYTES);
  header.writeUInt32LE(crc32c(header.subarray(0, -CRC_BYTES)), header.length - CRC_BYTES);
  return header;
}

/** @param sha256 the hash of all bytes before the trailer. */
export function encodeTrailer(sha256: Buffer): Buffer {
  return Buffer.concat([END, sha256]);
}

/**
 * Reads the header length in bytes from the first {@link PREFIX_BYTES} of a file.
 * @param path - used in error messages.
 * @throws {BackupError} if the file is not a backup, or ends within the prefix.
 */
export function headerLength(prefix: Buffer, path: string): number {
  const start = prefix.subarray(0, MAGIC.length);
  if (!start.equals(MAGIC.subarray(0, start.length))) {
    throw new BackupError(
      "foreign",
      `${path} is not a Raftally backup; specify a file that \`raftally backup\` wrote.`,
    );
  }
  if (prefix.length < PREFIX_BYTES) throw truncated(path, `it ends after ${prefix.length} bytes`);
  const length = prefix.readUInt32LE(12);
  if (length < PREFIX_BYTES + CRC_BYTES || length > HEADER_BYTES_MAX)
    throw damaged(path, "its header is damaged");
  return length;
}

/**
 * Decodes a complete header.
 * @param path - used in error messages.
 * @throws {BackupError} if the header is damaged or has a newer format.
 */
export function decodeHeader(header: Buffer, path: string): BackupManifest {
  const end = header.length - CRC_BYTES;
  if (crc32c(header.subarray(0, end)) !== header.readUInt32LE(end)) {
    throw damaged(path, "its header does not match its checksum");
  }
  const format = header.readUInt32LE(8);
  if (format > FORMAT) {
    const message = `${path} has backup format ${format} and this version of Raftally reads format ${FORMAT}; use the version that wrote it, or a newer one.`;
    throw new BackupError("newerFormat", message);
  }
  if (format !== FORMAT) throw damaged(path, `its format ${format} is invalid`);
  try {
    return parseManifest(header.toString("utf8", PREFIX_BYTES, end));
  } catch (cause) {
    if (!(cause instanceof MalformedJson)) throw cause;
    throw damaged(path, cause.message, cause);
  }
}

function parseManifest(text: string): BackupManifest {
  const fields = parseObject(parseJsonText(text), "the manifest");
  const sha256 = stringField(fields, "sha256");
  if (!SHA256.test(sha256)) throw new MalformedJson("sha256 is not 64 hex digits");
  return {
    format: 1,
    createdBy: stringField(fields, "createdBy"),
    clusterId: stringField(fields, "clusterId"),
    meta: parsePosition(fields.get("meta")),
    bytes: countField(fields, "bytes"),
    sha256,
    digest: countField(fields, "digest"),
    counters: countField(fields, "counters"),
    revision: countField(fields, "revision"),
  };
}

const ADVICE = "take another backup, or use an older one";

function damaged(path: string, found: string, cause?: unknown): BackupError {
  return new BackupError("damaged", `${path} is damaged (${found}); ${ADVICE}.`, cause);
}

function truncated(path: string, found: string): BackupError {
  return new BackupError("truncated", `${path} is truncated (${found}); ${ADVICE}.`);
}
