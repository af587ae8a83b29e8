/** Syncs a large file in steps. One fsync of the whole file would occupy the disk, and the log's writes would wait. */

import { setTimeout as sleep } from "node:timers/promises";
import { type Disk, fileSize, realDisk } from "../disk.ts";

const POLL_MS = 20;
const STEP_BYTES = 4_194_304;

/**
 * Returns the result of `writing`, and until then syncs the file at `path` whenever it has grown. The writer must sync the
 * rest. A failed sync rejects, because the writer's own fsync may not report that failure again.
 */
export async function syncWhileGrowing<T>(
  path: string,
  writing: Promise<T>,
  disk: Disk = realDisk,
): Promise<T> {
  let isWriting = true;
  const ended = Promise.allSettled([writing]).then(() => {
    isWriting = false;
  });
  for (let synced = 0; isWriting; await Promise.race([ended, sleep(POLL_MS)])) {
    const size = (await fileSize(path)) ?? 0;
    if (size < synced + STEP_BYTES) continue;
    const file = await disk.open(path);
    // This sync only paces the writes.
    await file.sync().finally(() => file.close());
    synced = size;
  }
  return writing;
}
