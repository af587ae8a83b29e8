/** Tables whose rows are only ever looked up by a key of one column. */

import { assert } from "../../../base/index.ts";
import type { ColumnValue, StoredRows, Table, TableWriter } from "./table.ts";

type Key = string | number;

export interface MapChanges {
  readonly deleted: readonly Key[];
  /** The columns and hashes of all rows in one list, which is faster to clone than a list for each row. */
  readonly values: readonly ColumnValue[];
}

interface MapDeclaration<Row> extends Omit<Table<Row>, "keyColumns" | "open" | "write"> {
  encode(row: Row): readonly ColumnValue[];
  /** The estimated memory of a row, apart from its key. */
  bytes(row: Row): number;
  /** The share of the working set's memory that caches stored rows; none by default. */
  readonly cacheShare?: number;
}

export type MapTable<Row> = Table<Row, MapChanges, MapRows<Row>> & MapDeclaration<Row>;

export function mapTable<Row>(declaration: MapDeclaration<Row>): MapTable<Row> {
  const table: MapTable<Row> = {
    ...declaration,
    keyColumns: 1,
    open: (stored, _, { bytesMax }) =>
      new MapRows(table, stored, table.cacheShare === undefined ? 0 : bytesMax * table.cacheShare),
    write: (changes, writer) => writeMapChanges(changes, writer, table.columns.length + 1),
  };
  return table;
}

/** @param width - the number of values in a row. */
export function writeMapChanges({ deleted, values }: MapChanges, writer: TableWriter, width: number): void {
  for (const key of deleted) writer.delete(key);
  const starts = Array.from({ length: values.length / width }, (_, row) => row * width);
  starts.sort((a, b) => ((values[a] as Key) < (values[b] as Key) ? -1 : 1));
  writer.put(starts, (start, to) => {
    for (let at = start; at < start + width; at++) to.push(values[at]);
  });
}

const KEY_BYTES = 112;

interface Cached<Row> {
  readonly key: Key;
  /** Undefined for a row that does not exist. */
  row: Row | undefined;
  /** The counted size, because a row can grow in place. */
  size: number;
  isDirty: boolean;
  isFlushing: boolean;
}

export class MapRows<Row> {
  readonly #table: MapTable<Row>;
  readonly #stored: StoredRows;
  readonly #cacheBytesMax: number;
  /** The unflushed rows and the cached ones, so that one lookup finds either. A full cache is emptied. */
  #rows = new Map<Key, Cached<Row>>();
  /** Callers use a row several times in succession, and a lookup of a string compares its characters. */
  #latest: Cached<Row> | undefined;
  #dirty: Cached<Row>[] = [];
  #flushing: readonly Cached<Row>[] = [];
  #dirtyBytes = 0;
  #flushingBytes = 0;
  #cacheBytes = 0;

  constructor(table: MapTable<Row>, stored: StoredRows, cacheBytesMax: number) {
    this.#table = table;
    this.#stored = stored;
    this.#cacheBytesMax = cacheBytesMax;
  }

  get dirtyRows(): number {
    return this.#dirty.length;
  }

  get unflushedBytes(): number {
    return this.#dirtyBytes + this.#flushingBytes;
  }

  get bytes(): number {
    return this.unflushedBytes + this.#cacheBytes;
  }

  get(key: Key): Row | undefined {
    const known = this.#find(key);
    if (known !== undefined) return known.row;
    const row = this.#stored.get(this.#table, key);
    if (this.#cacheBytesMax > 0) this.#addToCache(this.#add(key, row, this.#measure(key, row)).size);
    return row;
  }

  /** Like {@link get}, but a missing row is damage. */
  existing(key: Key): Row {
    return this.get(key) ?? this.#stored.damaged(this.#table);
  }

  /** @param row - undefined deletes the row. The caller updates the digest. */
  put(key: Key, row: Row | undefined): void {
    const cached = this.#find(key) ?? this.#add(key, row, 0);
    if (cached.isDirty) this.#dirtyBytes -= cached.size;
    else {
      if (!cached.isFlushing) this.#cacheBytes -= cached.size;
      cached.isDirty = true;
      this.#dirty.push(cached);
    }
    cached.row = row;
    cached.size = this.#measure(key, row);
    this.#dirtyBytes += cached.size;
  }

  beginFlush(): MapChanges {
    [this.#flushing, this.#flushingBytes] = [this.#dirty, this.#dirtyBytes];
    [this.#dirty, this.#dirtyBytes] = [[], 0];
    const deleted: Key[] = [];
    const values: ColumnValue[] = [];
    for (const cached of this.#flushing) {
      const { key, row } = cached;
      cached.isDirty = false;
      cached.isFlushing = true;
      if (row === undefined) deleted.push(key);
      else values.push(...this.#table.encode(row), this.#table.hash(row));
    }
    return { deleted, values };
  }

  endFlush(): void {
    let cleanBytes = 0;
    for (const cached of this.#flushing) {
      cached.isFlushing = false;
      if (!cached.isDirty) cleanBytes += cached.size;
    }
    [this.#flushing, this.#flushingBytes] = [[], 0];
    this.#addToCache(cleanBytes);
  }

  /** Recomputes the lists and the byte counters from the rows' flags. It reads every row, so only tests and the simulator call it. */
  verify(): void {
    const rows = [...this.#rows.values()];
    const sum = (list: readonly Cached<Row>[]): number => list.reduce((bytes, { size }) => bytes + size, 0);
    const isListed = (list: readonly Cached<Row>[], flag: "isDirty" | "isFlushing"): boolean =>
      rows.filter((cached) => cached[flag]).length === list.length &&
      list.every((cached) => cached[flag] && this.#rows.get(cached.key) === cached);
    assert(
      isListed(this.#dirty, "isDirty") && isListed(this.#flushing, "isFlushing"),
      "map rows: flags match the lists",
    );
    const cached = rows.filter(({ isDirty, isFlushing }) => !isDirty && !isFlushing);
    assert(
      this.#dirtyBytes === sum(this.#dirty) && this.#cacheBytes === sum(cached),
      "map rows: bytes match the rows",
    );
    // A row that changes during a flush still counts with the size that the flush has taken.
    const unchanged = this.#flushing.filter(({ isDirty }) => !isDirty);
    const changedBytes = this.#flushingBytes - sum(unchanged);
    assert(
      Math.sign(changedBytes) === Math.sign(this.#flushing.length - unchanged.length),
      "map rows: bytes match the flush",
    );
  }

  #find(key: Key): Cached<Row> | undefined {
    if (this.#latest === undefined || this.#latest.key !== key) this.#latest = this.#rows.get(key);
    return this.#latest;
  }

  #add(key: Key, row: Row | undefined, size: number): Cached<Row> {
    const cached = { key, row, size, isDirty: false, isFlushing: false };
    this.#rows.set(key, cached);
    return cached;
  }

  #addToCache(bytes: number): void {
    this.#cacheBytes += bytes;
    if (this.#cacheBytes <= this.#cacheBytesMax) return;
    this.#rows = new Map([...this.#flushing, ...this.#dirty].map((cached) => [cached.key, cached]));
    this.#latest = undefined;
    this.#cacheBytes = 0;
  }

  #measure(key: Key, row: Row | undefined): number {
    return (
      KEY_BYTES +
      (typeof key === "string" ? key.length : 0) +
      (row === undefined ? 0 : this.#table.bytes(row))
    );
  }
}
