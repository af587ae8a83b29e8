/**
 * Caches the latest values of counters by key, in bounded memory: 100 MB hold a million counters. The cache has two
 * generations. When the recent generation is full, the earlier one is evicted as a whole.
 */

/**
 * The number of maps over which the keys are spread. A growing map copies all its entries, so one large map would block
 * the thread.
 */
const SHARDS = 64;
/** The bytes that a cache entry takes in addition to its key. */
const ENTRY_BYTES = 80;
/**
 * The length of each typed array of values or revisions; a power of 2. Typed arrays let an update avoid creating
 * garbage.
 */
const COLUMN_ROWS = 4_096;

export class CounterCache {
  readonly #bytesMax: number;
  #recent: Generation = new Generation();
  #earlier: Generation = new Generation();
  #losses = 0;

  /** @param bytesMax - the size limit of one generation. The cache holds two, so it can use twice as much. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Increases whenever a counter may have been dropped from the cache, and on each call of {@link missed}. */
  get losses(): number {
    return this.#losses;
  }

  /** The number of entries. A counter that is in both generations counts twice. */
  get size(): number {
    return this.#recent.size + this.#earlier.size;
  }

  has(key: string): boolean {
    return this.#recent.slotOf(key) !== undefined || this.#earlier.slotOf(key) !== undefined;
  }

  value(key: string): bigint | undefined {
    const slot = this.#recent.slotOf(key);
    if (slot !== undefined) return this.#recent.value(slot);
    const earlier = this.#earlier.slotOf(key);
    return earlier === undefined ? undefined : this.#earlier.value(earlier);
  }

  row(key: string): { readonly key: string; readonly value: bigint; readonly revision: number } | undefined {
    const slot = this.#recent.slotOf(key);
    if (slot !== undefined)
      return { key, value: this.#recent.value(slot), revision: this.#recent.revision(slot) };
    const earlier = this.#earlier.slotOf(key);
    if (earlier === undefined) return undefined;
    return { key, value: this.#earlier.value(earlier), revision: this.#earlier.revision(earlier) };
  }

  /** @param revision - may be omitted by callers that never read revisions. */
  set(key: string, value: bigint, revision: number = 0): void {
    this.#recent.set(key, value, revision);
    if (this.#recent.bytes <= this.#bytesMax) return;
    this.#earlier = this.#recent;
    this.#recent = new Generation();
    this.#losses++;
  }

  /** Like {@link set}, but does nothing if the counter is not cached. */
  update(key: string, value: bigint, revision: number): void {
    const slot = this.#recent.slotOf(key);
    if (slot !== undefined) this.#recent.write(slot, value, revision);
    else if (this.#earlier.slotOf(key) !== undefined) this.set(key, value, revision);
  }

  /** Drops a counter that has changed to an unknown value. */
  delete(key: string): void {
    this.#recent.delete(key);
    this.#earlier.delete(key);
    this.#losses++;
  }

  /** Records that a counter which is not cached has changed. */
  missed(): void {
    this.#losses++;
  }

  clear(): void {
    this.#losses++;
    if (this.size === 0) return;
    this.#recent = new Generation();
    this.#earlier = new Generation();
  }
}

/** One of the cache's two generations: the counters that were cached between two evictions. */
class Generation {
  readonly #slots: Map<string, number>[] = [];
  readonly #values: BigInt64Array[] = [];
  readonly #revisions: Float64Array[] = [];
  /** The number of slots allocated so far. The slots of deleted counters are not reused. */
  #used = 0;
  size = 0;
  bytes = 0;

  slotOf(key: string): number | undefined {
    return this.#slots[shardOf(key)]?.get(key);
  }

  value(slot: number): bigint {
    return this.#values[Math.floor(slot / COLUMN_ROWS)]?.[slot % COLUMN_ROWS] ?? 0n;
  }

  revision(slot: number): number {
    return this.#revisions[Math.floor(slot / COLUMN_ROWS)]?.[slot % COLUMN_ROWS] ?? 0;
  }

  set(key: string, value: bigint, revision: number): void {
    this.write(this.slotOf(key) ?? this.#add(key), value, revision);
  }

  write(slot: number, value: bigint, revision: number): void {
    const [column, at] = [Math.floor(slot / COLUMN_ROWS), slot % COLUMN_ROWS];
    const [values, revisions] = [this.#values[column], this.#revisions[column]];
    if (values === undefined || revisions === undefined) return;
    values[at] = value;
    revisions[at] = revision;
  }

  #add(key: string): number {
    const slot = this.#used++;
    if (slot % COLUMN_ROWS === 0) {
      this.#values.push(new BigInt64Array(COLUMN_ROWS));
      this.#revisions.push(new Float64Array(COLUMN_ROWS));
    }
    const shard = shardOf(key);
    const slots = this.#slots[shard] ?? new Map<string, number>();
    this.#slots[shard] = slots;
    slots.set(key, slot);
    this.size++;
    this.bytes += ENTRY_BYTES + key.length;
    return slot;
  }

  delete(key: string): void {
    // The counter's slot is not reused, so `bytes` does not decrease.
    if (this.#slots[shardOf(key)]?.delete(key) === true) this.size--;
  }
}

/**
 * Picks a shard by hashing only three characters of the key: the middle character and the last two. That is enough,
 * because most keys differ at the end.
 */
function shardOf(key: string): number {
  const last = key.length - 1;
  return (key.charCodeAt(last) + 10 * key.charCodeAt(last - 1) + 7 * key.charCodeAt(last >> 1)) % SHARDS;
}
