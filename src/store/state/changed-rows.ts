/**
 * Buffers changed rows until they are written to state.db. Counters, sessions and stored outcomes stay in memory until
 * a commit, so that a row is written only once even if it changed many times.
 */

import type { Database, Statement } from "better-sqlite3";
import {
  type CounterRow,
  counterRowHash,
  outcomeRowHash,
  type RememberedOutcome,
  type SessionRow,
  sessionRowHash,
} from "../../counter/index.ts";
import { packSessionOutcomes } from "./sqlite-rows.ts";

/** A counter that was deleted at a revision. */
export interface Deleted {
  readonly deletedAt: number;
  readonly expired: boolean;
}

/** Changed rows that have not been written to SQLite yet. */
export class UnwrittenRows {
  readonly counters: Map<string, CounterRow | Deleted> = new Map();
  /** The stored outcomes of operations, by idempotency key, in the order in which they were stored. */
  readonly outcomes: Map<string, RememberedOutcome> = new Map();
  /**
   * The serial numbers of the stored outcomes to delete from SQLite. An outcome that is still buffered in `outcomes` is
   * simply removed from that map, and is not listed here.
   */
  readonly goneOutcomes: Set<number> = new Set();
  /** Null marks a session to delete. */
  readonly sessions: Map<number, SessionRow | null> = new Map();

  get size(): number {
    return this.counters.size + this.outcomes.size + this.goneOutcomes.size + this.sessions.size;
  }
}

/**
 * {@link UnwrittenRows} in columnar form, for sending to another thread. Sending the rows as objects would take as long
 * as writing them to SQLite.
 */
export interface PackedRows {
  readonly counters: {
    /**
     * The keys, joined by newlines, which no key contains. Posting one string to another thread is much faster than
     * posting each key separately.
     */
    readonly keys: string;
    readonly values: BigInt64Array;
    readonly revisions: Float64Array;
    readonly gone: readonly string[];
  };
  /**
   * The stored outcomes, and below them the sessions. `numbers` has {@link OUTCOME_NUMBERS} or {@link SESSION_NUMBERS}
   * values per row. A row's last value is the length of its data in `bytes`.
   */
  readonly outcomes: {
    readonly keys: readonly string[];
    readonly numbers: Float64Array;
    readonly gone: Float64Array;
  };
  readonly sessions: { readonly numbers: Float64Array; readonly gone: Float64Array };
  /** The encoded outcomes, followed by the stored responses of the sessions. */
  readonly bytes: Uint8Array;
}

/** The number of values per outcome in `PackedRows.outcomes.numbers`: serial, fingerprint, time and length. */
const OUTCOME_NUMBERS = 4;
/**
 * The number of values per session in `PackedRows.sessions.numbers`: id, time of last use, first unanswered sequence
 * number, hash and length.
 */
const SESSION_NUMBERS = 5;

export function packRows({ counters, outcomes, goneOutcomes, sessions }: UnwrittenRows): PackedRows {
  const parts: Uint8Array[] = [];
  const outcomeNumbers: number[] = [];
  for (const { serial, fingerprint, at, outcome } of outcomes.values()) {
    parts.push(outcome);
    outcomeNumbers.push(serial, fingerprint, at, outcome.length);
  }
  const sessionNumbers: number[] = [];
  const goneSessions: number[] = [];
  for (const [id, row] of sessions) {
    if (row === null) {
      goneSessions.push(id);
      continue;
    }
    const packed = packSessionOutcomes(row);
    parts.push(packed);
    sessionNumbers.push(id, row.usedAt, row.firstUnanswered, sessionRowHash(row), packed.length);
  }
  return {
    counters: packCounters(counters),
    outcomes: {
      keys: [...outcomes.keys()],
      numbers: Float64Array.from(outcomeNumbers),
      gone: Float64Array.from(goneOutcomes),
    },
    sessions: { numbers: Float64Array.from(sessionNumbers), gone: Float64Array.from(goneSessions) },
    bytes: joined(parts),
  };
}

function packCounters(counters: UnwrittenRows["counters"]): PackedRows["counters"] {
  const keys: string[] = [];
  const gone: string[] = [];
  const values = new BigInt64Array(counters.size);
  const revisions = new Float64Array(counters.size);
  for (const [key, row] of counters) {
    if ("deletedAt" in row) {
      gone.push(key);
      continue;
    }
    values[keys.length] = row.value;
    revisions[keys.length] = row.revision;
    keys.push(key);
  }
  return { keys: keys.join("\n"), values, revisions, gone };
}

function joined(parts: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}

/** Writes packed rows. The caller manages the transaction. */
export class RowWriter {
  readonly #sql: ReturnType<typeof prepareWrites>;

  constructor(database: Database) {
    this.#sql = prepareWrites(database);
  }

  write({ counters, outcomes, sessions, bytes }: PackedRows): void {
    const { putCounter, deleteCounter, deleteOutcome, putSession, deleteSession } = this.#sql;
    const { values, revisions } = counters;
    const keys = counters.keys === "" ? [] : counters.keys.split("\n");
    // Writing in key order halves the time that SQLite needs to find each row.
    for (const at of sortedIndexes(keys)) {
      const row: CounterRow = { key: keys[at] ?? "", value: values[at] ?? 0n, revision: revisions[at] ?? 0 };
      putCounter.run(row.key, row.value, row.revision, counterRowHash(row));
    }
    for (const key of counters.gone) deleteCounter.run(key);
    for (const serial of outcomes.gone) deleteOutcome.run(serial);
    for (const id of sessions.gone) deleteSession.run(id);
    let from = this.#putOutcomes(outcomes, bytes);
    const { numbers } = sessions;
    for (let at = 0; at < numbers.length; at += SESSION_NUMBERS) {
      const [id, usedAt, firstUnanswered, hash, length = 0] = numbers.subarray(at, at + SESSION_NUMBERS);
      putSession.run(id, usedAt, firstUnanswered, bytes.subarray(from, from + length), hash);
      from += length;
    }
  }

  /** Writes the outcome rows. Returns the offset in `bytes` at which the sessions' data starts. */
  #putOutcomes({ keys, numbers }: PackedRows["outcomes"], bytes: Uint8Array): number {
    let from = 0;
    for (const [index, key] of keys.entries()) {
      const at = index * OUTCOME_NUMBERS;
      const [serial = 0, fingerprint = 0, time = 0, length = 0] = numbers.subarray(at, at + OUTCOME_NUMBERS);
      const outcome = bytes.subarray(from, from + length);
      const hash = outcomeRowHash({ key, serial, fingerprint, at: time, outcome });
      this.#sql.putOutcome.run(serial, key, fingerprint, time, outcome, hash);
      from += length;
    }
    return from;
  }
}

/** Returns the indexes of `keys`, sorted by key. */
function sortedIndexes(keys: readonly string[]): readonly number[] {
  const indexes = keys.map((_, at) => at);
  return indexes.sort((a, b) => ((keys[a] ?? "") < (keys[b] ?? "") ? -1 : 1));
}

function prepareWrites(database: Database) {
  const write = (sql: string): Statement<unknown[]> => database.prepare(sql);
  return {
    // INSERT OR REPLACE is used because an upsert (ON CONFLICT DO UPDATE) would look up the row twice.
    putCounter: write("INSERT OR REPLACE INTO counters (key, value, revision, hash) VALUES (?, ?, ?, ?)"),
    deleteCounter: write("DELETE FROM counters WHERE key = ?"),
    putOutcome: write(
      "INSERT INTO outcomes (serial, key, fingerprint, at, outcome, hash) VALUES (?, ?, ?, ?, ?, ?)",
    ),
    deleteOutcome: write("DELETE FROM outcomes WHERE serial = ?"),
    putSession: write(
      "INSERT INTO sessions (id, used_at, first_unanswered, outcomes, hash) VALUES (?, ?, ?, ?, ?) ON CONFLICT (id) " +
        "DO UPDATE SET used_at = excluded.used_at, first_unanswered = excluded.first_unanswered, " +
        "outcomes = excluded.outcomes, hash = excluded.hash",
    ),
    deleteSession: write("DELETE FROM sessions WHERE id = ?"),
  };
}
