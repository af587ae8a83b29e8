/**
 * Backups of a running cluster: their download, the schedule with its queues, and restores. The store has the formats of the
 * files. DESIGN.md follows one write into the copy on another machine.
 */

/** The store's readers of backups, for `raftally export`. */
export { countersIn, openSource, type Point, type SourceListener, type Until } from "../store/index.ts";
export { type DownloadSource, downloadBackup } from "./download.ts";
export { recordBackup, reportOneOffBackup } from "./records.ts";
export { type RestoredCluster, restoreCluster } from "./restore/restore.ts";
export { restoreThrowaway } from "./restore/throwaway.ts";
export { openScheduleDirectory, type ScheduleDirectory } from "./schedule/directory.ts";
export { BackupSchedule, type ScheduleOutput } from "./schedule/schedule.ts";
export {
  type CheckedBackup,
  explainBackupError,
  verifyBackup,
} from "./verification.ts";
