/**
 * Copies and verifies snapshot files. Each job runs in its own thread, because it reads every row and hashes every byte.
 */

import { NoRoom } from "../errors.ts";
import type { SnapshotManifest } from "../types.ts";
import { WorkerClient } from "../worker.ts";
import type { SnapshotCalls } from "./snapshot-worker.ts";
import { syncWhileGrowing } from "./write-behind.ts";

/**
 * Copies state.db from `source` to the new file `target`, fsyncs the copy, and returns the copy's manifest.
 * @param spareBytes - the disk space that must remain free. The default depends on the size of the state.
 * @throws {NoRoom} if less space would remain.
 * @throws {CorruptionError} if the rows do not match the state's digest.
 */
export async function copyState(
  source: string,
  target: string,
  spareBytes?: number,
): Promise<SnapshotManifest> {
  const copied = await inThread(source, (worker) =>
    syncWhileGrowing(target, worker.call("copy", [target, spareBytes])),
  );
  if ("neededBytes" in copied) throw new NoRoom(copied);
  return copied;
}

/** Describes how a snapshot file differs from its manifest. Returns undefined if the two match. */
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
    // Wait for the thread to exit, so that all its files are closed.
    await worker.close();
  }
}
