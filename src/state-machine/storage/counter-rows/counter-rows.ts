/**
 * The counters in memory. A counter in use has one row in a typed array, addressed by its slot number. The row is
 * changed in place, so that an increment leaves nothing behind for the garbage collector.
 */

import { type Hash52, hash52 } from "../../../base/index.ts";
import type { CounterRow, ValueType } from "../../types.ts";
import { utf8Bytes } from "../../validate.ts";
import { KeyIndex } from "../tables/key-index.ts";
import { type StoredRows, sortedPositions, type Table } from "../tables/table.ts";

/** A key that holds a small value has a negative revision here, and the index of its type as its value. */
export const COUNTERS: Table<CounterRow, CounterChanges, CounterRows> = {
  name: "counters",
  format: 1,
  schema: `CREATE TABLE counters (
    key TEXT PRIMARY KEY, value INTEGER NOT NULL, revision INTEGER NOT NULL, hash INTEGER NOT NULL
  ) STRICT, WITHOUT ROWID;`,
  columns: ["key", "value", "revision"],
  keyColumns: 1,
  hasBigints: true,
  isPaged: true,
  count: ({ counters }) => counters,
  decode([key, value, revision]) {
    if (typeof key !== "string" || typeof value !== "bigint" || typeof revision !== "bigint")
      return undefined;
    if (revision >= 0n) return { key, value, revision: Number(revision) };
    const type = TYPES[Number(value)];
    return type && { key, value: 0n, revision: Number(-revision), type };
  },
  hash: ({ key, value, revision, type }) => rowHash(key, type ?? value, revision),
  open: (stored, { counters }, { seed }) => new CounterRows(stored, counters, seed),
  write({ keys, values, revisions, hashes }, writer) {
    const kept: number[] = [];
    for (const at of sortedPositions(keys)) {
      if (revisions[at] === 0) writer.delete(keys[at]);
      else kept.push(at);
    }
    writer.put(kept, (at, to) => to.push(keys[at], values[at], revisions[at], hashes[at]));
  },
};

const HASH_TAG = 1;

const TYPES = [undefined, "string", "hash"] as const;

function rowHash(key: string, value: bigint | ValueType, revision: number): Hash52 {
  if (typeof value === "string") return hash52([HASH_TAG, key, value, revision]);
  const small = Number(value);
  // Hashing the value as a number is faster than hashing its digits, and is exact for safe integers.
  if (Number.isSafeInteger(small))
    return hash52([HASH_TAG, key, small < 0 ? 1 : 0, Math.abs(small), revision]);
  return hash52([HASH_TAG, key, value.toString(), revision]);
}

interface CounterChanges {
  readonly keys: readonly string[];
  readonly values: BigInt64Array;
  /** 0 for a deleted counter. */
  readonly revisions: Float64Array;
  readonly hashes: Float64Array;
}

/* A row is five 64-bit words. The last word is two 32-bit integers, whose offsets count in 32-bit words. */
const WORDS = 5;
const VALUE = 0;
/** The revision of the latest change, including a deletion; 0 if that is not known. */
const REVISION = 1;
const EXPIRY = 2;
const HASH = 3;
const FLAGS = 8;
const JOURNAL = 9;

const NO_EXPIRY = -1;

/** The counter exists. A row without this flag records a deletion, or that the disk does not have the counter. */
const EXISTS = 1;
/** The row has changed since the last flush began. */
const DIRTY = 2;
/** The row is part of the running flush. */
const FLUSHING = 4;
/** The row was used since eviction last passed it. */
const USED = 8;
/** The counter was created since the last flush began. */
const CREATED = 16;
/** Two bits hold an index into `ID_ROWS`. */
const ID_ROWS_SHIFT = 5;
const ID_ROWS = ["unknown", "none", "likely"] as const;
type IdRows = (typeof ID_ROWS)[number];
/** The bits from here on hold an index into `TYPES`. */
const TYPE_SHIFT = 7;
const TYPE_BITS = 3 << TYPE_SHIFT;
/** A row with one of these flags must not be evicted, because the disk may have an older version. */
const UNFLUSHED = DIRTY | FLUSHING;

/** The memory for one counter, apart from the text of its key: the row, the index entry and the string's overhead. */
const ROW_BYTES = 96;
const SLOTS_MIN = 16;

export class CounterRows {
  readonly #stored: StoredRows;
  /** Maps a key to its slot plus 1. */
  readonly #index: KeyIndex;
  /** The key in each slot; undefined for a free slot. */
  readonly #keys: (string | undefined)[] = [];
  readonly #free: number[] = [];
  #floats = new Float64Array(SLOTS_MIN * WORDS);
  #bigints = new BigInt64Array(this.#floats.buffer);
  #ints = new Int32Array(this.#floats.buffer);
  #dirty: number[] = [];
  #flushing: readonly number[] = [];
  /** The slots that have the flag `CREATED`, and those that had it when the running flush began. */
  #created: number[] = [];
  #flushingCreated: readonly number[] = [];
  /** The number of counters that are not in memory. While it is 0, a new key needs no read from the disk. */
  #onlyStored: number;
  /** The slot at which eviction continues. */
  #hand = 0;
  #bytes = 0;
  #unflushedBytes = 0;
  #dirtyBytes = 0;

  /** @param counters - the number of stored counters. */
  constructor(stored: StoredRows, counters: number, seed: number) {
    this.#stored = stored;
    this.#onlyStored = counters;
    this.#index = new KeyIndex(seed);
  }

  get bytes(): number {
    return this.#bytes;
  }

  get unflushedBytes(): number {
    return this.#unflushedBytes;
  }

  get dirtyRows(): number {
    return this.#dirty.length;
  }

  /** The slots of the counters that a list of the stored counters may lack. Some may have been deleted again. */
  get created(): Iterable<number> {
    return this.#flushingCreated.filter((slot) => (this.#flags(slot) & CREATED) === 0).concat(this.#created);
  }

  /** Returns the slot of a key, or -1 if the counter is not in memory. */
  find(key: string, hash: number = this.#index.hash(key)): number {
    const index = this.#index;
    for (let bucket = index.next(hash, -1); bucket >= 0; bucket = index.next(hash, bucket)) {
      const slot = index.value(bucket) - 1;
      if (this.#keys[slot] === key) return slot;
    }
    return -1;
  }

  /** Returns the slot of a counter, which need not exist. The slot is valid until the next {@link evict}. */
  load(key: string): number {
    const hash = this.#index.hash(key);
    const slot = this.find(key, hash);
    // A new row is not marked as used, so that an import does not evict the counters that are in regular use.
    if (slot < 0) return this.#add(key, hash);
    this.#setFlags(slot, this.#flags(slot) | USED);
    return slot;
  }

  /** Undefined if the slot is free. */
  key(slot: number): string | undefined {
    return this.#keys[slot];
  }

  exists(slot: number): boolean {
    return (this.#flags(slot) & EXISTS) !== 0;
  }

  /** Undefined unless the key holds a small value. */
  type(slot: number): ValueType | undefined {
    return TYPES[this.#flags(slot) >> TYPE_SHIFT];
  }

  /** Call this before {@link put}, whose hash covers the type. */
  setType(slot: number, type: ValueType | undefined): void {
    const bits = type === undefined ? 0 : TYPES.indexOf(type) << TYPE_SHIFT;
    this.#setFlags(slot, (this.#flags(slot) & ~TYPE_BITS) | bits);
  }

  /** Whether the counter has rows in the table of IDs. This only saves reads from the disk, and only "none" is certain. */
  idRows(slot: number): IdRows {
    return ID_ROWS[(this.#flags(slot) >> ID_ROWS_SHIFT) & 3] as IdRows;
  }

  setIdRows(slot: number, idRows: IdRows): void {
    this.#setFlags(
      slot,
      (this.#flags(slot) & ~(3 << ID_ROWS_SHIFT)) | (ID_ROWS.indexOf(idRows) << ID_ROWS_SHIFT),
    );
  }

  value(slot: number): bigint {
    return this.#bigints[slot * WORDS + VALUE] as bigint;
  }

  /** For a deleted counter, this is the revision of its deletion. It is 0 if that is not known, or if the slot is free. */
  revision(slot: number): number {
    return this.#floats[slot * WORDS + REVISION] as number;
  }

  expiry(slot: number): number | undefined {
    const at = this.#floats[slot * WORDS + EXPIRY] as number;
    return at === NO_EXPIRY ? undefined : at;
  }

  hash(slot: number): Hash52 {
    return this.#floats[slot * WORDS + HASH] as number;
  }

  /** The position that the row last had in the journal of a log entry (see `WriteSet`). */
  journalPosition(slot: number): number {
    return this.#ints[2 * slot * WORDS + JOURNAL] as number;
  }

  setJournalPosition(slot: number, position: number): void {
    this.#ints[2 * slot * WORDS + JOURNAL] = position;
  }

  /** The counter in a slot, with its expiry even if that has passed; undefined if the counter does not exist. */
  row(slot: number): CounterRow | undefined {
    if (!this.exists(slot)) return undefined;
    const plain = { key: this.#keys[slot] as string, value: this.value(slot), revision: this.revision(slot) };
    const type = this.type(slot);
    const row = type === undefined ? plain : { ...plain, type };
    const expiresAt = this.expiry(slot);
    return expiresAt === undefined ? row : { ...row, expiresAt };
  }

  /** Creates or changes a counter, and returns the row's new hash. */
  put(slot: number, value: bigint, revision: number, expiry: number | undefined): Hash52 {
    const isCreated = (this.#flags(slot) & (EXISTS | CREATED)) === 0;
    if (isCreated) this.#created.push(slot);
    this.#setFlags(slot, this.#markDirty(slot) | EXISTS | (isCreated ? CREATED : 0));
    return this.#fill(slot, value, revision, expiry);
  }

  delete(slot: number, revision: number): void {
    this.#setFlags(slot, this.#markDirty(slot) & ~(EXISTS | TYPE_BITS));
    this.#clear(slot, revision);
  }

  beginFlush(): CounterChanges {
    const slots = this.#dirty;
    this.#flushing = slots;
    this.#dirty = [];
    this.#dirtyBytes = 0;
    this.#flushingCreated = this.#created;
    this.#created = [];
    const keys = slots.map((slot) => this.#keys[slot] as string);
    const values = new BigInt64Array(slots.length);
    const revisions = new Float64Array(slots.length);
    const hashes = new Float64Array(slots.length);
    for (let at = 0; at < slots.length; at++) {
      const slot = slots[at] as number;
      this.#setFlags(slot, (this.#flags(slot) & ~(DIRTY | CREATED)) | FLUSHING);
      if (!this.exists(slot)) continue;
      const type = this.#flags(slot) >> TYPE_SHIFT;
      values[at] = type === 0 ? this.value(slot) : BigInt(type);
      revisions[at] = type === 0 ? this.revision(slot) : -this.revision(slot);
      hashes[at] = this.hash(slot);
    }
    return { keys, values, revisions, hashes };
  }

  endFlush(): void {
    for (const slot of this.#flushing) this.#setFlags(slot, this.#flags(slot) & ~FLUSHING);
    this.#unflushedBytes = this.#dirtyBytes;
    this.#flushing = [];
    this.#flushingCreated = [];
  }

  /** Evicts clean rows with the clock algorithm, until at most `bytes` are in use or no clean row is left. */
  evict(bytes: number): void {
    const goal = Math.max(bytes, this.#unflushedBytes);
    while (this.#bytes > goal) {
      const slot = this.#hand;
      this.#hand = (slot + 1) % this.#keys.length;
      const key = this.#keys[slot];
      const flags = this.#flags(slot);
      if (key === undefined || (flags & UNFLUSHED) !== 0) continue;
      this.#setFlags(slot, flags & ~USED);
      if ((flags & USED) !== 0) continue;
      if ((flags & EXISTS) !== 0) this.#onlyStored++;
      this.#bytes -= this.#rowBytes(slot);
      this.#index.remove(this.#index.hash(key), slot + 1);
      this.#keys[slot] = undefined;
      this.#clear(slot, 0);
      this.#free.push(slot);
    }
  }

  #add(key: string, hash: number): number {
    const stored = this.#onlyStored === 0 ? undefined : this.#stored.counter(key);
    const slot = this.#free.pop() ?? this.#keys.length;
    if (slot * WORDS === this.#floats.length) this.#grow();
    this.#keys[slot] = copyString(key);
    this.#index.add(hash, slot + 1);
    this.#bytes += this.#rowBytes(slot);
    this.#setFlags(slot, stored === undefined ? 0 : EXISTS);
    if (stored === undefined) this.#clear(slot, 0);
    else {
      this.#onlyStored--;
      this.setType(slot, stored.type);
      this.#fill(slot, stored.value, stored.revision, stored.expiresAt);
    }
    return slot;
  }

  #fill(slot: number, value: bigint, revision: number, expiry: number | undefined): Hash52 {
    const hash = rowHash(this.#keys[slot] as string, this.type(slot) ?? value, revision);
    const at = slot * WORDS;
    this.#bigints[at + VALUE] = value;
    this.#floats[at + REVISION] = revision;
    this.#floats[at + EXPIRY] = expiry ?? NO_EXPIRY;
    this.#floats[at + HASH] = hash;
    return hash;
  }

  #clear(slot: number, revision: number): void {
    const at = slot * WORDS;
    this.#bigints[at + VALUE] = 0n;
    this.#floats[at + REVISION] = revision;
    this.#floats[at + EXPIRY] = NO_EXPIRY;
  }

  /** Adds the row to the next flush. Returns the row's new flags, for the caller to store. */
  #markDirty(slot: number): number {
    const flags = this.#flags(slot);
    if ((flags & DIRTY) !== 0) return flags;
    this.#dirty.push(slot);
    const bytes = this.#rowBytes(slot);
    this.#dirtyBytes += bytes;
    if ((flags & FLUSHING) === 0) this.#unflushedBytes += bytes;
    return flags | DIRTY;
  }

  #flags(slot: number): number {
    return this.#ints[2 * slot * WORDS + FLAGS] as number;
  }

  #setFlags(slot: number, flags: number): void {
    this.#ints[2 * slot * WORDS + FLAGS] = flags;
  }

  #rowBytes(slot: number): number {
    return ROW_BYTES + utf8Bytes(this.#keys[slot] as string);
  }

  #grow(): void {
    const ints = new Int32Array(2 * this.#ints.length);
    ints.set(this.#ints);
    this.#ints = ints;
    this.#floats = new Float64Array(ints.buffer);
    this.#bigints = new BigInt64Array(ints.buffer);
  }
}

/**
 * Returns a copy of a string that shares no memory with another string. V8 may represent a decoded key as a view of a
 * much longer string, which would stay in memory as long as the key.
 */
function copyString(text: string): string {
  return JSON.parse(JSON.stringify(text)) as string;
}
