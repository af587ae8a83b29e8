/** Verifies downloaded backups. A schedule tests that each can be restored, and that the previous backup and the log lead to it. */

import { mkdtempSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { type CommandFailure, commandFailure, systemReason } from "../base/index.ts";
import { nodeId } from "../raft/index.ts";
import {
  type BackupManifest,
  NewerBackupError,
  readBackup,
  replayToBackup,
  restoreBackup,
} from "../store/index.ts";

/** A backup whose checksums match. */
export interface CheckedBackup extends BackupManifest {
  /** False if the state has a newer format, so that its rows could not be read. */
  readonly verified: boolean;
}

/** Converts the error of an unreadable backup to a CommandFailure. Returns undefined for any other error. */
export function explainBackupError(error: unknown): CommandFailure | undefined {
  if (!(error instanceof Error && error.name === "BackupError")) return undefined;
  const code = "code" in error ? error.code : undefined;
  if (code === "uncovered")
    return commandFailure("The backups do not have that state.", error.message, "another --until");
  const advice = code === "newerFormat" ? "upgrade the raftally command" : "another backup file";
  return commandFailure("The backup cannot be read.", error.message, advice);
}

/** The check of a one-off backup, which adds up its rows in `scratch`. */
export async function verifyBackup(part: string, scratch: string): Promise<CheckedBackup> {
  try {
    return { ...(await readBackup(part, scratch)), verified: true };
  } catch (error) {
    if (error instanceof NewerBackupError) return { ...error.manifest, verified: false };
    if (!(error instanceof Error && error.name === "BackupError")) throw error;
    if ("code" in error && error.code === "newerFormat") throw explainBackupError(error);
    throw commandFailure(
      "The downloaded backup is incomplete or corrupted, and was deleted.",
      error.message,
      "again, or another --url",
    );
  }
}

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
