/** The interface to the stored rows, and the format of a flush. */

import type { CounterRow, ExpiryRow, RememberedOutcome, SessionRow, SettingRow } from "../types.ts";

/**
 * The rows on disk: SQLite in production, a fake in the simulator. They include every flush that has ended. A flush
 * that is still running appears atomically at some point before it ends, and the working set must be right either way.
 *
 * Strings sort by their UTF-8 bytes. A method that takes `after` returns a page of any length, which is empty only if no
 * rows are left.
 */
export interface StoredRows {
  /** A counter with its expiry, even if that has passed. */
  counter(key: string): CounterRow | undefined;
  /**
   * The counters whose key starts with `prefix` and sorts after `after`, by key. Counters that had expired when the last
   * completed flush began may be left out. No other method may be called until the iteration has finished.
   */
  counters(prefix: string, after: string | undefined): Iterable<CounterRow>;
  /** @param member - as returned by {@link expiryMember}. */
  expiry(key: string, member: string): ExpiryRow | undefined;
  /** Sorted by time, `expiryRowHash`, key and member. */
  expiries(after: ExpiryRow | undefined): readonly ExpiryRow[];
  /** The first `limit` holds in a set of IDs, sorted by ID. */
  holds(set: string, limit: number): readonly ExpiryRow[];
  /** Whether any expiry row has a `generation`. */
  hasGenerations(): boolean;
  /** Whether any counter has a `once` ID. */
  hasIds(): boolean;
  hasId(set: string, id: string): boolean;
  /** Up to `limit` of the IDs in a set that sort after `after`, in order. */
  ids(set: string, after: string, limit: number): readonly string[];
  /** The names of the non-empty ID sets in the range [`from`, `to`), in order. They are read on demand. */
  idSets(from: string, to: string): Iterable<string>;
  /** The outcome must exist. */
  outcome(serial: number): RememberedOutcome;
  /** Sorted by serial. */
  outcomes(after: number): readonly RememberedOutcome[];
  allOutcomes(): Iterable<RememberedOutcome>;
  session(id: number): SessionRow | undefined;
  /** Sorted by time of last use, and then by id. */
  sessions(after: SessionRow | undefined): readonly SessionRow[];
  settings(): readonly SettingRow[];
}

/**
 * The member of an expiry row that tracks a counter's generation of `once` IDs. It cannot be mistaken for the ID of a
 * hold, because IDs have no control characters.
 */
export const GENERATION = "\u0001";

/** Distinguishes the expiry rows of one key: "" for the counter's own expiry, the ID for a hold, or {@link GENERATION}. */
export function expiryMember({ hold, generation }: ExpiryRow): string {
  return generation === undefined ? (hold?.id ?? "") : GENERATION;
}

/**
 * The rows that have changed since the previous flush. The large tables are in columns, because copying an object per
 * row to the commit thread would take as long as writing the rows.
 */
export interface Flush {
  readonly counters: CounterChanges;
  readonly expiries: ExpiryChanges;
  readonly ids: IdChanges;
  readonly outcomes: OutcomeChanges;
  readonly sessions: SessionChanges;
  /** The new value of each changed setting; undefined for a deleted one. */
  readonly settings: ReadonlyMap<string, string | undefined>;
}

export interface CounterChanges {
  readonly keys: readonly string[];
  readonly values: BigInt64Array;
  /** 0 for a deleted counter. */
  readonly revisions: Float64Array;
  readonly hashes: Float64Array;
}

export interface ExpiryChanges {
  readonly keys: readonly string[];
  readonly members: readonly string[];
  /** The amount of a hold, the first revision of a generation, and otherwise 0. */
  readonly amounts: BigInt64Array;
  /** -1 for a deleted row. */
  readonly times: Float64Array;
  readonly hashes: Float64Array;
}

/** Each list has pairs of a set's name and an ID. Write the lists in this order. */
export interface IdChanges {
  /** Deletes the IDs of the set up to and including this ID. */
  readonly deletedUpTo: readonly string[];
  readonly deleted: readonly string[];
  /** The ID may be stored already, if it was deleted and added again. */
  readonly added: readonly string[];
}

/** Write the new outcomes first, because the deletions may include them. */
export interface OutcomeChanges {
  /** The serial of the first new outcome. The others follow without gaps. */
  readonly firstSerial: number;
  readonly keys: readonly string[];
  readonly fingerprints: readonly number[];
  readonly times: readonly number[];
  /** The offset in `bytes` at which each encoded outcome ends. */
  readonly ends: readonly number[];
  readonly bytes: Uint8Array;
  /** All outcomes with a lower serial are deleted. */
  readonly deletedBelow: number;
  /** The serials of other deleted outcomes. */
  readonly deleted: readonly number[];
}

export interface SessionChanges {
  /** Four numbers for each session: id, `usedAt`, `firstUnanswered` and the row's hash. */
  readonly numbers: readonly number[];
  /** The offset in `bytes` at which each session's responses end. */
  readonly ends: readonly number[];
  /** The responses, in the format of session-responses.ts. */
  readonly bytes: Uint8Array;
  readonly deleted: readonly number[];
}
