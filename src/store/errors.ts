/** What can be wrong with a data directory. Each message is a whole sentence that says what to do. */

import { InvariantViolation } from "../base/index.ts";
import { EntryFailure } from "./entry-failure.ts";

/** Where damage was found, and what. */
interface CorruptionDetails {
  /** The damaged file, relative to the data directory. */
  readonly file: string;
  /** Byte offset in the file; undefined where the whole file (or its absence) is meant. */
  readonly offset?: number;
  /** What was found, as a clause without a full stop. */
  readonly found: string;
  /** What to do instead of the usual, as a clause without a full stop: for files that can be rebuilt. */
  readonly advice?: string;
  readonly cause?: unknown;
}

/**
 * What to do about a node whose data is lost, as a clause. The node itself cannot come back: an older copy of its
 * directory would have forgotten votes and entries that it has acknowledged since.
 */
export const LOST_ADVICE: string =
  "start a fresh node under a new id on an empty directory with `raftally serve --join`, and then put it in the " +
  "place of this one with `raftally member replace OLD NEW`";

const CORRUPTION_ADVICE: string =
  "this node may have forgotten something it acknowledged, so do not start it again on this directory: " +
  LOST_ADVICE;

/** Something acknowledged is damaged or missing. The node must not serve, vote, or repair it by guessing. */
export class CorruptionError extends Error {
  override readonly name: string = "CorruptionError";
  readonly file: string;
  readonly offset: number | undefined;
  /** What was found, without what to do about it. */
  readonly found: string;

  constructor({ file, offset, found, advice = CORRUPTION_ADVICE, cause }: CorruptionDetails) {
    const location = offset === undefined ? file : `${file} at byte ${offset}`;
    super(`${location}: ${found}; ${advice}.`, cause === undefined ? {} : { cause });
    this.file = file;
    this.offset = offset;
    this.found = found;
  }
}

/** A file was written by a later version of Raftally. Nothing is damaged. */
export class NewerFormatError extends Error {
  override readonly name: string = "NewerFormatError";
  readonly file: string;

  /** @param found what is newer, as a clause without a full stop. */
  constructor(file: string, found: string) {
    super(
      `${file}: ${found}; it was written by a newer version of Raftally, so start that version ` +
        "(going back to an older one is not possible on this directory).",
    );
    this.file = file;
  }
}

/** The disk has no room for a copy of the state. Nothing was written, and the store goes on. */
export class NoRoom extends Error {
  override readonly name: string = "NoRoom";

  constructor({ neededBytes, freeBytes }: Room) {
    const mib = (bytes: number): string => `${Math.ceil(bytes / 2 ** 20).toLocaleString("en")} MiB`;
    super(
      `the disk has no room for a copy of the state: it takes ${mib(neededBytes)}, and ${mib(freeBytes)} are free`,
    );
  }
}

export interface Room {
  readonly neededBytes: number;
  readonly freeBytes: number;
}

/**
 * The disk has failed, or it is not known what is on it. Final: nothing is retried (P12), because after a failed
 * fsync the kernel may drop the data and report success the next time.
 */
export class StorageFailure extends Error {
  override readonly name: string = "StorageFailure";

  /** @param action what was attempted, as in "write log/00000000000000000001.wal". */
  constructor(action: string, cause: unknown) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    super(`could not ${action} (${reason}); the process must exit, and a restart reads what is on disk.`, {
      cause,
    });
  }
}

/** Why a data directory cannot be used by this node. */
type IdentityCode =
  | "otherMembers"
  | "otherCluster"
  | "otherNode"
  | "otherIncarnation"
  | "newerFormat"
  | "unreadable"
  | "unwritable"
  | "alreadyInitialised"
  | "joining"
  | "recovering"
  | "unsupported"
  | "inUse";

/** The data directory is not this node's to use. Nothing was changed. The message is a whole sentence. */
export class IdentityError extends Error {
  override readonly name: string = "IdentityError";
  readonly code: IdentityCode;

  constructor(code: IdentityCode, message: string, cause?: unknown) {
    super(message, cause === undefined ? {} : { cause });
    this.code = code;
  }
}

/** Why a backup file cannot be used. */
type BackupCode = "unreadable" | "foreign" | "newerFormat" | "truncated" | "damaged" | "noRoom";

/** A backup file is not whole, or not one, or cannot be unpacked. The message is a whole sentence. */
export class BackupError extends Error {
  override readonly name: string = "BackupError";
  readonly code: BackupCode;

  constructor(code: BackupCode, message: string, cause?: unknown) {
    super(message, cause === undefined ? {} : { cause });
    this.code = code;
  }
}

/** `error` if it is one of the store's own, and otherwise a {@link StorageFailure} because of it. */
export function toStoreError(action: string, error: unknown): Error {
  const own = [
    BackupError,
    CorruptionError,
    EntryFailure,
    IdentityError,
    InvariantViolation,
    NewerFormatError,
    StorageFailure,
  ];
  for (const kind of own) if (error instanceof kind) return error;
  return new StorageFailure(action, error);
}

/** What to do about damage in state.db, which holds nothing that is not also elsewhere. */
export const STATE_ADVICE: string =
  "stop the node, remove state.db, state.db-wal and state.db-shm, and start it again: it then rebuilds its state " +
  `from its latest snapshot and its log; if that is refused, ${LOST_ADVICE}`;

/** Damage in state.db. @param found what was found, as a clause. */
export function stateDamage(file: string, found: string, cause?: unknown): CorruptionError {
  return new CorruptionError({ file, found, advice: STATE_ADVICE, cause });
}

/** The store's own error for whatever went wrong with state.db. */
export function stateFailure(path: string, action: string, error: unknown): Error {
  if (error instanceof Error && "code" in error && /^SQLITE_(CORRUPT|NOTADB)/.test(String(error.code))) {
    return stateDamage(path, `SQLite finds it damaged (${error.message})`, error);
  }
  return toStoreError(action, error);
}
