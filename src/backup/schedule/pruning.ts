/** Chooses the files that a backup schedule deletes. It never chooses a file of another cluster, or of the one before a restore. */

import { backupOrigin, type LogFile, type Origin, relate, type StoredBackup } from "../../store/index.ts";

export interface Inventory {
  /** Oldest first. */
  readonly backups: readonly StoredBackup[];
  /** The finished files, oldest first. */
  readonly logs: readonly LogFile[];
}

export type StoredFile = StoredBackup | LogFile;

export interface Retention {
  readonly keep: number;
  readonly everyMs: number;
}

/** A backup that a wrong clock has dated in the future is omitted, so that it does not count for `--keep`. */
export function selectOwn({ backups, logs }: Inventory, origin: Origin, now: number): Inventory {
  return {
    backups: backups.filter(
      ({ manifest, createdAt }) => createdAt <= now && relate(backupOrigin(manifest), origin) === "same",
    ),
    logs: logs.filter(({ start }) => relate(start, origin) === "same"),
  };
}

/** Returns the backups beyond the latest `keep`. */
export function listSurplus({ backups }: Inventory, keep: number): readonly StoredBackup[] {
  return backups.slice(0, -keep);
}

/** Returns the log files that a replay from `index` does not need. */
export function listLogsBefore({ logs }: Inventory, index: number): readonly LogFile[] {
  return logs.filter(({ end }) => end.index < index);
}

/** A backup must be both surplus and old, or the extra backups after gaps would displace the regular ones. */
export function listOutdated(
  own: Inventory,
  { keep, everyMs }: Retention,
  now: number,
): readonly StoredBackup[] {
  // The half interval allows for backups that start a little late.
  return listSurplus(own, keep).filter(({ createdAt }) => now - createdAt > (keep - 0.5) * everyMs);
}

/**
 * @param latestIndex - the index of the latest backup, which a `--then` command may have moved away.
 * @param isUnsent - a file that `--then` or `--then-log` has yet to accept does not expire.
 */
export function listExpired(
  own: Inventory,
  retention: Retention,
  latestIndex: number,
  now: number,
  isUnsent: (file: StoredFile) => boolean,
): readonly StoredFile[] {
  const expired = listOutdated(own, retention, now).filter((backup) => !isUnsent(backup));
  const kept = own.backups.filter((backup) => !expired.includes(backup));
  const oldestIndex = kept.reduce(
    (oldest, { manifest }) => Math.min(oldest, manifest.meta.index),
    latestIndex,
  );
  return [...expired, ...listLogsBefore(own, oldestIndex).filter((file) => !isUnsent(file))];
}
