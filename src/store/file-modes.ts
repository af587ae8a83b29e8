/** Keeps other users of the machine out of a data directory. */

import { chmodSync, lstatSync, readdirSync, realpathSync } from "node:fs";
import { join } from "node:path";

/** The mode bits of users who are neither the owner nor in the group. */
const OTHERS = 0o007;

/**
 * Removes all permissions of "other" users from a directory and everything in it. The process's umask already protects
 * new files, but state.db and snapshots may be world-readable if an older release wrote them or someone copied them by
 * hand. Symbolic links inside the directory are not followed.
 */
export function closeToOthers(directory: string): void {
  restrict(realpathSync(directory));
}

function restrict(path: string): void {
  const stats = ignoreSystemError(() => lstatSync(path));
  if (stats === undefined || stats.isSymbolicLink()) return;
  if ((stats.mode & OTHERS) !== 0) ignoreSystemError(() => chmodSync(path, stats.mode & 0o7777 & ~OTHERS));
  if (!stats.isDirectory()) return;
  for (const name of ignoreSystemError(() => readdirSync(path)) ?? []) restrict(join(path, name));
}

/**
 * Runs `call`, and returns undefined if a system call fails. A node must start even if it cannot change a file's mode:
 * the top directory of a mounted volume and its lost+found often belong to root, and some file systems have no modes.
 */
function ignoreSystemError<T>(call: () => T): T | undefined {
  try {
    return call();
  } catch (error) {
    if (error instanceof Error && "syscall" in error) return undefined;
    throw error;
  }
}
