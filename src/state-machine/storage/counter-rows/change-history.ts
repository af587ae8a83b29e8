/**
 * Keeps the latest changes of counters in memory, for clients that watch counters. The oldest changes are dropped when
 * there are too many, and a client that missed them must reread its counters.
 *
 * Recording a change only appends it to columns. Changes that a later change of the same counter has made obsolete are
 * removed when the columns are full.
 *
 * A counter that becomes a small value counts as deleted. The history has no other changes of small values.
 */

import { assert } from "../../../base/index.ts";
import type { CounterRows } from "./counter-rows.ts";

/** The history has the latest change of at least this many counters. */
const COUNTERS_KEPT = 65_536;
const CAPACITY_MIN = 16;

/* The values of the `kinds` column. */
const CHANGED = 0;
const DELETED = 1;
const EXPIRED = 2;

export interface CounterChange {
  readonly key: string;
  /** 0 if the counter was deleted. */
  readonly value: bigint;
  readonly revision: number;
  readonly deleted: boolean;
  /** The part of `value` that is held. The query adds it, because the history does not store it. */
  readonly held?: bigint;
  /** Set if the counter was deleted because it expired. */
  readonly expired?: true;
}

export interface ChangesPage {
  /** In revision order, and at most one for each counter. */
  readonly changes: readonly CounterChange[];
  /** `changes` is complete up to this revision. */
  readonly upTo: number;
  readonly revision: number;
  /** The history is complete for all revisions after this one. */
  readonly since: number;
}

export class ChangeHistory {
  readonly #rows: CounterRows;
  readonly #kept: number;
  readonly #keys: string[] = [];
  /** The slot that each counter had when it changed. The counter may have been evicted since. */
  #slots = new Int32Array(CAPACITY_MIN);
  #values = new BigInt64Array(CAPACITY_MIN);
  #revisions = new Float64Array(CAPACITY_MIN);
  #kinds = new Uint8Array(CAPACITY_MIN);
  #length = 0;
  #since: number;
  #latestSmallDeletion = 0;

  /** @param since - the state's revision when the history starts. */
  constructor(rows: CounterRows, since: number, kept: number = COUNTERS_KEPT) {
    this.#rows = rows;
    this.#since = since;
    this.#kept = kept;
  }

  /** Records the current state of a row. Changes must be recorded in revision order. */
  record(slot: number, hasExpired: boolean): void {
    if (this.#length >= 2 * this.#kept) this.#compact();
    if (this.#length === this.#slots.length) this.#grow();
    const rows = this.#rows;
    const at = this.#length++;
    this.#keys[at] = rows.key(slot) as string;
    this.#slots[at] = slot;
    this.#values[at] = rows.value(slot);
    this.#revisions[at] = rows.revision(slot);
    const isCounter = rows.exists(slot) && rows.type(slot) === undefined;
    this.#kinds[at] = isCounter ? CHANGED : hasExpired && !rows.exists(slot) ? EXPIRED : DELETED;
  }

  recordSmallDeletion(revision: number): void {
    this.#latestSmallDeletion = Math.max(this.#latestSmallDeletion, revision);
  }

  /** Whether a small value of any key was deleted after revision `after`. */
  hasSmallDeletion(after: number): boolean {
    return this.#latestSmallDeletion > after;
  }

  /**
   * Returns the changes of up to `limit` counters after revision `after`.
   * @param revision - the state's current revision.
   */
  after(after: number, limit: number, revision: number): ChangesPage {
    assert(Number.isSafeInteger(limit) && limit > 0, "changes: the limit is at least 1");
    const since = this.#since;
    if (after < since) return { changes: [], upTo: after, revision, since };
    const found = new Map<string, CounterChange>();
    let upTo = after;
    for (let at = this.#firstAfter(after); at < this.#length; at++) {
      if (this.#latestRevision(at) > (this.#revisions[at] as number)) continue;
      const change = this.#change(at);
      // The row of an evicted counter cannot show that a change is obsolete, so the counter may come up again.
      found.delete(change.key);
      if (found.size === limit) return { changes: [...found.values()], upTo, revision, since };
      found.set(change.key, change);
      upTo = change.revision;
    }
    return { changes: [...found.values()], upTo: revision, revision, since };
  }

  /** Whether one of the keys has changed after revision `after`, or the history does not reach back that far. */
  mayInclude(keys: ReadonlySet<string>, after: number): boolean {
    for (let at = this.#firstAfter(after); at < this.#length; at++)
      if (keys.has(this.#keys[at] as string)) return true;
    return after < this.#since;
  }

  #change(at: number): CounterChange {
    const change = {
      key: this.#keys[at] as string,
      value: this.#values[at] as bigint,
      revision: this.#revisions[at] as number,
      deleted: this.#kinds[at] !== CHANGED,
    };
    return this.#kinds[at] === EXPIRED ? { ...change, expired: true } : change;
  }

  /** The current revision of the counter at this position of the history, or 0 if it is not in memory or is a small value. */
  #latestRevision(at: number): number {
    const before = this.#slots[at] as number;
    const revision = this.#revisions[at] as number;
    // No two counters share a revision, so this saves comparing the key in the most common case.
    if (this.#rows.revision(before) === revision) return revision;
    const key = this.#keys[at] as string;
    const slot = this.#rows.key(before) === key ? before : this.#rows.find(key);
    return slot < 0 || this.#rows.type(slot) !== undefined ? 0 : this.#rows.revision(slot);
  }

  /** Returns the position of the first change after `revision`. */
  #firstAfter(revision: number): number {
    let low = 0;
    let high = this.#length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#revisions[middle] as number) > revision) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  /** Keeps only the latest change of each of the most recently changed counters. */
  #compact(): void {
    const evicted = new Set<string>();
    const positions: number[] = [];
    for (let at = this.#length - 1; at >= 0; at--) {
      const latest = this.#latestRevision(at);
      if (latest > (this.#revisions[at] as number)) continue;
      if (latest === 0) {
        if (evicted.has(this.#keys[at] as string)) continue;
        evicted.add(this.#keys[at] as string);
      }
      if (positions.length === this.#kept) {
        this.#since = this.#revisions[at] as number;
        break;
      }
      positions.push(at);
    }
    this.#length = positions.length;
    for (let to = 0; to < positions.length; to++) {
      const from = positions[positions.length - 1 - to] as number;
      this.#keys[to] = this.#keys[from] as string;
      this.#slots[to] = this.#slots[from] as number;
      this.#values[to] = this.#values[from] as bigint;
      this.#revisions[to] = this.#revisions[from] as number;
      this.#kinds[to] = this.#kinds[from] as number;
    }
  }

  #grow(): void {
    const capacity = 2 * this.#length;
    this.#slots = filled(new Int32Array(capacity), this.#slots);
    this.#values = filled(new BigInt64Array(capacity), this.#values);
    this.#revisions = filled(new Float64Array(capacity), this.#revisions);
    this.#kinds = filled(new Uint8Array(capacity), this.#kinds);
  }
}

function filled<Column extends { set(from: Column): void }>(column: Column, from: Column): Column {
  column.set(from);
  return column;
}
