/**
 * The rows of the state machine that are in memory. Log entries are applied to the working set, which reads a missing row
 * from the disk and writes nothing itself. The owner takes the changes with `beginFlush`, writes them in one
 * transaction, and then calls `endFlush`. Entries can be applied in the meantime.
 *
 * Nothing that the state machine can observe depends on which rows are in memory or on when they are flushed.
 */

import { assert, defined, TOTAL_BUDGET } from "../../../base/index.ts";
import {
  type CounterRow,
  type EventState,
  type ExpiryRow,
  type LabelSum,
  NO_LABEL_SUM,
  type Totals,
} from "../../types.ts";
import { ChangeHistory, type ChangesPage } from "../counter-rows/change-history.ts";
import { COUNTERS, type CounterRows } from "../counter-rows/counter-rows.ts";
import { EVENTS, type EventRows } from "../counter-rows/event-rows.ts";
import { EXPIRIES, type ExpiryRows } from "../counter-rows/expiry-rows.ts";
import { IDS } from "../counter-rows/id-rows.ts";
import { LABEL_SUMS, type LabelSumRows } from "../counter-rows/label-sum-rows.ts";
import { NewHolds } from "../counter-rows/new-holds.ts";
import { SMALL_VALUES, type SmallRows } from "../counter-rows/small-rows.ts";
import { SUMS, type SumRows } from "../counter-rows/sum-rows.ts";
import { EventLog } from "../event-log/event-log.ts";
import { idSetName } from "../tables/id-sets.ts";
import type { KeyedRows } from "../tables/keyed-rows.ts";
import type { Flush, StoredRows, Table, TableRows, WorkingSetOptions } from "../tables/table.ts";
import { CounterCursor, type CounterRange, isVisible } from "./counter-cursor.ts";
import { EVENTS_TIMER, followTimer } from "./event-timers.ts";
import { LIMIT_STATES } from "./limit-state-rows.ts";
import { OUTCOMES, type OutcomeRows } from "./outcome-rows.ts";
import { SESSIONS, type SessionRows } from "./session-rows.ts";
import { SETTINGS, type SettingRows } from "./setting-rows.ts";
import { TABLES } from "./tables.ts";

/** The shares of `bytesMax` at which unflushed rows call for a flush, and at which applies must wait for one. */
const FLUSH_SHARE = 1 / 4;
const FULL_SHARE = 3 / 4;
/** Above twice `FLUSH_SHARE`, which is the most that a flush that keeps up leaves unflushed. */
const NEARLY_FULL_SHARE = 9 / 16;
const HOLD_ROWS = 3;

export class WorkingSet {
  /* Shortcuts for `rows(TABLE)`, which save a lookup in each command. Other tables need none. */
  readonly counterRows: CounterRows;
  readonly expiryRows: ExpiryRows;
  readonly idRows: KeyedRows<[]>;
  readonly eventRows: EventRows;
  readonly sumRows: SumRows;
  readonly labelSums: LabelSumRows;
  readonly smallRows: SmallRows;
  readonly outcomeRows: OutcomeRows;
  readonly sessionRows: SessionRows;
  readonly settingRows: SettingRows;
  readonly eventLog: EventLog;
  /** `expiryRows`, `idRows` and `eventRows` lack these holds, none of which is due. */
  readonly newHolds: NewHolds;
  /** The changes of counters since this working set was created. */
  readonly history: ChangeHistory;
  /** In the order of `TABLES`. */
  readonly #rows: readonly TableRows[];
  readonly #stored: StoredRows;
  readonly #bytesMax: number;
  #totals: Totals;
  #isFlushing = false;

  /** @param totals - the totals of the stored rows. */
  constructor(stored: StoredRows, totals: Totals, options: WorkingSetOptions) {
    this.#stored = stored;
    this.#totals = totals;
    this.#bytesMax = options.bytesMax;
    this.#rows = TABLES.map((table) => table.open(stored, totals, options));
    this.counterRows = this.rows(COUNTERS);
    this.expiryRows = this.rows(EXPIRIES);
    this.idRows = this.rows(IDS);
    this.eventRows = this.rows(EVENTS);
    this.sumRows = this.rows(SUMS);
    this.labelSums = this.rows(LABEL_SUMS);
    this.smallRows = this.rows(SMALL_VALUES);
    this.outcomeRows = this.rows(OUTCOMES);
    this.sessionRows = this.rows(SESSIONS);
    this.settingRows = this.rows(SETTINGS);
    this.eventLog = new EventLog((table) => this.rows(table), stored, totals, options);
    this.newHolds = new NewHolds(this);
    this.history = new ChangeHistory(this.counterRows, totals.revision);
  }

  rows<Changes, Rows extends TableRows<Changes>>(table: Table<unknown, Changes, Rows>): Rows {
    // The list cannot express that each position holds what the table at that position has opened.
    return defined(this.#rows[TABLES.indexOf(table)], "working set: the table is in TABLES") as Rows;
  }

  totals(): Totals {
    return this.#totals;
  }

  putTotals(totals: Totals): void {
    this.#totals = totals;
  }

  /** The number of rows that the next flush would write. */
  get dirtyRows(): number {
    return this.#rows.reduce((sum, rows) => sum + rows.dirtyRows, HOLD_ROWS * this.newHolds.size);
  }

  /** The estimated memory of all rows. */
  get bytes(): number {
    return this.#rows.reduce((sum, rows) => sum + rows.bytes, this.eventLog.bytes);
  }

  /** Whether unflushed rows take so much memory that a flush should begin as soon as possible. */
  get needsFlush(): boolean {
    return this.#unflushedBytes > this.#bytesMax * FLUSH_SHARE;
  }

  /** Whether unflushed rows take so much memory that a flush must end before the next entry is applied. */
  get isFull(): boolean {
    return this.#unflushedBytes > this.#bytesMax * FULL_SHARE;
  }

  get isNearlyFull(): boolean {
    return this.#unflushedBytes > this.#bytesMax * NEARLY_FULL_SHARE;
  }

  get #unflushedBytes(): number {
    return this.#rows.reduce((sum, rows) => sum + rows.unflushedBytes, 0);
  }

  /** Evicts clean counters until the rows fit in memory. Must not be called while an entry is being applied. */
  evict(): void {
    this.counterRows.evict(this.#bytesMax - (this.bytes - this.counterRows.bytes));
  }

  /** Returns the changes since the previous flush. Must not be called while an entry is being applied. */
  beginFlush(): Flush {
    assert(!this.#isFlushing, "working set: one flush at a time");
    this.#isFlushing = true;
    this.newHolds.storeAll();
    return new Map(TABLES.map((table) => [table.name, this.rows(table).beginFlush()]));
  }

  /** Call this once reads from the disk see the changes that {@link beginFlush} returned. */
  endFlush(): void {
    assert(this.#isFlushing, "working set: only a running flush ends");
    this.#isFlushing = false;
    for (const rows of this.#rows) rows.endFlush();
  }

  /** Returns a counter as clients see it, or undefined if it does not exist, has expired or is a small value. */
  read(key: string): CounterRow | undefined {
    const row = this.readKey(key);
    return row?.type === undefined ? row : undefined;
  }

  /** Like {@link read}, but also returns a small value. */
  readKey(key: string): CounterRow | undefined {
    const row = this.counterRows.row(this.counterRows.load(key));
    this.evict();
    if (!isVisible(row, this.#totals.time)) return undefined;
    return row.type === undefined ? this.withHeld(row) : { ...row, small: this.smallRows.value(key) };
  }

  /** See `BudgetView`. */
  budgetUsage(key: string, name: string): LabelSum {
    const row = this.read(key);
    if (row === undefined) return NO_LABEL_SUM;
    if (name === TOTAL_BUDGET) return { used: row.value - (row.held ?? 0n), held: row.held ?? 0n };
    const { used, held } = this.labelSums.sum(idSetName(key, this.expiryRows.generation(key)), name);
    return { used, held };
  }

  /** Returns undefined if the ID is free. @param set - the name of the counter's set of IDs. */
  findId(
    key: string,
    id: string,
    time: number,
    set: string = idSetName(key, this.expiryRows.generation(key)),
    slot: number = this.counterRows.find(key),
  ): { readonly hold: ExpiryRow | undefined; readonly event: EventState | undefined } | undefined {
    const held = this.newHolds.get(set, id);
    if (held !== undefined) return held;
    if (this.#mayHaveIdRows(key, set, slot) && this.idRows.has(set, id))
      return { hold: this.expiryRows.hold(set, id), event: this.eventRows.event(set, id) };
    const event = this.eventLog.find(key, id);
    return event === undefined || this.#isDropDue(key, time) ? undefined : { hold: undefined, event };
  }

  /** The number of events at the start of an existing counter's statement that `keepEvents` has dropped by `time`. */
  droppedEvents(key: string, time: number): number {
    const chain = this.eventLog.chain(key);
    if (chain === undefined) return 0;
    return this.#isDropDue(key, time) ? chain.count : this.eventLog.dropped(key);
  }

  #isDropDue(key: string, time: number): boolean {
    if (!this.#totals.limitStates) return false;
    const states = this.rows(LIMIT_STATES);
    // Without a backlog, no timer is due, which saves a read from the disk.
    const timer = (states.first()?.at ?? Infinity) <= time ? states.get(EVENTS_TIMER + key) : undefined;
    return timer !== undefined && followTimer(this, timer, time) <= time;
  }

  /** A counter with logged events seldom has rows of IDs, so one read of its set saves a lookup for each later event. */
  #mayHaveIdRows(key: string, set: string, slot: number): boolean {
    if (slot < 0) return true;
    const known = this.counterRows.idRows(slot);
    return known === "unknown" && this.eventLog.chain(key) ? this.#hasIdRows(set, slot) : known !== "none";
  }

  #hasIdRows(set: string, slot: number): boolean {
    const hasRows = this.idRows.page(set, "", 1).length > 0;
    this.counterRows.setIdRows(slot, hasRows ? "likely" : "none");
    return hasRows;
  }

  /** Gives a counter's new holds their rows, and returns the name of its set of IDs. */
  openIdSet(key: string): string {
    const set = idSetName(key, this.expiryRows.generation(key));
    this.newHolds.storeSet(set);
    return set;
  }

  /** Only for a counter that exists. */
  hasIds(key: string): boolean {
    if (this.eventLog.chain(key) !== undefined) return true;
    if (this.newHolds.size > 0) this.openIdSet(key);
    const slot = this.idRows.mayHaveRows ? this.counterRows.load(key) : -1;
    return (
      slot >= 0 && this.counterRows.idRows(slot) !== "none" && this.#hasIdRows(this.openIdSet(key), slot)
    );
  }

  /** When the first counter or hold expires, or 0. */
  get nextExpiry(): number {
    const stored = this.expiryRows.first()?.at;
    const held = this.newHolds.nextExpiry;
    return held === undefined ? (stored ?? 0) : Math.min(stored ?? held, held);
  }

  /** Adds the counter's current `held` to a row or a change, unless that is 0. */
  withHeld<Row extends CounterRow>(row: Row): Row {
    const held = this.#totals.heldCounters ? this.sumRows.sum("holds", row.key).amount : 0n;
    return held === 0n ? row : { ...row, held };
  }

  /** Returns the latest changes of up to `limit` counters after revision `after`. */
  changes(after: number, limit: number): ChangesPage {
    const page = this.history.after(after, limit, this.#totals.revision);
    return {
      ...page,
      changes: page.changes.map((change) => (change.deleted ? change : this.withHeld(change))),
    };
  }

  /** Returns false only if {@link readKey} gives the same result for each of the keys as it did at `revision`. */
  mayHaveChanged(keys: readonly string[], revision: number): boolean {
    // The history lacks small values, and a counter that has expired gets its new revision only when it is removed.
    const isHidden = (key: string): boolean => {
      const row = this.counterRows.row(this.counterRows.load(key));
      this.evict();
      if (row === undefined) return this.history.hasSmallDeletion(revision);
      return (row.type !== undefined && row.revision > revision) || !isVisible(row, this.#totals.time);
    };
    return this.history.mayInclude(new Set(keys), revision) || keys.some(isHidden);
  }

  /**
   * Returns the counters whose key starts with `prefix` and sorts after `after`, as clients see them, by key.
   * @param limit - the maximum number of rows; at least 1.
   * @param withSmall - whether to include the keys of small values.
   * @returns undefined if too many expired counters or other hidden rows are in the way. Only a scan may skip them.
   */
  list(
    prefix: string,
    after: string | undefined,
    limit: number,
    withSmall = false,
  ): readonly CounterRow[] | undefined {
    const found: CounterRow[] = [];
    const cursor = this.openCursor({ prefix, after, limit, withSmall });
    for (const row of cursor.rowsAfter(after)) if (found.push(row) === limit) break;
    return cursor.stoppedAt === undefined ? found.map((row) => this.withHeld(row)) : undefined;
  }

  openCursor(range: CounterRange): CounterCursor {
    return new CounterCursor(this.counterRows, this.#stored, range, this.#totals.time);
  }
}
