/** Reads and verifies entire snapshot files, every row and every byte. Blocks the thread. */

import { createHash } from "node:crypto";
import { closeSync, openSync, readSync } from "node:fs";
import { SqliteError } from "better-sqlite3";
import { CorruptionError, IdentityError, NewerFormatError } from "../errors.ts";
import { samePosition } from "../json.ts";
import { openToRead, readMeta, type StateMeta, verifyRows } from "../state/sqlite-schema.ts";
import type { SnapshotManifest } from "../types.ts";

/**
 * Verifies every row of a copy of state.db, and returns its position and totals.
 * @param name - the file name to use in error messages.
 */
export function inspect(file: string, name: string): StateMeta {
  using database = openToRead(file);
  const meta = readMeta(database);
  verifyRows(database, meta.totals, name);
  return meta;
}

/** Describes how a snapshot file differs from its manifest. Returns undefined if the two match. */
export function findMismatch(file: string, manifest: SnapshotManifest): string | undefined {
  const { bytes, sha256 } = readWhole(file);
  if (bytes !== manifest.bytes) return `it has ${bytes} bytes and not ${manifest.bytes}`;
  if (sha256 !== manifest.sha256) return "its checksum does not match";
  try {
    const { clusterId, position, totals } = inspect(file, file);
    if (clusterId !== manifest.clusterId) return "it belongs to another cluster";
    if (!samePosition(position, manifest.meta)) return "its log position does not match";
    return totals.digest === manifest.digest ? undefined : "its state digest does not match";
  } catch (error) {
    if (!isContentError(error)) throw error;
    return error.message;
  }
}

/** Whether an error means that the file's content is invalid, as opposed to an I/O error. */
function isContentError(error: unknown): error is Error {
  if (error instanceof SqliteError) return /^SQLITE_(CORRUPT|NOTADB|ERROR)/.test(error.code);
  const kinds = [CorruptionError, IdentityError, NewerFormatError];
  return kinds.some((kind) => error instanceof kind);
}

const CHUNK_BYTES = 1_048_576;

/** Returns the length and SHA-256 of a file, and passes each chunk to `each` as it is read. */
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
