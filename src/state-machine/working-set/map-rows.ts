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
}

class Layer<Row> {
  readonly rows: Map<Key, Cached<Row>> = new Map();
  bytes = 0;
  /** Callers use a row several times in succession, and a lookup of a string compares its characters. */
  #latest: Cached<Row> | undefined;

  find(key: Key): Cached<Row> | undefined {
    if (this.#latest === undefined || this.#latest.key !== key) this.#latest = this.rows.get(key);
    return this.#latest;
  }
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
    const known = this.#dirty.find(key) ?? this.#flushing.find(key) ?? this.#cache.find(key);
    if (known !== undefined) return known.row;
    const row = this.#stored.get(this.#table, key);
    this.#remember(key, row);
    return row;
  }

  /** Like {@link get}, but a missing row is damage. */
  existing(key: Key): Row {
    return this.get(key) ?? this.#stored.damaged(this.#table);
  }

  /** @param row - undefined deletes the row. The caller updates the digest. */
  put(key: Key, row: Row | undefined): void {
    this.#set(this.#dirty, key, row);
  }

  beginFlush(): MapChanges {
    this.#flushing = this.#dirty;
    this.#dirty = new Layer();
    const [deleted, values]: [Key[], ColumnValue[]] = [[], []];
    for (const { key, row } of this.#flushing.rows.values()) {
      if (row === undefined) deleted.push(key);
      else values.push(...this.#table.encode(row), this.#table.hash(row));
    }
    return { deleted, values };
  }

  endFlush(): void {
    for (const { key, row } of this.#flushing.rows.values()) this.#remember(key, row);
    this.#flushing = new Layer();
  }

  #remember(key: Key, row: Row | undefined): void {
    if (this.#cacheBytesMax === 0) return;
    this.#set(this.#cache, key, row);
    if (this.#cache.bytes > this.#cacheBytesMax) this.#cache = new Layer();
  }

  #set(layer: Layer<Row>, key: Key, row: Row | undefined): void {
    const size =
      KEY_BYTES +
      (typeof key === "string" ? key.length : 0) +
      (row === undefined ? 0 : this.#table.bytes(row));
    const known = layer.find(key);
    layer.bytes += size - (known?.size ?? 0);
    if (known === undefined) layer.rows.set(key, { key, row, size });
    else {
      known.row = row;
      known.size = size;
    }
  }
}
