/** The table of expiries: of counters, of holds, and of the IDs of deleted counters. */

import { type Hash52, hash52 } from "../../../base/index.ts";
import { compareKeys } from "../../keys.ts";
import type { ExpiryRow, Totals } from "../../types.ts";
import { NOTHING_LEFT } from "../tables/id-sets.ts";
import { decodeInteger, type Range, type StoredRows, sortedPositions, type Table } from "../tables/table.ts";
import { TimedRows, type TimedTable } from "../tables/timed-rows.ts";

/**
 * The member of an expiry row that tracks a counter's generation of `once` IDs. It cannot be mistaken for the ID of a
 * hold, because IDs have no control characters.
 */
export const GENERATION = "\u0001";

export const EXPIRIES: Table<ExpiryRow, ExpiryChanges, ExpiryRows> = {
  name: "ends",
  format: 2,
  schema: `CREATE TABLE ends (
    key TEXT NOT NULL, member TEXT NOT NULL, amount INTEGER NOT NULL, at INTEGER NOT NULL, hash INTEGER NOT NULL,
    PRIMARY KEY (key, member)
  ) STRICT, WITHOUT ROWID;
  CREATE INDEX ends_by_time ON ends (at, hash);`,
  laterIndexes: `CREATE INDEX IF NOT EXISTS ends_by_time_and_key ON ends (at);
  CREATE INDEX IF NOT EXISTS holds_by_time ON ends (at) WHERE member > '${GENERATION}'`,
  columns: ["key", "member", "amount", "at"],
  keyColumns: 2,
  hasBigints: true,
  count: ({ ends }) => ends,
  decode([key, id, by, time]) {
    const at = decodeInteger(time);
    if (typeof key !== "string" || typeof id !== "string" || typeof by !== "bigint" || at === undefined)
      return undefined;
    if (id !== GENERATION) return id === "" ? { key, at } : { key, at, hold: { id, by } };
    const since = decodeInteger(by);
    return since === undefined ? undefined : { key, at, generation: { since } };
  },
  hash: expiryRowHash,
  open: (stored, totals) => new ExpiryRows(stored, totals),
  write({ keys, members, amounts, times, hashes }, writer) {
    const kept: number[] = [];
    for (const at of sortedPositions(keys)) {
      if (times[at] === -1) writer.delete(keys[at], members[at]);
      else kept.push(at);
    }
    writer.put(kept, (at, to) => to.push(keys[at], members[at], amounts[at], times[at], hashes[at]));
  },
};

const BY_TIME: Range<ExpiryRow> = { table: EXPIRIES, equal: [], order: ["at", "hash", "key", "member"] };
const BY_TIME_AND_KEY: Range<ExpiryRow> = { ...BY_TIME, order: ["at", "key", "member"] };
const BY_MEMBER: Range<ExpiryRow> = { table: EXPIRIES, equal: ["key"], order: ["member"] };
const ALL_HOLDS: Range<ExpiryRow> = {
  table: EXPIRIES,
  equal: [],
  above: ["member", GENERATION],
  order: ["key", "member"],
};
const HOLDS_BY_TIME: Range<ExpiryRow> = { ...ALL_HOLDS, order: ["at", "key", "member"] };
const DUE_BETWEEN: Range<ExpiryRow> = { table: EXPIRIES, equal: ["member"], order: ["at"], hasEnd: true };

const EXPIRY_TAG = 5;
const HOLD_TAG = 6;
const GENERATION_TAG = 7;

export function expiryRowHash({ key, at, hold, generation }: ExpiryRow): Hash52 {
  if (generation !== undefined) return hash52([GENERATION_TAG, key, at, generation.since]);
  if (hold === undefined) return hash52([EXPIRY_TAG, key, at]);
  return hash52([HOLD_TAG, key, at, hold.id, hold.by.toString()]);
}

/** Distinguishes the expiry rows of one key: "" for the counter's own expiry, the ID for a hold, or {@link GENERATION}. */
function expiryMember({ hold, generation }: ExpiryRow): string {
  return generation === undefined ? (hold?.id ?? "") : GENERATION;
}

interface ExpiryChanges {
  readonly keys: readonly string[];
  readonly members: readonly string[];
  /** The amount of a hold, the first revision of a generation, and otherwise 0. */
  readonly amounts: BigInt64Array;
  /** -1 for a deleted row. */
  readonly times: Float64Array;
  readonly hashes: Float64Array;
}

/** The memory for an unflushed row, apart from the text of its key and member. */
const ROW_BYTES = 240;
/** Stored holds are read at least this many at a time, because those with unflushed changes are skipped. */
const HOLDS_PAGE_MIN = 32;
/** About 5 MB. */
const WITHOUT_GENERATION_MAX = 65_536;
const NO_IDS: ReadonlySet<string> = new Set();

export class ExpiryRows {
  readonly #stored: StoredRows;
  readonly #rows: TimedRows<string, ExpiryRow>;
  /** The holds among `#rows` again, so that they are found behind any number of expired counters. */
  readonly #holds: TimedRows<string, ExpiryRow>;
  /** False in most clusters, which saves a read from the disk for each deleted counter. */
  #mayHaveGenerations: boolean;
  /** Keys that have no generation. In the other clusters, each event and each call with labels would otherwise read from the disk. */
  readonly #withoutGeneration = new Set<string>();
  /** For each set of IDs, the IDs whose holds have changed since the last flush began, and those of the running flush. */
  #dirtyHolds = new Map<string, Set<string>>();
  #flushingHolds = new Map<string, Set<string>>();

  constructor(stored: StoredRows, totals: Totals) {
    this.#stored = stored;
    this.#mayHaveGenerations = hasGenerations(stored, totals);
    const table: TimedTable<string, ExpiryRow> = {
      key: (row) => rowKey(row.key, expiryMember(row)),
      time: ({ at }) => at,
      rank: expiryRowHash,
      compare: (a, b) => compareKeys(a.key, b.key) || compareKeys(expiryMember(a), expiryMember(b)),
      bytes: (row) => ROW_BYTES + row.key.length + 2 * expiryMember(row).length,
      stored: (after, isByHash) =>
        isByHash
          ? stored.range(
              BY_TIME,
              after === undefined
                ? [-1, 0, "", ""]
                : [after.at, expiryRowHash(after), after.key, expiryMember(after)],
            )
          : stored.range(BY_TIME_AND_KEY, timeAndKey(after)),
    };
    this.#rows = new TimedRows(table);
    this.#holds = new TimedRows({
      ...table,
      rank: () => 0,
      stored: (after) => stored.range(HOLDS_BY_TIME, timeAndKey(after)),
    });
  }

  get dirtyRows(): number {
    return this.#rows.dirtyRows;
  }

  get unflushedBytes(): number {
    return this.#rows.unflushedBytes + this.#holds.unflushedBytes;
  }

  get bytes(): number {
    return this.unflushedBytes;
  }

  hold(set: string, id: string): ExpiryRow | undefined {
    return this.#get(set, id);
  }

  /** All holds in a set of IDs, sorted by ID. Undefined if more than `limit` are stored, or have unflushed changes. */
  holds(set: string, limit: number): readonly ExpiryRow[] | undefined {
    const dirty = this.#dirtyHolds.get(set) ?? NO_IDS;
    const flushing = this.#flushingHolds.get(set) ?? NO_IDS;
    if (dirty.size + flushing.size > limit) return undefined;
    // IDs have no control characters, so they sort after the members of a key's other expiry rows.
    const stored = this.#stored.range(BY_MEMBER, [set, GENERATION], limit + 1);
    if (stored.length > limit) return undefined;
    const changed = new Set([...dirty, ...flushing]);
    return stored
      .filter((row) => !changed.has(expiryMember(row)))
      .concat([...changed].flatMap((id) => this.hold(set, id) ?? []))
      .sort((a, b) => compareKeys(expiryMember(a), expiryMember(b)));
  }

  /** The first `limit` holds of a set whose IDs sort after `after`. Undefined if more than `changesMax` have unflushed changes. */
  holdsAfter(
    set: string,
    after: string | undefined,
    limit: number,
    changesMax: number,
  ): readonly ExpiryRow[] | undefined {
    const dirty = this.#dirtyHolds.get(set) ?? NO_IDS;
    const flushing = this.#flushingHolds.get(set) ?? NO_IDS;
    if (dirty.size + flushing.size > changesMax) return undefined;
    const changed = new Set([...dirty, ...flushing]);
    const start = after ?? GENERATION;
    const found = [...changed].flatMap((id) =>
      compareKeys(id, start) > 0 ? (this.hold(set, id) ?? []) : [],
    );
    for (let from = start, wanted = limit; wanted > 0;) {
      const page = this.#stored.range(BY_MEMBER, [set, from], Math.max(limit, HOLDS_PAGE_MIN));
      const current = page.filter((row) => !changed.has(expiryMember(row)));
      found.push(...current);
      const last = page.at(-1);
      wanted = last === undefined ? 0 : wanted - current.length;
      from = last === undefined ? from : expiryMember(last);
    }
    return found.sort((a, b) => compareKeys(expiryMember(a), expiryMember(b))).slice(0, limit);
  }

  /** Yields every hold once. The order depends on the flushes. */
  *allHolds(): Generator<ExpiryRow> {
    const dirty = this.#dirtyHolds;
    const flushing = this.#flushingHolds;
    for (const set of new Set([...dirty.keys(), ...flushing.keys()]))
      for (const id of new Set([...(dirty.get(set) ?? []), ...(flushing.get(set) ?? [])])) {
        const row = this.hold(set, id);
        if (row !== undefined) yield row;
      }
    for (let after = ["", ""]; ;) {
      const page = this.#stored.range(ALL_HOLDS, after);
      for (const row of page) {
        after = [row.key, expiryMember(row)];
        if (this.#rows.unflushed(rowKey(row.key, expiryMember(row))) === undefined) yield row;
      }
      if (page.length === 0) return;
    }
  }

  /**
   * The row that names the current set of a counter's `once` IDs. Undefined unless the counter was deleted with more
   * IDs than one log entry may remove.
   */
  generation(key: string): ExpiryRow | undefined {
    if (!this.#mayHaveGenerations || this.#withoutGeneration.has(key)) return undefined;
    const row = this.#get(key, GENERATION);
    if (this.#withoutGeneration.size === WITHOUT_GENERATION_MAX) this.#withoutGeneration.clear();
    if (row === undefined) this.#withoutGeneration.add(key);
    return row;
  }

  /** Replaces an existing row for the same counter, hold or generation. */
  put(row: ExpiryRow): void {
    if (row.generation !== undefined) this.#mayHaveGenerations = true;
    if (row.generation !== undefined) this.#withoutGeneration.delete(row.key);
    this.#rows.put(row);
    if (row.hold !== undefined) this.#holds.put(row);
    this.#markHold(row);
  }

  delete(row: ExpiryRow): void {
    this.#rows.delete(row);
    if (row.hold !== undefined) this.#holds.delete(row);
    this.#markHold(row);
  }

  #markHold({ key, hold }: ExpiryRow): void {
    if (hold !== undefined)
      this.#dirtyHolds.set(key, (this.#dirtyHolds.get(key) ?? new Set<string>()).add(hold.id));
  }

  /**
   * Sets the order of rows with equal times. Entries without a work limit need the order of the hashes, in which removing a million daily
   * counters writes a page for each. Neighbouring keys share their pages.
   */
  sortBy(order: "hash" | "key"): void {
    this.#rows.useRanks(order === "hash");
  }

  /** The first `limit` rows that are due by `time`. */
  upTo(time: number, limit: number): readonly ExpiryRow[] {
    return this.#rows.upTo(time, limit);
  }

  first(): ExpiryRow | undefined {
    return this.#rows.first();
  }

  /** The first hold by time, set and ID. */
  firstHold(): ExpiryRow | undefined {
    return this.#holds.first();
  }

  beginFlush(): ExpiryChanges {
    const changes = this.#rows.beginFlush();
    this.#holds.beginFlush();
    this.#flushingHolds = this.#dirtyHolds;
    this.#dirtyHolds = new Map();
    const amounts = new BigInt64Array(changes.length);
    const times = new Float64Array(changes.length);
    const hashes = new Float64Array(changes.length);
    changes.forEach(({ row: { hold, generation }, isDeleted, time, rank }, at) => {
      amounts[at] = generation === undefined ? (hold?.by ?? 0n) : BigInt(generation.since);
      times[at] = isDeleted ? -1 : time;
      hashes[at] = rank;
    });
    const keys = changes.map(({ row }) => row.key);
    return { keys, members: changes.map(({ row }) => expiryMember(row)), amounts, times, hashes };
  }

  endFlush(): void {
    this.#rows.endFlush();
    this.#holds.endFlush();
    this.#flushingHolds = new Map();
  }

  #get(key: string, member: string): ExpiryRow | undefined {
    const change = this.#rows.unflushed(rowKey(key, member));
    if (change === undefined) return this.#stored.get(EXPIRIES, key, member);
    return change.isDeleted ? undefined : change.row;
  }
}

function timeAndKey(row: ExpiryRow | undefined): readonly [number, string, string] {
  return row === undefined ? [-1, "", ""] : [row.at, row.key, expiryMember(row)];
}

function hasGenerations(stored: StoredRows, { ends, time }: Totals): boolean {
  const hasOne = (from: number, to: number): boolean =>
    stored.range(DUE_BETWEEN, [GENERATION, from - 1, to + 1], 1).length > 0;
  // A generation's row is either due or never due, so the index on the time finds it without a scan of the table.
  return ends > 0 && (hasOne(NOTHING_LEFT, NOTHING_LEFT) || hasOne(0, Math.max(1, time)));
}

function rowKey(key: string, member: string): string {
  return member === "" ? key : `${key}\0${member}`;
}
