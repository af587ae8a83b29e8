/** The reads that writing, extracting and diagnosing a backup have in common. */

import type { FileHandle } from "node:fs/promises";
import type { Totals } from "../../state-machine/index.ts";
import { openToRead, readMeta } from "../state/sqlite-schema.ts";

/** The size of each read. It is small enough that hashing one chunk does not block the event loop noticeably. */
export const CHUNK_BYTES = 262_144;

/** Reads the first `length` bytes of a file, or the whole file if it is shorter. Each chunk is a new buffer. */
export async function* readChunks(
  file: FileHandle,
  length: number = Number.POSITIVE_INFINITY,
): AsyncGenerator<Buffer, undefined> {
  for (let at = 0; at < length;) {
    const chunk = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, length - at));
    const { bytesRead } = await file.read(chunk, 0, chunk.length, at);
    if (bytesRead === 0) return;
    at += bytesRead;
    yield chunk.subarray(0, bytesRead);
  }
}

export function readTotals(path: string, clusterId: string): Totals {
  using database = openToRead(path);
  return readMeta(database, clusterId).totals;
}
