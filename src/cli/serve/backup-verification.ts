/** The two tests of a scheduled backup: it can be restored, and the previous backup and the log lead to it. */

import { mkdtempSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { NewerBackupError, replayToBackup, restoreBackup } from "../../node/index.ts";
import { nodeId } from "../../node/service/index.ts";
import { type CheckedBackup, commandFailure, explainBackupError, systemReason } from "../shared/index.ts";

async function withScratch<T>(folder: string, work: (scratch: string) => Promise<T>): Promise<T> {
  const scratch = mkdtempSync(join(folder, ".raftally-trial-"));
  try {
    return await work(scratch);
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

export async function testRestore(part: string, folder: string): Promise<CheckedBackup> {
  try {
    const { backup } = await withScratch(folder, (scratch) =>
      restoreBackup({
        file: part,
        directory: join(scratch, "node"),
        clusterId: `trial-${process.pid}`,
        id: nodeId("trial"),
        peer: "127.0.0.1:4100",
        api: "http://127.0.0.1:4000",
      }),
    );
    return { ...backup, verified: true };
  } catch (error) {
    if (error instanceof NewerBackupError) return { ...error.manifest, verified: false };
    const refusal = explainBackupError(error);
    const isDiskError = error instanceof Error && (error.name === "StorageFailure" || "code" in error);
    if (refusal !== undefined || !isDiskError) throw refusal ?? error;
    const room = "free enough disk space for the backup and a restored copy of it";
    throw commandFailure(
      "The backup could not be test-restored, and was deleted.",
      systemReason(error),
      room,
    );
  }
}

/**
 * Returns `uncovered` if no earlier backup and log lead to `file`.
 * @throws {CommandFailure} if they lead to another state, or cannot be replayed.
 */
export async function testReplay(
  file: string,
  folder: string,
  stop: AbortSignal,
): Promise<"equal" | "uncovered" | "stopped"> {
  try {
    const replay = (scratch: string) => replayToBackup(folder, file, join(scratch, "state.db"), stop);
    return await withScratch(folder, replay);
  } catch (error) {
    if (stop.aborted) return "stopped";
    // The --then command runs meanwhile, and may move a backup away.
    const cause = error instanceof Error ? (error.cause as NodeJS.ErrnoException | undefined) : undefined;
    if (cause?.code === "ENOENT" && cause.path?.endsWith(".backup")) return "uncovered";
    throw commandFailure(
      `The previous backup and the log could not be replayed into ${file}, so nothing was pruned.`,
      systemReason(error),
      "check the directory's disk; the new backup is good, and the next test begins with it",
    );
  }
}
