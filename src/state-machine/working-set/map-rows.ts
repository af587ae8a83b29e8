/** Tables whose rows are only ever looked up by a key of one column. */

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
  writer.put(starts, (start, to) => to.push(...values.slice(start, start + width)));
}

const KEY_BYTES = 112;

class Layer<Row> {
  /** Null for a row that does not exist. */
  readonly rows: Map<Key, Row | null> = new Map();
  /** The counted size of each row, because a row can grow in place. */
  readonly sizes: Map<Key, number> = new Map();
  bytes = 0;
}

export class MapRows<Row> {
  readonly #table: MapTable<Row>;
  readonly #stored: StoredRows;
  readonly #cacheBytesMax: number;
  #dirty = new Layer<Row>();
  #flushing = new Layer<Row>();
  /** Emptied when it is full. */
  #cache = new Layer<Row>();

  constructor(table: MapTable<Row>, stored: StoredRows, cacheBytesMax: number) {
    this.#table = table;
    this.#stored = stored;
    this.#cacheBytesMax = cacheBytesMax;
  }

  get dirtyRows(): number {
    return this.#dirty.rows.size;
  }

  get unflushedBytes(): number {
    return this.#dirty.bytes + this.#flushing.bytes;
  }

  get bytes(): number {
    return this.unflushedBytes + this.#cache.bytes;
  }

  get(key: Key): Row | undefined {
    let row = this.#dirty.rows.get(key);
    if (row === undefined) row = this.#flushing.rows.get(key);
    if (row === undefined) row = this.#cache.rows.get(key);
    if (row === undefined) {
      row = this.#stored.get(this.#table, key) ?? null;
      this.#remember(key, row);
    }
    return row ?? undefined;
  }

  /** Like {@link get}, but a missing row is damage. */
  existing(key: Key): Row {
    return this.get(key) ?? this.#stored.damaged(this.#table);
  }

  /** @param row - undefined deletes the row. The caller updates the digest. */
  put(key: Key, row: Row | undefined): void {
    this.#set(this.#dirty, key, row ?? null);
  }

  beginFlush(): MapChanges {
    this.#flushing = this.#dirty;
    this.#dirty = new Layer();
    const [deleted, values]: [Key[], ColumnValue[]] = [[], []];
    for (const [key, row] of this.#flushing.rows) {
      if (row === null) deleted.push(key);
      else values.push(...this.#table.encode(row), this.#table.hash(row));
    }
    return { deleted, values };
  }

  endFlush(): void {
    for (const [key, row] of this.#flushing.rows) this.#remember(key, row);
    this.#flushing = new Layer();
  }

  #remember(key: Key, row: Row | null): void {
    if (this.#cacheBytesMax === 0) return;
    this.#set(this.#cache, key, row);
    if (this.#cache.bytes > this.#cacheBytesMax) this.#cache = new Layer();
  }

  #set(layer: Layer<Row>, key: Key, row: Row | null): void {
    const size =
      KEY_BYTES + (typeof key === "string" ? key.length : 0) + (row === null ? 0 : this.#table.bytes(row));
    layer.bytes += size - (layer.sizes.get(key) ?? 0);
    layer.sizes.set(key, size);
    layer.rows.set(key, row);
  }
}
