/** Streams a backup, which is a consistent copy of this node's state, and reads the settings about backups. */

import type { BackupStream } from "../../node/index.ts";
import type { ResponseBody } from "../../node/schemas/index.ts";
import type { Backup, LogCoverage, NodeMeasures } from "../../node/service/index.ts";
import { ownProperty } from "../request/json.ts";

/** Writes a backup file. Tests pass their own writer so that they need no store. */
export type BackupWriter = (backup: Backup, createdBy: string) => BackupStream | Promise<BackupStream>;

/**
 * Writes a backup in the store's format. The store module is imported on first use, because loading it takes a third of
 * the startup time.
 */
export async function writeBackupFile({ manifest, path }: Backup, createdBy: string): Promise<BackupStream> {
  return (await import("./backup-writer.ts")).write(manifest, path, createdBy);
}

export const BACKUP_SETTING = "backup";

/** The value of `BACKUP_SETTING`. Each scheduled backup replaces it. Times are in Unix ms. */
export interface BackupSchedule {
  readonly due: number;
  /** When the last one-off backup after `due` was reported. */
  readonly oneOff?: number | undefined;
}

export function parseSchedule(text: string = "{}"): BackupSchedule | undefined {
  const [due, oneOff] = ["due", "oneOff"].map((name) => ownProperty(JSON.parse(text), name));
  return typeof due === "number" ? { due, ...(typeof oneOff === "number" && { oneOff }) } : undefined;
}

/** The field `log` of `BACKUP_SETTING`. A job that only sets the due time removes it, and is then not expected to copy the log. */
interface LogReport extends LogCoverage {
  readonly selfTestMs?: number;
  readonly selfTestFailed?: boolean;
}

export type LogStatus = NonNullable<ResponseBody<"BackupStatus">["log"]>;

/**
 * The stored report is up to a minute old. A node that the schedule polls has one that is a few seconds old. The newer report counts
 * as a whole, because `shippedUntil` goes back if the copy gets a gap or another destination.
 */
export function describeLog(
  text: string | undefined,
  { status, logCoverage }: NodeMeasures,
): LogStatus | undefined {
  const report = ownProperty(JSON.parse(text ?? "{}"), "log") as LogReport | undefined;
  if (report === undefined) return undefined;
  const now = Date.now() - (status.clockAheadMs ?? 0);
  const { copiedUntil, shippedUntil: _, ...selfTest } = report;
  const newer = logCoverage !== undefined && logCoverage.copiedUntil > copiedUntil ? logCoverage : report;
  const lagMs = (until: number): number => Math.max(0, now - until);
  return {
    lagMs: lagMs(newer.copiedUntil),
    ...(newer.shippedUntil !== undefined && { shippedLagMs: lagMs(newer.shippedUntil) }),
    ...selfTest,
  };
}

export const LAST_BACKUP_SETTING = "last-backup";

export interface LastBackup {
  readonly clusterId: string;
  /** When the backup's snapshot was requested, in Unix ms. */
  readonly atMs: number;
  readonly index: number;
  readonly counters: number;
}

/** Returns the last backup of this cluster. A restored cluster inherits the record of another cluster, which is ignored. */
export function parseLastBackup(
  settings: ReadonlyMap<string, string>,
  clusterId: string,
): LastBackup | undefined {
  const text = settings.get(LAST_BACKUP_SETTING);
  const last = text === undefined ? undefined : (JSON.parse(text) as LastBackup);
  return last?.clusterId === clusterId ? last : undefined;
}

interface StreamCallbacks {
  release(): void;
  readonly gone: AbortSignal;
  /** Called if the backup file cannot be read. Returns true if the callback has aborted the client's connection. */
  fail(error: unknown): boolean;
}

/**
 * Streams the backup file as fast as the client reads it. `release` frees the underlying snapshot after the last chunk,
 * when the client disconnects, or when reading fails. A read failure also aborts the connection.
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
  // An error while closing the file is ignored, because the client is already gone.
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
