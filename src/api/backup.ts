/** Backups: a consistent copy of this node's counters, while the node keeps serving. */

import type { BackupStream } from "../node/index.ts";
import type { Backup, NodeService } from "../service/index.ts";
import { ownProperty } from "./json.ts";

/** Writes a backup file. A parameter, so that tests need no store. */
export type BackupWriter = (backup: Backup, createdBy: string) => BackupStream | Promise<BackupStream>;

/** The store's own format. The store is loaded with the first backup: it takes a third of the time of a start. */
export async function writeBackupFile({ manifest, path }: Backup, createdBy: string): Promise<BackupStream> {
  const { writeBackup } = await import("../node/index.ts");
  return writeBackup(manifest, path, createdBy);
}

export const BACKUP_SETTING = "backup";

/** When the next backup is due, Unix ms; undefined if nobody has said. */
export async function backupDueMs(service: Pick<NodeService, "read">): Promise<number | undefined> {
  const result = await service.read({ kind: "settings" }, "stale");
  if (result.kind === "failed" || result.answer.kind !== "settings") return undefined;
  const text = result.answer.settings.get(BACKUP_SETTING);
  const due = text === undefined ? undefined : ownProperty(JSON.parse(text), "due");
  return typeof due === "number" ? due : undefined;
}

interface StreamCallbacks {
  release(): void;
  readonly gone: AbortSignal;
  /** Hears that the file cannot be read. Returns whether that has broken the connection off. */
  fail(error: unknown): boolean;
}

/**
 * Streams the file at the pace of the client. The snapshot is released after the last chunk, when the client is gone, and
 * when reading fails, which breaks the connection.
 */
export function streamBackup(
  file: BackupStream,
  { release, gone, fail }: StreamCallbacks,
): ReadableStream<Uint8Array> {
  const chunks = file[Symbol.asyncIterator]();
  let isOver = false;
  const end = (): void => {
    if (isOver) return;
    isOver = true;
    gone.removeEventListener("abort", leave);
    release();
  };
  const stop = async (): Promise<void> => {
    try {
      // Closes the file that the chunks are read from.
      await chunks.return?.();
    } finally {
      end();
    }
  };
  // No client is left to report a failed close to.
  const leave = (): void => void stop().catch(() => undefined);
  gone.addEventListener("abort", leave);
  if (gone.aborted) leave();
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    try {
      const { done, value } = await chunks.next();
      if (done !== true) return controller.enqueue(value);
      end();
      controller.close();
    } catch (error) {
      end();
      if (fail(error)) controller.close();
      else controller.error(error);
    }
  };
  return new ReadableStream<Uint8Array>({ pull, cancel: stop }, { highWaterMark: 0 });
}
