/** Work on whole snapshot files, each in a thread of its own: it reads every row and hashes every byte. */

import { NoRoom } from "../errors.ts";
import type { SnapshotManifest } from "../types.ts";
import { WorkerClient } from "../worker.ts";
import type { SnapshotCalls } from "./snapshot-worker.ts";

/** What has to stay free for what the log and the state write during a copy. */
export const SPARE_BYTES: number = 16 * 2 ** 20;

/**
 * Copies state.db at `source` to the new, fsynced file `target` and describes it.
 * @param spareBytes how much must be left of the disk.
 * @throws {NoRoom} if it would not be.
 * @throws {CorruptionError} if the rows are not those that the state's digest was made of.
 */
export async function copyState(
  source: string,
  target: string,
  spareBytes: number = SPARE_BYTES,
): Promise<SnapshotManifest> {
  const copied = await inThread(source, (worker) => worker.call("copy", [target, spareBytes]));
  if ("neededBytes" in copied) throw new NoRoom(copied);
  return copied;
}

/** How a file differs from its manifest, as a clause; undefined if it does not. */
export function findMismatch(file: string, manifest: SnapshotManifest): Promise<string | undefined> {
  return inThread(file, (worker) => worker.call("mismatch", [manifest]));
}

async function inThread<T>(
  file: string,
  work: (worker: WorkerClient<SnapshotCalls>) => Promise<T>,
): Promise<T> {
  const worker = new WorkerClient<SnapshotCalls>({
    module: "snapshots/snapshot-worker",
    name: "raftally-snapshot",
    subject: file,
    workerData: file,
  });
  try {
    return await work(worker);
  } finally {
    // Once the thread has ended it has let go of all files.
    await worker.close();
  }
}
