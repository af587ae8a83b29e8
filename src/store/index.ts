/**
 * What a node keeps on disk: its identity, its log, its counters, its snapshots. Formats, and what a crash leaves,
 * are in DESIGN.md.
 *
 *     const data = await openDirectory({ directory, clusterId, id, members })
 *     await data.pinMember(peer, incarnation)                  // first start: each member that is met
 *     const store = await data.openStore({ onFailure: die })
 *     new Raft({ ...store.recovered, … })                      // continues from there
 *
 * A node that joins a cluster begins with `joinDirectory` instead. `writeBackup` and `readBackup` make and verify
 * backup files. `restoreBackup` and `recoverDirectory` make the first node of a new cluster, from a backup or from a
 * surviving directory of a cluster that has lost its majority. `skipEntry` gets a stopped node past an entry that it
 * cannot apply.
 *
 * Duties of the caller: write before sending (`write` resolves when durable), apply in order, compact only up to a
 * snapshot that `takeSnapshot` returned. When any call rejects, but for `NoRoom`, the disk has failed: answer pending
 * requests as unknown and exit; nothing is retried (P12).
 *
 * The formats are functions without I/O (`LogReader`, `encodeAppend`, `planRepair`, …), so that the simulator can use
 * them with a disk of its own.
 */

export {
  type DataDirectory,
  type JoiningDirectory,
  joinDirectory,
  openDirectory,
} from "./directory/directory.ts";
export { holdsNothing, loadIdentity } from "./directory/identity.ts";
export { type DirectoryReport, inspectDirectory } from "./directory/inspect.ts";
export { isInUse } from "./directory/lock.ts";
export {
  type RecoveryOutlook,
  recoverDirectory,
  recoveryOutlook,
  restoreBackup,
} from "./directory/recovery.ts";
export type { EntryContent } from "./directory/replay.ts";
export { skipEntry } from "./directory/skip.ts";
export { blameEntry, describeFailure, EntryFailure, type EntryName, withEntries } from "./entry-failure.ts";
export { LOST_ADVICE, NoRoom, StorageFailure } from "./errors.ts";
export { countersIn, readBackup, writeBackup } from "./snapshots/backup.ts";
export type {
  Applied,
  BackupManifest,
  BackupStream,
  IncomingSnapshot,
  LogWritten,
  NodeStore,
  Query,
  QueryAnswer,
  QueryAnswers,
  Recovery,
  Restored,
  SnapshotManifest,
  StateDigest,
} from "./types.ts";
