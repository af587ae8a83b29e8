/**
 * Reads counters as clients see them, in key order: expired counters and small values are hidden, and the others
 * include their expiry time.
 */

import type { Database } from "better-sqlite3";
import {
  type Columns,
  type CounterRow,
  EXPIRIES,
  type ExpiryRow,
  GENERATION,
  idSetName,
  isVisible,
  type Totals,
  unpackArray,
} from "../../state-machine/index.ts";
import { lowerBound, upperBound } from "./scan.ts";
import { type RowQuery, type RowReader, selectRows } from "./sqlite-rows.ts";

interface Statements {
  readonly one: RowQuery;
  readonly all: RowQuery;
  readonly range: RowQuery;
}

const PLAIN = "SELECT c.key, c.value, c.revision, c.hash FROM counters c";
const WITH_EXPIRY =
  "SELECT c.key, c.value, c.revision, c.hash, e.at, e.hash FROM counters c LEFT JOIN ends e ON e.key = c.key AND e.member = ''";
/** SQLite skips hidden rows much faster than JavaScript, but cannot be interrupted. It therefore returns a sample of them. */
const IS_SAMPLE = "c.hash % 128 = 0";

/** Leaves out small values unless the parameter is 1. Without small values, no row is filtered, so that damage is noticed. */
export const IS_KEPT = "(? OR revision > 0)";
/** No UTF-8 text has this byte. */
export const AFTER_ALL_KEYS: Buffer = Buffer.of(0xff);

export class VisibleCounters {
  readonly #database: Database;
  readonly #reader: RowReader;
  readonly #onSkip: (() => void) | undefined;
  #plain: Statements | undefined;
  /**
   * The statements that join the expiry table `ends`. They are prepared lazily, because that table does not exist until
   * the first expiry is stored.
   */
  #withExpiry: Statements | undefined;

  /** @param onSkip - called regularly while hidden rows are skipped. It may throw to end the read. */
  constructor(database: Database, reader: RowReader, onSkip?: () => void) {
    this.#database = database;
    this.#reader = reader;
    this.#onSkip = onSkip;
  }

  row(key: string, totals: Totals): CounterRow | undefined {
    const columns = this.#for(totals).one.get(key);
    const row = columns && this.#reader.counter(columns);
    return isVisible(row, totals.time) && row.type === undefined ? row : undefined;
  }

  /** Lazily yields the counters whose key starts with `prefix` and sorts after `after`. */
  *rows(prefix: string, after: string | undefined, totals: Totals, withSmall = false): Generator<CounterRow> {
    for (const row of this.#range(prefix, after, totals, withSmall)) {
      if (isVisible(row, totals.time) && (withSmall || row.type === undefined)) yield row;
      else this.#onSkip?.();
    }
  }

  /** Like {@link rows}, but with all expired counters and at least a sample of the small values, so that the caller can limit its work. */
  withHidden(
    prefix: string,
    after: string | undefined,
    totals: Totals,
    withSmall: boolean,
  ): Iterable<CounterRow> {
    return this.#range(prefix, after, { ...totals, time: -1 }, withSmall);
  }

  *#range(
    prefix: string,
    after: string | undefined,
    totals: Totals,
    withSmall: boolean,
  ): Generator<CounterRow> {
    const filter = [Number(withSmall || !totals.smallValues), ...(totals.ends === 0 ? [] : [totals.time])];
    const from = lowerBound(prefix, after);
    const before = upperBound(prefix);
    const { all, range } = this.#for(totals);
    const found =
      before === undefined ? all.iterate(...filter, from) : range.iterate(...filter, from, before);
    for (const columns of found) yield this.#reader.counter(columns);
  }

  /** Lazily yields the holds in a counter's current set of IDs, sorted by ID. */
  *holds(key: string, { ends }: Totals): Generator<ExpiryRow> {
    if (ends === 0) return;
    const read = (where: string): RowQuery =>
      selectRows(this.#database, EXPIRIES, `WHERE key = ? AND ${where}`);
    const generation = read("member = ?").get(key, GENERATION);
    const set = idSetName(key, generation && this.#reader.row(EXPIRIES, generation));
    for (const columns of read("member > ? ORDER BY member").iterate(set, GENERATION))
      yield this.#reader.row(EXPIRIES, columns);
  }

  /** Lazily yields the small values whose keys start with `prefix`. */
  *smallValues(prefix: string, { smallValues, time }: Totals): Generator<[key: string, value: string]> {
    if (!smallValues) return;
    const select =
      "SELECT iif(EXISTS (SELECT 1 FROM ends e WHERE e.key = s.key AND e.member = '' AND e.at <= ?), NULL, key), value " +
      "FROM small_values s WHERE key >= ? AND key < CAST(? AS TEXT)";
    const rows = this.#database.prepare<unknown[], [string | null, Uint8Array]>(select).raw();
    for (const [key, value] of rows.iterate(time, prefix, upperBound(prefix) ?? AFTER_ALL_KEYS)) {
      if (key === null) this.#onSkip?.();
      else yield [key, String(unpackArray(value)[0])];
    }
  }

  /** The number of counters and small values with a prefix, which must not be empty. */
  count(prefix: string, { ends, time }: Totals): number {
    const count = (from: string, ...values: readonly number[]): number => {
      const select = `SELECT count(*) FROM ${from} key >= ? AND key < CAST(? AS TEXT)`;
      return Number(
        this.#database
          .prepare(select)
          .pluck()
          .get(...values, prefix, upperBound(prefix)),
      );
    };
    return count("counters WHERE") - (ends === 0 ? 0 : count("ends WHERE member = '' AND at <= ? AND", time));
  }

  #for({ ends }: Totals): Statements {
    if (ends === 0) {
      this.#plain ??= this.#prepare(PLAIN, [IS_KEPT]);
      return this.#plain;
    }
    this.#withExpiry ??= this.#prepare(WITH_EXPIRY, [IS_KEPT, "e.at IS NULL OR e.at > ?"]);
    return this.#withExpiry;
  }

  #prepare(select: string, conditions: readonly string[]): Statements {
    // With a term for each condition, SQLite skips a small value before it looks up the expiry.
    const filter = conditions.map((condition) => `(${condition} OR ${IS_SAMPLE})`).join(" AND ");
    const read = (where: string): RowQuery =>
      this.#database.prepare<unknown[], Columns>(`${select} WHERE ${where}`).raw().safeIntegers();
    return {
      one: read("c.key = +?"),
      all: read(`${filter} AND c.key >= ? ORDER BY c.key`),
      range: read(`${filter} AND c.key >= ? AND c.key < CAST(? AS TEXT) ORDER BY c.key`),
    };
  }
}
