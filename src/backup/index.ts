/**
 * Backups of a running cluster: their download, the schedule with its queues, and restores. The store has the formats of the
 * files. DESIGN.md follows one write into the copy on another machine.
 */

export { type DownloadSource, downloadBackup } from "./download.ts";
export { recordBackup, reportOneOffBackup } from "./records.ts";
export {
  type CheckedBackup,
  explainBackupError,
  testReplay,
  testRestore,
  verifyBackup,
} from "./verification.ts";
