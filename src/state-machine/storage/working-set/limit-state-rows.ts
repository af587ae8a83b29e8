/** The state of sliding windows and buckets, and the other rows of the limiter that expire. No row is a counter. */

import { type Hash52, hash52 } from "../../../base/index.ts";
import { compareKeys } from "../../keys.ts";
import { decodeInteger, type Range, type StoredRows, sortedPositions, type Table } from "../tables/table.ts";
import { TimedRows } from "../tables/timed-rows.ts";

export const LIMIT_STATES: Table<LimitState, StateChanges, LimitStateRows> = {
  name: "limit_states",
  format: 4,
  schema: `CREATE TABLE limit_states (
    key TEXT PRIMARY KEY, since INTEGER NOT NULL, used INTEGER NOT NULL, rest INTEGER NOT NULL, rate INTEGER NOT NULL,
    at INTEGER NOT NULL, hash INTEGER NOT NULL
  ) STRICT, WITHOUT ROWID;
  CREATE INDEX limit_states_by_time ON limit_states (at);`,
  columns: ["key", "since", "used", "rest", "rate", "at"],
  keyColumns: 1,
  hasBigints: true,
  count: ({ limitStates = 0 }) => limitStates,
  decode([key, start, used, rest, rate, time]) {
    const since = decodeInteger(start);
    const at = decodeInteger(time);
    const isValid =
      typeof key === "string" &&
      typeof used === "bigint" &&
      typeof rest === "bigint" &&
      typeof rate === "bigint";
    return isValid && since !== undefined && at !== undefined
      ? { key, since, used, rest, rate, at }
      : undefined;
  },
  hash: stateHash,
  open: (stored) => new LimitStateRows(stored),
  write({ deleted, keys, amounts, numbers }, writer) {
    for (const key of deleted) writer.delete(key);
    writer.put(sortedPositions(keys), (at, to) => {
      const first = 3 * at;
      to.push(keys[at], numbers[first], amounts[first], amounts[first + 1], amounts[first + 2]);
      to.push(numbers[first + 1], numbers[first + 2]);
    });
  },
};

const BY_TIME: Range<LimitState> = { table: LIMIT_STATES, equal: [], order: ["at", "key"] };
const BY_KEY: Range<LimitState> = { table: LIMIT_STATES, equal: [], order: ["key"], hasEnd: true };

/** Ends the key of the row that has the offset of a reset. The key begins with the name of a policy. */
export const OFFSET_SUFFIX: string = "\u0001offset";

function stateHash({ key, since, used, rest, rate = 0n, at }: LimitState): Hash52 {
  return hash52(["limit_states", key, since, `${used} ${rest} ${rate}`, at]);
}

/** The memory for an unflushed row, apart from its key. */
const ROW_BYTES = 280;

interface StateChanges {
  readonly deleted: readonly string[];
  readonly keys: readonly string[];
  /** `used`, `rest` and `rate` of each row. */
  readonly amounts: BigInt64Array;
  /** `since`, `at` and the hash of each row. */
  readonly numbers: Float64Array;
}

export class LimitStateRows {
  readonly #stored: StoredRows;
  readonly #rows: TimedRows<string, LimitState>;
  /** False until the first row. Fixed windows and periods rarely have one, and would read the disk for each check. */
  #mayHaveRows: boolean;
  /** The latest read from the disk, because a check reads its row again when it stores it. */
  #latest: { readonly key: string; readonly row: LimitState | undefined } | undefined;
  /** Whether the disk has a row for any subject of a policy. Each check of a quota would otherwise look for an offset. */
  readonly #policiesWithRows = new Map<string, boolean>();

  constructor(stored: StoredRows) {
    this.#stored = stored;
    this.#mayHaveRows = stored.hasRows(LIMIT_STATES);
    this.#rows = new TimedRows({
      key: ({ key }) => key,
      time: ({ at }) => at,
      rank: () => 0,
      compare: (a, b) => compareKeys(a.key, b.key),
      bytes: ({ key }) => ROW_BYTES + key.length,
      stored: (after) => stored.range(BY_TIME, after === undefined ? [-1, ""] : [after.at, after.key]),
    });
  }

  get dirtyRows(): number {
    return this.#rows.dirtyRows;
  }

  get unflushedBytes(): number {
    return this.#rows.unflushedBytes;
  }

  get bytes(): number {
    return this.unflushedBytes;
  }

  /** Returns the row even if it has expired. */
  get(key: string): LimitState | undefined {
    if (!this.#mayHaveRows) return undefined;
    const change = this.#rows.unflushed(key);
    if (change !== undefined) return change.isDeleted ? undefined : change.row;
    if (key.endsWith(OFFSET_SUFFIX) && !this.#hasStoredRows(key.slice(0, key.indexOf(":")))) return undefined;
    if (this.#latest?.key !== key) this.#latest = { key, row: this.#stored.get(LIMIT_STATES, key) };
    return this.#latest.row;
  }

  #hasStoredRows(policy: string): boolean {
    let hasRows = this.#policiesWithRows.get(policy);
    if (hasRows === undefined) {
      // The semicolon follows the colon in ASCII.
      hasRows = this.#stored.range(BY_KEY, [`${policy}:`, `${policy};`], 1).length > 0;
      this.#policiesWithRows.set(policy, hasRows);
    }
    return hasRows;
  }

  put(row: LimitState): void {
    this.#mayHaveRows = true;
    this.#rows.put(row);
  }

  delete(row: LimitState): void {
    this.#rows.delete(row);
  }

  /** At most `limit` rows that are due by `time`, sorted by their time and then by key. */
  upTo(time: number, limit: number): readonly LimitState[] {
    return this.#rows.upTo(time, limit);
  }

  first(): LimitState | undefined {
    return this.#rows.first();
  }

  unflushedUpTo(time: number): readonly LimitState[] {
    return this.#rows.unflushedUpTo(time);
  }

  /** The rows on the disk that follow a position in the order of {@link upTo}. They may have changed since. */
  storedAfter({ at, key }: Pick<LimitState, "at" | "key">, limit: number): readonly LimitState[] {
    return this.#stored.range(BY_TIME, [at, key], limit);
  }

  beginFlush(): StateChanges {
    const changes = this.#rows.beginFlush();
    const kept = changes.filter(({ isDeleted }) => !isDeleted).map(({ row }) => row);
    const amounts = new BigInt64Array(3 * kept.length);
    const numbers = new Float64Array(3 * kept.length);
    let at = 0;
    for (const row of kept) {
      amounts[at] = row.used;
      numbers[at++] = row.since;
      amounts[at] = row.rest;
      numbers[at++] = row.at;
      amounts[at] = row.rate ?? 0n;
      numbers[at++] = stateHash(row);
    }
    const deleted = changes.filter(({ isDeleted }) => isDeleted).map(({ row }) => row.key);
    return { deleted, keys: kept.map(({ key }) => key), amounts, numbers };
  }

  endFlush(): void {
    this.#latest = undefined;
    this.#policiesWithRows.clear();
    this.#rows.endFlush();
  }
}

/** A row with limiter state that is not a count. meters.ts defines the meaning of its numbers. */
export interface LimitState {
  readonly key: string;
  readonly since: number;
  readonly used: bigint;
  readonly rest: bigint;
  readonly rate?: bigint;
  /** When the row expires, ms since 1970. */
  readonly at: number;
}
