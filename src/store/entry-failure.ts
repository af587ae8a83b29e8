/** Attributes an exception to the log entry that caused it, so that an operator can find and skip that entry. */

import type { Entry } from "../raft/index.ts";

/** Identifies an entry across all nodes: the chain hash covers the entry and the whole log before it. */
export interface EntryName {
  readonly index: number;
  readonly chain: number;
}

export interface EntryFailureDetails extends EntryName {
  /**
   * The first entry that may have caused the exception. It is lower than `index` if the entries from `first` to `index`
   * were processed together.
   */
  readonly first: number;
  readonly reason: string;
  /**
   * Whether the payload could not be decoded, for example because it uses a format or an operation from a newer version.
   */
  readonly isUnreadable: boolean;
}

/** Decoding or applying a committed entry has thrown an exception. The disk is not the cause. */
export class EntryFailure extends Error {
  override readonly name: string = "EntryFailure";
  readonly details: EntryFailureDetails;

  constructor(details: EntryFailureDetails, cause?: unknown) {
    const advice = details.isUnreadable
      ? "If it was written by a newer version of Raftally, start that version. Otherwise run"
      : "Run";
    super(
      `log ${describeFailure(details)}. ${advice} \`raftally doctor --data\` on this node's directory, and see ` +
        '"Skip a log entry" in docs/operations/recovery.md.',
      cause === undefined ? {} : { cause },
    );
    this.details = details;
  }
}

/** Describes the entry and its exception, for use inside a longer message. */
export function describeFailure({ first, index, chain, reason, isUnreadable }: EntryFailureDetails): string {
  const entry = `entry ${index} (chain hash ${chain})`;
  const subject = first === index ? entry : `${entry}, or an earlier one from index ${first} on,`;
  return `${subject} cannot be ${isUnreadable ? "read" : "applied"}: ${reason}`;
}

/**
 * Wraps an exception in an {@link EntryFailure} that blames the entries from `first` to `last`. Storage errors are
 * returned unchanged, because skipping an entry does not fix them.
 */
export function blameEntry(error: unknown, last: EntryName, first: number = last.index): Error {
  if (error instanceof EntryFailure || isStorageError(error)) return error;
  const reason = error instanceof Error ? error.message : String(error);
  return new EntryFailure(
    { first, index: last.index, chain: last.chain, reason, isUnreadable: false },
    error,
  );
}

/** Runs `work`, and attributes an exception to the command entries among `entries`, if there are any. */
export function withEntries<T>(entries: readonly Entry[], work: () => T): T {
  try {
    return work();
  } catch (error) {
    const commands = entries.filter(({ kind }) => kind === "command");
    const last = commands.at(-1);
    throw last === undefined ? error : blameEntry(error, last, commands[0]?.index);
  }
}

const STORAGE_ERRORS: ReadonlySet<string> = new Set([
  "CorruptionError",
  "NewerFormatError",
  "StorageFailure",
]);

/** Every SQLite result code counts as a storage error, except the codes that reject a value (sqlite.org/rescode.html). */
function isStorageError(error: unknown): error is Error {
  if (!(error instanceof Error)) return false;
  if (STORAGE_ERRORS.has(error.name) || "syscall" in error) return true;
  return "code" in error && /^SQLITE_(?!CONSTRAINT|MISMATCH|RANGE|TOOBIG)/.test(String(error.code));
}
