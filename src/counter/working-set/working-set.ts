/**
 * The rows of the state machine that are in memory. Log entries are applied to the working set, which reads a missing row
 * from the disk and writes nothing itself. The owner takes the changes with `beginFlush`, writes them in one
 * transaction, and then calls `endFlush`. Entries can be applied in the meantime.
 *
 * Nothing that the state machine can observe depends on which rows are in memory or on when they are flushed.
 */

import { assert } from "../../base/index.ts";
import { compareKeys } from "../key-order.ts";
import type { CounterRow, Totals } from "../types.ts";
import { ChangeHistory } from "./change-history.ts";
import { CounterRows } from "./counter-rows.ts";
import { ExpiryRows } from "./expiry-rows.ts";
import { IdRows } from "./id-rows.ts";
import { OutcomeRows } from "./outcome-rows.ts";
import { SessionRows } from "./session-rows.ts";
import { SettingRows } from "./setting-rows.ts";
import type { Flush, StoredRows } from "./stored-rows.ts";

export interface WorkingSetOptions {
  /** The memory for cached and unflushed rows. One log entry or query may exceed it. */
  readonly bytesMax: number;
  /** The seed of the hash tables. It does not affect any result. */
  readonly seed: number;
}

/** The shares of `bytesMax` at which unflushed rows call for a flush, and at which applies must wait for one. */
const FLUSH_SHARE = 1 / 4;
const FULL_SHARE = 3 / 4;
/** The share of `bytesMax` that clean sessions may take. */
const SESSIONS_SHARE = 1 / 4;

export class WorkingSet {
  readonly counterRows: CounterRows;
  readonly expiryRows: ExpiryRows;
  readonly idRows: IdRows;
  readonly outcomeRows: OutcomeRows;
  readonly sessionRows: SessionRows;
  readonly settingRows: SettingRows;
  /** The changes of counters since this working set was created. */
  readonly history: ChangeHistory;
  readonly #stored: StoredRows;
  readonly #bytesMax: number;
  #totals: Totals;
  #isFlushing = false;

  /** @param totals - the totals of the stored rows. */
  constructor(stored: StoredRows, totals: Totals, { bytesMax, seed }: WorkingSetOptions) {
    this.#stored = stored;
    this.#totals = totals;
    this.#bytesMax = bytesMax;
    this.counterRows = new CounterRows(stored, totals.counters, seed);
    this.expiryRows = new ExpiryRows(stored);
    this.idRows = new IdRows(stored);
    this.outcomeRows = new OutcomeRows(stored, totals.outcomeSerial, seed);
    this.sessionRows = new SessionRows(stored, bytesMax * SESSIONS_SHARE);
    this.settingRows = new SettingRows(stored);
    this.history = new ChangeHistory(this.counterRows, totals.revision);
  }

  totals(): Totals {
    return this.#totals;
  }

  putTotals(totals: Totals): void {
    this.#totals = totals;
  }

  /** The number of rows that the next flush would write. */
  get dirtyRows(): number {
    const { counterRows, expiryRows, idRows, outcomeRows, sessionRows, settingRows } = this;
    const large = counterRows.dirtyRows + expiryRows.dirtyRows + idRows.dirtyRows + outcomeRows.dirtyRows;
    return large + sessionRows.dirtyRows + settingRows.dirtyRows;
  }

  /** The estimated memory of all rows. */
  get bytes(): number {
    return this.counterRows.bytes + this.#otherUnflushedBytes + this.sessionRows.cacheBytes;
  }

  /** Whether unflushed rows take so much memory that a flush should begin as soon as possible. */
  get needsFlush(): boolean {
    return this.counterRows.unflushedBytes + this.#otherUnflushedBytes > this.#bytesMax * FLUSH_SHARE;
  }

  /** Whether unflushed rows take so much memory that a flush must end before the next entry is applied. */
  get isFull(): boolean {
    return this.counterRows.unflushedBytes + this.#otherUnflushedBytes > this.#bytesMax * FULL_SHARE;
  }

  get #otherUnflushedBytes(): number {
    const { expiryRows, idRows, outcomeRows, sessionRows } = this;
    return (
      expiryRows.unflushedBytes +
      idRows.unflushedBytes +
      outcomeRows.unflushedBytes +
      sessionRows.unflushedBytes
    );
  }

  /** Evicts clean counters until the rows fit in memory. Must not be called while an entry is being applied. */
  evict(): void {
    this.counterRows.evict(this.#bytesMax - this.#otherUnflushedBytes - this.sessionRows.cacheBytes);
  }

  /** Returns the changes since the previous flush. Must not be called while an entry is being applied. */
  beginFlush(): Flush {
    assert(!this.#isFlushing, "working set: one flush at a time");
    this.#isFlushing = true;
    return {
      counters: this.counterRows.beginFlush(),
      expiries: this.expiryRows.beginFlush(),
      ids: this.idRows.beginFlush(),
      outcomes: this.outcomeRows.beginFlush(),
      sessions: this.sessionRows.beginFlush(),
      settings: this.settingRows.beginFlush(),
    };
  }

  /** Call this once reads from the disk see the changes that {@link beginFlush} returned. */
  endFlush(): void {
    assert(this.#isFlushing, "working set: only a running flush ends");
    this.#isFlushing = false;
    this.counterRows.endFlush();
    this.expiryRows.endFlush();
    this.idRows.endFlush();
    this.outcomeRows.endFlush();
    this.sessionRows.endFlush();
  }

  /** Returns a counter as clients see it, or undefined if it does not exist or has expired. */
  read(key: string): CounterRow | undefined {
    const row = this.counterRows.row(this.counterRows.load(key));
    this.evict();
    return this.#isVisible(row) ? row : undefined;
  }

  /** Returns false only if {@link read} gives the same result for each of the keys as it did at `revision`. */
  mayHaveChanged(keys: readonly string[], revision: number): boolean {
    // A counter that has expired gets its new revision only when it is removed.
    const isHidden = (key: string): boolean => {
      const row = this.counterRows.row(this.counterRows.load(key));
      this.evict();
      return row !== undefined && !this.#isVisible(row);
    };
    return this.history.mayInclude(new Set(keys), revision) || keys.some(isHidden);
  }

  /**
   * Returns the counters whose key starts with `prefix` and sorts after `after`, as clients see them, by key.
   * @param limit - the maximum number of rows; at least 1.
   */
  list(prefix: string, after: string | undefined, limit: number): readonly CounterRow[] {
    const rows = this.counterRows;
    const created = this.#listCreated(prefix, after, limit);
    const found = new Map(created.map((row) => [row.key, row]));
    // If the new counters alone fill the page, stop at the last of them. Otherwise every page would read the same stored
    // rows whose deletion is unflushed.
    const highest = created[limit - 1]?.key;
    let wanted = limit;
    for (const stored of this.#stored.counters(prefix, after)) {
      if (highest !== undefined && compareKeys(stored.key, highest) > 0) break;
      const slot = rows.find(stored.key);
      const row = slot < 0 ? stored : rows.row(slot);
      if (!this.#isVisible(row)) continue;
      found.set(row.key, row);
      if (--wanted === 0) break;
    }
    return lowest([...found.values()], limit);
  }

  /** Like {@link list}, for the counters that the disk may not have yet. */
  #listCreated(prefix: string, after: string | undefined, limit: number): readonly CounterRow[] {
    let found: CounterRow[] = [];
    let highest: string | undefined;
    for (const slot of this.counterRows.created) {
      const key = this.counterRows.key(slot) as string;
      if (!key.startsWith(prefix) || (after !== undefined && compareKeys(key, after) <= 0)) continue;
      if (highest !== undefined && compareKeys(key, highest) > 0) continue;
      const row = this.counterRows.row(slot);
      if (this.#isVisible(row)) found.push(row);
      // Sort only a few rows at a time, because an import may have created a hundred thousand.
      if (found.length < 2 * limit) continue;
      found = lowest(found, limit);
      highest = found.at(-1)?.key;
    }
    return lowest(found, limit);
  }

  #isVisible(row: CounterRow | undefined): row is CounterRow {
    return row !== undefined && (row.expiresAt === undefined || row.expiresAt > this.#totals.time);
  }
}

function lowest(rows: CounterRow[], limit: number): CounterRow[] {
  return rows.sort((a, b) => compareKeys(a.key, b.key)).slice(0, limit);
}
