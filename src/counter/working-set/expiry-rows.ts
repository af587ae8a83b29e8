/** The table of expiries: the stored rows together with their unflushed changes. */

import { expiryRowHash } from "../digest.ts";
import { compareKeys } from "../key-order.ts";
import type { ExpiryRow } from "../types.ts";
import { type ExpiryChanges, expiryMember, GENERATION, type StoredRows } from "./stored-rows.ts";
import { TimedRows } from "./timed-rows.ts";

/** The memory for an unflushed row, apart from the text of its key and member. */
const ROW_BYTES = 240;
const NO_IDS: ReadonlySet<string> = new Set();

export class ExpiryRows {
  readonly #stored: StoredRows;
  readonly #rows: TimedRows<string, ExpiryRow>;
  /** False in most clusters, which saves a read from the disk for each deleted counter. */
  #mayHaveGenerations: boolean;
  /** For each set of IDs, the IDs whose holds have changed since the last flush began, and those of the running flush. */
  #dirtyHolds = new Map<string, Set<string>>();
  #flushingHolds = new Map<string, Set<string>>();

  constructor(stored: StoredRows) {
    this.#stored = stored;
    this.#mayHaveGenerations = stored.hasGenerations();
    this.#rows = new TimedRows({
      key: (row) => rowKey(row.key, expiryMember(row)),
      time: ({ at }) => at,
      rank: expiryRowHash,
      compare: (a, b) => compareKeys(a.key, b.key) || compareKeys(expiryMember(a), expiryMember(b)),
      bytes: (row) => ROW_BYTES + row.key.length + 2 * expiryMember(row).length,
      stored: (after) => stored.expiries(after),
    });
  }

  get dirtyRows(): number {
    return this.#rows.dirtyRows;
  }

  get unflushedBytes(): number {
    return this.#rows.unflushedBytes;
  }

  /** The row of the hold (a temporary add) with this ID; undefined if there is no such hold. */
  hold(set: string, id: string): ExpiryRow | undefined {
    return this.#get(set, id);
  }

  /** All holds in a set of IDs, sorted by ID. Undefined if more than `limit` are stored, or have unflushed changes. */
  holds(set: string, limit: number): readonly ExpiryRow[] | undefined {
    const [dirty = NO_IDS, flushing = NO_IDS] = [this.#dirtyHolds.get(set), this.#flushingHolds.get(set)];
    if (dirty.size + flushing.size > limit) return undefined;
    const stored = this.#stored.holds(set, limit + 1);
    if (stored.length > limit) return undefined;
    const changed = new Set([...dirty, ...flushing]);
    return stored
      .filter((row) => !changed.has(expiryMember(row)))
      .concat([...changed].flatMap((id) => this.hold(set, id) ?? []))
      .sort((a, b) => compareKeys(expiryMember(a), expiryMember(b)));
  }

  /**
   * The row that names the current set of a counter's `once` IDs. Undefined unless the counter was deleted with more
   * IDs than one log entry may remove.
   */
  generation(key: string): ExpiryRow | undefined {
    return this.#mayHaveGenerations ? this.#get(key, GENERATION) : undefined;
  }

  /** Replaces an existing row for the same counter, hold or generation. */
  put(row: ExpiryRow): void {
    if (row.generation !== undefined) this.#mayHaveGenerations = true;
    this.#rows.put(row);
    this.#markHold(row);
  }

  delete(row: ExpiryRow): void {
    this.#rows.delete(row);
    this.#markHold(row);
  }

  #markHold({ key, hold }: ExpiryRow): void {
    if (hold !== undefined)
      this.#dirtyHolds.set(key, (this.#dirtyHolds.get(key) ?? new Set<string>()).add(hold.id));
  }

  /** At most `limit` rows that are due by `time`, sorted by their time and then by `expiryRowHash`. */
  upTo(time: number, limit: number): readonly ExpiryRow[] {
    return this.#rows.upTo(time, limit);
  }

  /** The earliest time of any row; undefined if the table is empty. */
  firstTime(): number | undefined {
    return this.#rows.first()?.at;
  }

  beginFlush(): ExpiryChanges {
    const changes = this.#rows.beginFlush();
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
    this.#flushingHolds = new Map();
  }

  #get(key: string, member: string): ExpiryRow | undefined {
    const change = this.#rows.unflushed(rowKey(key, member));
    if (change === undefined) return this.#stored.expiry(key, member);
    return change.isDeleted ? undefined : change.row;
  }
}

function rowKey(key: string, member: string): string {
  return member === "" ? key : `${key}\0${member}`;
}
