/**
 * Caches the decoded rows of sets in which most lookups find nothing, such as the budgets of a customer's 50,000 keys. Each miss
 * also loads the set's next few rows. A set is therefore soon complete, and then even a new ID needs no read from the disk.
 */

/** The stored and unflushed rows of one set. */
export interface SetSource<Row> {
  get(id: string): Row | undefined;
  page(after: string, limit: number): readonly (readonly [id: string, row: Row])[];
  /** The estimated memory of a row, apart from its ID. */
  bytes(row: Row): number;
}

/** Reading this many rows takes about as long as four lookups, and most sets have fewer. */
const PAGE_ROWS = 16;
const SET_BYTES = 600;
const ID_BYTES = 72;

interface Memory {
  bytes: number;
  readonly bytesMax: number;
}

export class CachedSet<Row> {
  readonly #source: SetSource<Row>;
  readonly #memory: Memory;
  /** Null for a row that does not exist. */
  readonly #rows = new Map<string, Row | null>();
  /** The last ID that a page has loaded; undefined once the set is complete. */
  #loadedUntil: string | undefined = "";
  #bytes = 0;

  constructor(source: SetSource<Row>, memory: Memory) {
    this.#source = source;
    this.#memory = memory;
    this.#count(SET_BYTES);
  }

  get bytes(): number {
    return this.#bytes;
  }

  get(id: string): Row | undefined {
    const known = this.#rows.get(id);
    if (known !== undefined || this.#loadedUntil === undefined) return known ?? undefined;
    // A set that cannot become complete must leave room for the rows that are in use.
    if (2 * this.#bytes < this.#memory.bytesMax) this.#loadPage(this.#loadedUntil);
    if (this.#loadedUntil !== undefined && !this.#rows.has(id)) this.put(id, this.#source.get(id));
    return this.#rows.get(id) ?? undefined;
  }

  /** Must follow each change of a row. @param row - undefined if the row is deleted. */
  put(id: string, row: Row | undefined): void {
    const before = this.#rows.get(id);
    if (before === undefined) this.#count(ID_BYTES + id.length);
    if (!before && row !== undefined) this.#count(this.#source.bytes(row));
    this.#rows.set(id, row ?? null);
  }

  #loadPage(after: string): void {
    const page = this.#source.page(after, PAGE_ROWS);
    for (const [id, row] of page) if (!this.#rows.has(id)) this.put(id, row);
    this.#loadedUntil = page[PAGE_ROWS - 1]?.[0];
  }

  #count(bytes: number): void {
    this.#bytes += bytes;
    this.#memory.bytes += bytes;
  }
}

/** The owner empties a full cache. */
export class SetCache<Row> {
  readonly #sets = new Map<string, CachedSet<Row>>();
  readonly #memory: Memory;

  constructor(bytesMax: number) {
    this.#memory = { bytes: 0, bytesMax };
  }

  get bytes(): number {
    return this.#memory.bytes;
  }

  get isFull(): boolean {
    return this.#memory.bytes > this.#memory.bytesMax;
  }

  find(name: string): CachedSet<Row> | undefined {
    return this.#sets.get(name);
  }

  add(name: string, source: SetSource<Row>): CachedSet<Row> {
    const set = new CachedSet(source, this.#memory);
    this.#sets.set(name, set);
    return set;
  }

  forget(name: string): void {
    this.#memory.bytes -= this.#sets.get(name)?.bytes ?? 0;
    this.#sets.delete(name);
  }

  clear(): void {
    this.#sets.clear();
    this.#memory.bytes = 0;
  }
}
