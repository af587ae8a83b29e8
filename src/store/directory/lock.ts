/** Ensures that only one process uses a data directory at a time. */

import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import { IdentityError } from "../errors.ts";

/** The file that is locked. Nothing is ever written to it. */
export const LOCK_FILE = "lock";

export interface DirectoryLock {
  readonly directory: string;
  /** Releases the lock. Idempotent. */
  release(): void;
}

/**
 * Locks a data directory until this process releases the lock or exits. Creates the directory if it is missing.
 *
 * The lock is an exclusive transaction on an empty SQLite file. The kernel releases the lock even if the process
 * crashes, so there are no stale locks. No other code may open the lock file, because closing any descriptor of a file
 * releases its POSIX locks.
 *
 * @throws {IdentityError} if another process holds the lock, the directory cannot be written, or this platform is not
 * supported.
 */
export function lockDirectory(directory: string): DirectoryLock & Disposable {
  loadDatabase();
  let database: Database.Database | undefined;
  try {
    mkdirSync(directory, { recursive: true, mode: 0o750 });
    database = new Database(join(directory, LOCK_FILE), { timeout: 0 });
    // A journal file would need free space, which a backup schedule can only make once it has the lock.
    database.exec("PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE");
  } catch (cause) {
    database?.close();
    if (cause instanceof Error && "code" in cause && cause.code === "SQLITE_BUSY") {
      throw new IdentityError(
        "inUse",
        `${directory} is in use by another process; stop that process first, or use a different data directory.`,
        cause,
      );
    }
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new IdentityError(
      "unwritable",
      `${directory} cannot be written (${reason}); give this user write permission, or use a different directory.`,
      cause,
    );
  }
  const held = database;
  const release = (): void => void held.close();
  return { directory, release, [Symbol.dispose]: release };
}

/**
 * Checks that this platform can run a node, by loading SQLite. SQLite is prebuilt for only some platforms, and the
 * glibc build needs GLIBC_2.34 (`objdump -T`). Windows is refused because it cannot sync a directory (FlushFileBuffers
 * needs a writable handle).
 * @throws {IdentityError} if the platform is not supported.
 */
function loadDatabase(): void {
  let cause: unknown;
  try {
    if (process.platform !== "win32") return void new Database(":memory:").close();
  } catch (error) {
    cause = error;
  }
  const why = cause instanceof Error ? ` (${cause.message.split("\n", 1)[0]})` : "";
  throw new IdentityError(
    "unsupported",
    "a node needs Linux with glibc 2.34 or newer (Debian 12, Ubuntu 22.04, RHEL 9) or with musl (Alpine), or macOS, on x64 " +
      `or arm64; here it cannot run${why}. Use a container or, on Windows, WSL 2. The other commands and the client do ` +
      "work here.",
    cause,
  );
}

/**
 * Whether another process has locked a data directory. Creates no files, and returns false if the check itself fails.
 * The process that holds the lock must not call this, because closing the lock file would release the lock (see {@link
 * lockDirectory}).
 */
export function isInUse(directory: string): boolean {
  if (!existsSync(join(directory, LOCK_FILE))) return false;
  try {
    lockDirectory(directory).release();
    return false;
  } catch (error) {
    return error instanceof IdentityError && error.code === "inUse";
  }
}
