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

import { crc32c } from "../../base/index.ts";
import { BackupError } from "../errors.ts";
import {
  configurationText,
  countField,
  MalformedJson,
  parseJsonText,
  parseObject,
  parsePosition,
  stringField,
} from "../json.ts";
import type { BackupManifest } from "../types.ts";

const MAGIC: Buffer = Buffer.from("RFTLYBAK", "latin1");
/** The magic at the start of the trailer. */
const END: Buffer = Buffer.from("RFTLYEND", "latin1");
const FORMAT = 1;
const CRC_BYTES = 4;
const SHA256 = /^[0-9a-f]{64}$/;

/** The size of the magic, format and header length fields, which are read first. */
export const PREFIX_BYTES = 16;
/** The size of a backup's trailer: the magic `RFTLYEND`, and the SHA-256 of all bytes before the trailer. */
export const TRAILER_BYTES = 40;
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

const ADVICE = "copy it again in binary mode, take another backup, or use an older one";

export function damaged(path: string, found: string, cause?: unknown): BackupError {
  return new BackupError("damaged", `${path} is damaged (${found}); ${ADVICE}.`, cause);
}

export function truncated(path: string, found: string): BackupError {
  return new BackupError("truncated", `${path} is truncated (${found}); ${ADVICE}.`);
}
