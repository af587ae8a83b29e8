/** Streams a snapshot as a backup file. */

import { createHash } from "node:crypto";
import { open } from "node:fs/promises";
import { withEarlyGc } from "../../threads/index.ts";
import { CorruptionError } from "../errors.ts";
import type { BackupManifest, BackupStream, SnapshotManifest } from "../types.ts";
import { readChunks, readTotals } from "./backup-content.ts";
import { encodeHeader, encodeTrailer, TRAILER_BYTES } from "./backup-format.ts";
import { SNAPSHOT_ADVICE } from "./snapshot-manifest.ts";

/**
 * The snapshot's file must exist until the last chunk has been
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

async function* backupChunks(
  header: Buffer,
  path: string,
  manifest: SnapshotManifest,
): AsyncGenerator<Uint8Array, undefined> {
  const whole = createHash("sha256").update(header);
  const inside = createHash("sha256");
  await using file = await open(path, "r");
  yield header;
  let bytes = 0;
  for await (const chunk of withEarlyGc(readChunks(file, manifest.bytes))) {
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
}
