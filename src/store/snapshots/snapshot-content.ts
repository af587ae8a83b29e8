/** Reads snapshot files whole: every row and every byte. Blocks its thread. */

import { createHash } from "node:crypto";
import { closeSync, openSync, readSync } from "node:fs";
import { SqliteError } from "better-sqlite3";
import { CorruptionError, IdentityError, NewerFormatError } from "../errors.ts";
import { samePosition } from "../json.ts";
import { openToRead, readMeta, type StateMeta, verifyRows } from "../state/sqlite-schema.ts";
import type { SnapshotManifest } from "../types.ts";

/** Position and totals of a copy of state.db, after checking every row. @param name what to call it in errors. */
export function inspect(file: string, name: string): StateMeta {
  const database = openToRead(file);
  try {
    const meta = readMeta(database);
    verifyRows(database, meta.totals, name);
    return meta;
  } finally {
    database.close();
  }
}

/** How a file differs from its manifest, as a clause; undefined if it does not. */
export function findMismatch(file: string, manifest: SnapshotManifest): string | undefined {
  const { bytes, sha256 } = readWhole(file);
  if (bytes !== manifest.bytes) return `it has ${bytes} bytes and not ${manifest.bytes}`;
  if (sha256 !== manifest.sha256) return "its checksum is another";
  try {
    const { clusterId, position, totals } = inspect(file, file);
    if (clusterId !== manifest.clusterId) return "it belongs to another cluster";
    if (!samePosition(position, manifest.meta)) return "it is at another position";
    return totals.digest === manifest.digest ? undefined : "its state has another digest";
  } catch (error) {
    if (!isContentError(error)) throw error;
    return error.message;
  }
}

/** Whether an error says that the bytes are wrong, and not that they could not be read. */
function isContentError(error: unknown): error is Error {
  if (error instanceof SqliteError) return /^SQLITE_(CORRUPT|NOTADB|ERROR)/.test(error.code);
  const kinds = [CorruptionError, IdentityError, NewerFormatError];
  return kinds.some((kind) => error instanceof kind);
}

/** Bytes that are read at once. */
const CHUNK_BYTES = 1_048_576;

/** Length and SHA-256 of a file; what was read is handed to `each` on the way. */
export function readWhole(
  file: string,
  each?: (chunk: Uint8Array) => void,
): { readonly bytes: number; readonly sha256: string } {
  const hash = createHash("sha256");
  const buffer = new Uint8Array(CHUNK_BYTES);
  const fd = openSync(file, "r");
  try {
    let bytes = 0;
    for (;;) {
      const read = readSync(fd, buffer, 0, CHUNK_BYTES, bytes);
      if (read === 0) return { bytes, sha256: hash.digest("hex") };
      const chunk = buffer.subarray(0, read);
      hash.update(chunk);
      each?.(chunk);
      bytes += read;
    }
  } finally {
    closeSync(fd);
  }
}
