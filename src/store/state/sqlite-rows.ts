/**
 * Decodes and verifies the rows of state.db. Each row stores its own hash, and a mismatch means
 * corruption.
 */

import type { Database, Statement } from "better-sqlite3";
import type { Hash52 } from "../../base/index.ts";
import {
  type CounterRow,
  counterRowHash,
  type ExpiryRow,
  expiryRowHash,
  GENERATION,
  idRowHash,
  outcomeRowHash,
  type RememberedOutcome,
  type SessionRow,
  type SettingRow,
  sessionRowHash,
  settingRowHash,
  unpackResponses,
} from "../../counter/index.ts";
import { type CorruptionError, stateDamage } from "../errors.ts";

/** The column values of one row, in the order in which they were selected. In a damaged file they can have any type. */
export type Columns = readonly unknown[];

/** Decodes the rows of one database file. Every decoding method throws {@link CorruptionError} for a damaged row. */
export class RowReader {
  readonly #file: string;

  /** @param file - the path of the database, used in error messages. */
  constructor(file: string) {
    this.#file = file;
  }

  /**
   * Decodes a counter.
   * @param columns - key, value, revision and hash, optionally followed by the expiry time and the expiry row's hash.
   * They must be read with `safeIntegers`.
   */
  counter(columns: Columns): CounterRow {
    const [key, value, revision, hash, at, expiryHash] = columns;
    const typed = typeof key === "string" && typeof value === "bigint";
    if (!typed || typeof revision !== "bigint") throw this.#damage("counters", key);
    const row: CounterRow = { key, value, revision: Number(revision) };
    this.#check("counters", key, hash, counterRowHash(row));
    if (at === undefined || at === null) return row;
    return { ...row, expiresAt: this.expiry([key, "", 0n, at, expiryHash]).at };
  }

  /** @param columns - key, member, amount, at, hash. Must be read with `safeIntegers`. */
  expiry(columns: Columns): ExpiryRow {
    const [key, id, by, at, hash] = columns;
    const typed = typeof key === "string" && typeof id === "string";
    if (!typed || typeof by !== "bigint") throw this.#damage("ends", key);
    const expiry = { key, at: this.#integer("ends", key, at) };
    let row: ExpiryRow = expiry;
    if (id === GENERATION) row = { ...expiry, generation: { since: this.#integer("ends", key, by) } };
    else if (id !== "") row = { ...expiry, hold: { id, by } };
    this.#check("ends", key, hash, expiryRowHash(row));
    return row;
  }

  /**
   * Decodes one of a counter's `once` IDs (the IDs that deduplicate increments).
   * @param columns - key, member, hash.
   */
  id(columns: Columns): { readonly set: string; readonly id: string } {
    const [set, id, hash] = columns;
    if (typeof set !== "string" || typeof id !== "string") throw this.#damage("members", set);
    this.#check("members", set, hash, idRowHash(set, id));
    return { set, id };
  }

  /** @param columns - serial, key, fingerprint, at, outcome, hash. */
  outcome(columns: Columns): RememberedOutcome {
    const [serial, key, fingerprint, at, outcome, hash] = columns;
    if (typeof key !== "string" || !(outcome instanceof Uint8Array)) throw this.#damage("outcomes", key);
    const row: RememberedOutcome = {
      key,
      fingerprint: this.#integer("outcomes", key, fingerprint),
      at: this.#integer("outcomes", key, at),
      serial: this.#integer("outcomes", key, serial),
      outcome,
    };
    this.#check("outcomes", key, hash, outcomeRowHash(row));
    return row;
  }

  /** @param columns - id, used_at, first_unanswered, outcomes, hash. */
  session(columns: Columns): SessionRow {
    const [id, usedAt, firstUnanswered, packed, hash] = columns;
    const unpacked = packed instanceof Uint8Array ? unpackResponses(packed) : undefined;
    if (unpacked === undefined) throw this.#damage("sessions", id);
    const row: SessionRow = {
      id: this.#integer("sessions", id, id),
      usedAt: this.#integer("sessions", id, usedAt),
      firstUnanswered: this.#integer("sessions", id, firstUnanswered),
      ...unpacked,
    };
    this.#check("sessions", id, hash, sessionRowHash(row));
    return row;
  }

  /** @param columns - name, value, hash. */
  setting(columns: Columns): SettingRow {
    const [name, value, hash] = columns;
    if (typeof name !== "string" || typeof value !== "string") throw this.#damage("settings", name);
    const row: SettingRow = { name, value };
    this.#check("settings", name, hash, settingRowHash(row));
    return row;
  }

  /** The error for a row that has disappeared. */
  missing(table: string, key: unknown): CorruptionError {
    return stateDamage(this.#file, `a row of ${table} (${JSON.stringify(String(key))}) is gone`);
  }

  /**
   * Returns a column's value after checking that it is an integer. A row's hash ignores fractions, so it would not
   * reveal a number that damage has made fractional.
   */
  #integer(table: string, key: unknown, column: unknown): number {
    const value = typeof column === "bigint" ? Number(column) : column;
    if (typeof value !== "number" || !Number.isSafeInteger(value)) throw this.#damage(table, key);
    return value;
  }

  #check(table: string, key: unknown, stored: unknown, computed: Hash52): void {
    if (Number(stored) !== computed) throw this.#damage(table, key);
  }

  #damage(table: string, key: unknown): CorruptionError {
    const found = `a row of ${table} (${JSON.stringify(String(key))}) does not match its hash`;
    return stateDamage(this.#file, found);
  }
}

/*
 * Paged reads of `counters` and `outcomes`, the two tables that can hold a million rows. Reading row by row through the
 * SQLite binding takes twice as long, and four times as long for rows with blobs, because each blob becomes a buffer.
 */

/**
 * The number of rows read per query, chosen so that one query takes at most about 12 MiB of memory. The largest row is
 * the stored outcome of a full batch of operations, which takes about 20 KiB, plus 40 KiB while it is hex-encoded.
 */
export const PAGE_ROWS = 200;

/**
 * Yields the columns for `RowReader.counter`, in key order.
 * @param expected - the expected number of rows. At most one more is returned, because a damaged file
 *   could yield rows forever.
 */
export function counterRows(database: Database, expected: number): Iterable<Columns> {
  const select = "SELECT key, value, revision, hash FROM counters";
  return paged(database, { select, by: "key", asBigints: true, most: expected + 1 }, (row) => row);
}

/**
 * Yields the columns for `RowReader.outcome`, sorted by serial number.
 * @param expected - the expected number of rows, as in {@link counterRows}.
 */
export function outcomeRows(database: Database, expected: number): Iterable<Columns> {
  const table = { select: SELECT_OUTCOMES, by: "serial", asBigints: false, most: expected + 1 };
  return paged(database, table, withBytes);
}

/**
 * Selects the columns for {@link withBytes}. The digits are NULL unless `outcome` is a blob, so that the row is reported
 * as damaged. hex() alone would hide that a blob has turned into text, because it returns the same digits for both.
 */
export const SELECT_OUTCOMES =
  "SELECT serial, key, fingerprint, at, iif(typeof(outcome) = 'blob', hex(outcome), NULL), hash FROM outcomes";

/** Converts a row of {@link SELECT_OUTCOMES} to the columns for `RowReader.outcome`. */
export function withBytes([serial, key, fingerprint, at, digits, hash]: Columns): Columns {
  const outcome = typeof digits === "string" ? Buffer.from(digits, "hex") : null;
  return [serial, key, fingerprint, at, outcome, hash];
}

interface PagedTable {
  readonly select: string;
  /** The column to sort and page by. It must be the first one selected. */
  readonly by: string;
  readonly asBigints: boolean;
  /** The maximum number of rows to return. */
  readonly most: number;
}

function* paged(
  database: Database,
  { select, by, asBigints, most }: PagedTable,
  read: (columns: Columns) => Columns,
): Generator<Columns> {
  const page = (where: string): Statement<unknown[], Columns> =>
    database
      .prepare<unknown[], Columns>(`${select} ${where} ORDER BY ${by} LIMIT ${PAGE_ROWS}`)
      .raw()
      .safeIntegers(asBigints);
  const next = page(`WHERE ${by} > ?`);
  let left = most;
  // The first page has no lower bound, because a damaged file may have rows below the lowest valid
  // key.
  for (let rows = page("").all(); left > 0 && rows.length > 0; rows = next.all(rows.at(-1)?.[0])) {
    yield* rows.slice(0, left).map(read);
    left -= rows.length;
  }
}
