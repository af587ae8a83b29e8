/**
 * A table whose rows are needed in order of time: expiries by when they are due, and sessions by their last use. The
 * order merges three sources: the dirty rows, the rows of the running flush, and the stored rows that neither replaces.
 */

import { Heap, type HeapNode } from "./heap.ts";

export interface TimedTable<Key, Row> {
  key(row: Row): Key;
  time(row: Row): number;
  /** Orders rows with equal times. */
  rank(row: Row): number;
  /** Orders rows with equal times and ranks. */
  compare(a: Row, b: Row): number;
  bytes(row: Row): number;
  /** The next page of stored rows; empty at the end of the table. */
  stored(after: Row | undefined, usesRanks: boolean): readonly Row[];
}

export interface TimedRow<Row> extends HeapNode {
  /** For a deletion, this is the row that was deleted. */
  readonly row: Row;
  readonly isDeleted: boolean;
  readonly time: number;
  readonly rank: number;
}

interface Changes<Key, Row> {
  readonly byKey: Map<Key, TimedRow<Row>>;
  /** The rows of `byKey`, without deletions and without rows that have changed again since. */
  heap: Heap<TimedRow<Row>>;
  bytes: number;
}

/** The position of the scan through the stored rows. */
interface Cursor<Row> {
  /** The rows that have been read and not skipped yet, latest first. */
  rows: TimedRow<Row>[];
  /** Each stored row up to this one is in `rows`, or has an unflushed change. */
  lastRead: TimedRow<Row> | undefined;
  isAtEnd: boolean;
}

/** The cursor keeps at most this many rows when a flush ends. Later rows are read from the disk again. */
const KEPT_ROWS_MAX = 16;

export class TimedRows<Key, Row> {
  readonly #table: TimedTable<Key, Row>;
  readonly #isBefore = (a: TimedRow<Row>, b: TimedRow<Row>): boolean =>
    (a.time - b.time || (this.#usesRanks && a.rank - b.rank) || this.#table.compare(a.row, b.row)) < 0;
  #usesRanks = true;
  #dirty = this.#noChanges();
  #flushing = this.#noChanges();
  #cursor: Cursor<Row> = { rows: [], lastRead: undefined, isAtEnd: false };

  constructor(table: TimedTable<Key, Row>) {
    this.#table = table;
  }

  get dirtyRows(): number {
    return this.#dirty.byKey.size;
  }

  get unflushedBytes(): number {
    return this.#dirty.bytes + this.#flushing.bytes;
  }

  /** The latest change of a row, or undefined if the disk is up to date for this key. */
  unflushed(key: Key): TimedRow<Row> | undefined {
    return this.#dirty.byKey.get(key) ?? this.#flushing.byKey.get(key);
  }

  /** The rows up to `time` that the disk may lack, in no order. */
  unflushedUpTo(time: number): Row[] {
    return [this.#dirty, this.#flushing]
      .flatMap(({ heap }) => heap.leading((node) => node.time <= time))
      .map(({ row }) => row);
  }

  /** Sets whether ranks are part of the order. A change sorts all unflushed rows again. */
  useRanks(usesRanks: boolean): void {
    if (usesRanks === this.#usesRanks) return;
    this.#usesRanks = usesRanks;
    this.#cursor = { rows: [], lastRead: undefined, isAtEnd: false };
    for (const changes of [this.#dirty, this.#flushing]) {
      const nodes = changes.heap.leading(() => true);
      changes.heap = new Heap(this.#isBefore);
      for (const node of nodes) changes.heap.add(node);
    }
  }

  put(row: Row): void {
    this.#dirty.heap.add(this.#change(row, false));
  }

  delete(row: Row): void {
    this.#change(row, true);
  }

  first(): Row | undefined {
    return this.#first()?.row;
  }

  /** Up to `limit` rows whose time is at most `time`, in order. */
  upTo(time: number, limit: number): Row[] {
    // Take the rows out of their sources to find the next ones, and put them back afterwards.
    const taken: { node: TimedRow<Row>; heap: Heap<TimedRow<Row>> | undefined }[] = [];
    const heaps = [this.#dirty.heap, this.#flushing.heap];
    while (taken.length < limit) {
      const node = this.#first();
      if (node === undefined || node.time > time) break;
      const heap = heaps.find(({ first }) => first === node);
      if (heap === undefined) this.#cursor.rows.pop();
      else heap.remove(node);
      taken.push({ node, heap });
    }
    for (const { node, heap } of taken.toReversed()) {
      if (heap === undefined) this.#cursor.rows.push(node);
      else heap.add(node);
    }
    return taken.map(({ node }) => node.row);
  }

  beginFlush(): readonly TimedRow<Row>[] {
    this.#flushing = this.#dirty;
    this.#dirty = this.#noChanges();
    return [...this.#flushing.byKey.values()];
  }

  endFlush(): void {
    if (this.#flushing.byKey.size > 0) this.#moveFlushedToCursor();
    this.#flushing = this.#noChanges();
  }

  /** Gives the cursor the flushed rows that it has passed. A new cursor would read all unflushed deletions again. */
  #moveFlushedToCursor(): void {
    const { heap } = this.#flushing;
    const { rows: before, lastRead, isAtEnd } = this.#cursor;
    const rows = before.filter(({ row }) => this.unflushed(this.#table.key(row)) === undefined);
    for (let moved = 0; moved <= KEPT_ROWS_MAX && heap.first !== undefined; moved++) {
      if (!isAtEnd && (lastRead === undefined || this.#isBefore(lastRead, heap.first))) break;
      rows.push(heap.first);
      heap.remove(heap.first);
    }
    const kept = rows.sort((a, b) => (this.#isBefore(a, b) ? 1 : -1)).slice(-KEPT_ROWS_MAX);
    if (kept.length < rows.length) this.#cursor = { rows: kept, lastRead: kept[0], isAtEnd: false };
    else this.#cursor.rows = kept;
  }

  #change(row: Row, isDeleted: boolean): TimedRow<Row> {
    const table = this.#table;
    const key = table.key(row);
    const dirty = this.#dirty;
    const before = dirty.byKey.get(key);
    if (before !== undefined) {
      dirty.heap.remove(before);
      dirty.bytes -= table.bytes(before.row);
    } else {
      const flushing = this.#flushing.byKey.get(key);
      if (flushing !== undefined) this.#flushing.heap.remove(flushing);
    }
    const node = this.#node(row, isDeleted);
    dirty.byKey.set(key, node);
    dirty.bytes += table.bytes(row);
    return node;
  }

  #first(): TimedRow<Row> | undefined {
    return this.#earlier(
      this.#earlier(this.#dirty.heap.first, this.#flushing.heap.first),
      this.#firstStored(),
    );
  }

  #earlier(a: TimedRow<Row> | undefined, b: TimedRow<Row> | undefined): TimedRow<Row> | undefined {
    return a === undefined || (b !== undefined && this.#isBefore(b, a)) ? b : a;
  }

  /** The first stored row without an unflushed change. */
  #firstStored(): TimedRow<Row> | undefined {
    const cursor = this.#cursor;
    for (;;) {
      const node = cursor.rows.at(-1);
      if (node !== undefined) {
        if (this.unflushed(this.#table.key(node.row)) === undefined) return node;
        cursor.rows.pop();
      } else if (cursor.isAtEnd) return undefined;
      else {
        const page = this.#table.stored(cursor.lastRead?.row, this.#usesRanks);
        cursor.rows = page.map((row) => this.#node(row, false)).reverse();
        cursor.lastRead = cursor.rows[0];
        cursor.isAtEnd = page.length === 0;
      }
    }
  }

  #node(row: Row, isDeleted: boolean): TimedRow<Row> {
    return { row, isDeleted, time: this.#table.time(row), rank: this.#table.rank(row), position: -1 };
  }

  #noChanges(): Changes<Key, Row> {
    return { byKey: new Map(), heap: new Heap(this.#isBefore), bytes: 0 };
  }
}
