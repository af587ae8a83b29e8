/** The errors of a data directory. Each message is a full sentence that tells the operator what to do. */

import { InvariantViolation } from "../base/index.ts";
import { EntryFailure } from "./entry-failure.ts";

interface CorruptionDetails {
  /** The damaged file, relative to the data directory. */
  readonly file: string;
  /** Byte offset in the file. Undefined if the whole file is damaged or missing. */
  readonly offset?: number;
  /** Describes the damage. The text is embedded in the error message, so it has no full stop. */
  readonly found: string;
  /** Replaces the default advice in the error message, for files that can be rebuilt. The text has no full stop. */
  readonly advice?: string;
  readonly cause?: unknown;
}

/**
 * Advice for a node whose data is lost, for use inside a longer message. Restarting the node from an older copy of its
 * directory is unsafe, because the copy lacks votes and entries that the node has since acknowledged.
 */
export const LOST_ADVICE: string =
  "start a node with a new ID and an empty directory using `raftally serve --join`, and then " +
  "run `raftally member replace OLD NEW`";

const CORRUPTION_ADVICE: string = `this node may have lost data that it acknowledged, so do not restart it on this directory: ${LOST_ADVICE}`;

/** Data that the node has acknowledged is damaged or missing. The node must not serve, vote, or guess at a repair. */
export class CorruptionError extends Error {
  override readonly name: string = "CorruptionError";
  readonly file: string;
  readonly offset: number | undefined;
  /** The description of the damage, without the advice. */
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

  /** @param found - describes the newer format. The text is embedded in the error message, so it has no full stop. */
  constructor(file: string, found: string) {
    super(
      `${file}: ${found}; it was written by a newer version of Raftally, so start that version ` +
        "(this directory cannot be downgraded).",
    );
    this.file = file;
  }
}

/** The disk has no room for a copy of the state. Nothing was written, and the store remains usable. */
export class NoRoom extends Error {
  override readonly name: string = "NoRoom";

  constructor({ neededBytes, freeBytes }: Room) {
    const mib = (bytes: number): string => `${Math.ceil(bytes / 2 ** 20).toLocaleString("en")} MiB`;
    super(
      `the disk has no room for a copy of the state: the copy needs ${mib(neededBytes)}, and ${mib(freeBytes)} are free`,
    );
  }
}

export interface Room {
  readonly neededBytes: number;
  readonly freeBytes: number;
}

/**
 * The disk has failed, or its contents are unknown. This error is fatal (rule P12 in raft/DESIGN.md). Retrying would be
 * unsafe: after a failed fsync, the kernel may drop the data and report success for the next fsync.
 */
export class StorageFailure extends Error {
  override readonly name: string = "StorageFailure";

  /** @param action - the operation that failed, such as "write log/00000000000000000001.wal". */
  constructor(action: string, cause: unknown) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    super(
      `could not ${action} (${reason}); the process must exit, and will recover from its files when it restarts.`,
      {
        cause,
      },
    );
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

/** This node cannot use the data directory. Nothing was changed. The message is a full sentence. */
export class IdentityError extends Error {
  override readonly name: string = "IdentityError";
  readonly code: IdentityCode;

  constructor(code: IdentityCode, message: string, cause?: unknown) {
    super(message, cause === undefined ? {} : { cause });
    this.code = code;
  }
}

/** Why a backup file cannot be used. */
type BackupCode = "unreadable" | "foreign" | "newerFormat" | "truncated" | "damaged" | "noRoom" | "uncovered";

/** A file is incomplete, is not a backup, or cannot be unpacked. The message is a full sentence. */
export class BackupError extends Error {
  override readonly name: string = "BackupError";
  readonly code: BackupCode;

  constructor(code: BackupCode, message: string, cause?: unknown) {
    super(message, cause === undefined ? {} : { cause });
    this.code = code;
  }
}

/** Returns the store's own errors unchanged, and wraps any other error in a {@link StorageFailure}. */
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

/** Advice for a damaged state.db, which can always be rebuilt from the snapshot and the log. */
export const STATE_ADVICE: string =
  "stop the node, remove state.db, state.db-wal and state.db-shm, and restart it to rebuild its state " +
  `from its latest snapshot and its log; if that fails, ${LOST_ADVICE}`;

export function stateDamage(file: string, found: string, cause?: unknown): CorruptionError {
  return new CorruptionError({ file, found, advice: STATE_ADVICE, cause });
}

/** Converts any error from an operation on state.db to one of the store's error types. */
export function stateFailure(path: string, action: string, error: unknown): Error {
  if (error instanceof Error && "code" in error && /^SQLITE_(CORRUPT|NOTADB)/.test(String(error.code))) {
    return stateDamage(path, `SQLite reports it as damaged (${error.message})`, error);
  }
  return toStoreError(action, error);
}
