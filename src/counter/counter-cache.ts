/**
 * The latest values of counters by key, in bounded memory: 100 MB hold a million of them. Those that were not used for long go first, and
 * many at once.
 */

/** Maps in which the keys are spread: a map that grows copies all that it has, which would hold up the thread. */
const SHARDS = 64;
/** What an entry takes besides its key, bytes. */
const ENTRY_BYTES = 80;
/** Values are in columns, so that a change leaves no garbage. A power of 2. */
const COLUMN_ROWS = 4_096;

export class CounterCache {
  readonly #bytesMax: number;
  #recent: Generation = new Generation();
  #earlier: Generation = new Generation();
  #losses = 0;

  /** @param bytesMax for those that were used recently. As much may be in use for earlier ones. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Grows whenever a counter may be missing that was here, and with {@link missed}. */
  get losses(): number {
    return this.#losses;
  }

  /** Entries; a counter may have two. */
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

  /** @param revision 0 for those who do not ask for it. */
  set(key: string, value: bigint, revision: number = 0): void {
    this.#recent.set(key, value, revision);
    if (this.#recent.bytes <= this.#bytesMax) return;
    this.#earlier = this.#recent;
    this.#recent = new Generation();
    this.#losses++;
  }

  /** Like {@link set}, for a counter that is here already. */
  update(key: string, value: bigint, revision: number): void {
    const slot = this.#recent.slotOf(key);
    if (slot !== undefined) this.#recent.write(slot, value, revision);
    else if (this.#earlier.slotOf(key) !== undefined) this.set(key, value, revision);
  }

  /** The counter has changed, and is not known any more. */
  delete(key: string): void {
    this.#recent.delete(key);
    this.#earlier.delete(key);
    this.#losses++;
  }

  /** A counter has changed that was not here, and still is not. */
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

/** What was used since some moment. */
class Generation {
  readonly #slots: Map<string, number>[] = [];
  readonly #values: BigInt64Array[] = [];
  readonly #revisions: Float64Array[] = [];
  /** Slots that were given out. Those of deleted counters are not used again. */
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
    // Its slot stays in use, and so do its bytes.
    if (this.#slots[shardOf(key)]?.delete(key) === true) this.size--;
  }
}

/** Most keys differ at their ends. */
function shardOf(key: string): number {
  const expiry = key.length - 1;
  return (
    (key.charCodeAt(expiry) + 10 * key.charCodeAt(expiry - 1) + 7 * key.charCodeAt(expiry >> 1)) % SHARDS
  );
}
