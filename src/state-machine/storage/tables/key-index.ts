/**
 * A hash table from the hashes of keys to positive 32-bit integers, in one typed array. The caller stores the keys and
 * compares them. The table uses open addressing with linear probing (Knuth, TAOCP 6.4, algorithms L and R).
 */

import { assert } from "../../../base/index.ts";

/** The initial number of buckets; a power of 2. */
const BUCKETS_MIN = 16;
/** The load factor at which the number of buckets doubles. */
const LOAD_MAX = 0.6;

export class KeyIndex {
  readonly #seed: number;
  /** Each bucket is a hash followed by its value. The value 0 marks a free bucket. */
  #buckets = new Int32Array(2 * BUCKETS_MIN);
  /** Wraps an array offset around, and rounds it down to the start of a bucket. */
  #mask = 2 * BUCKETS_MIN - 2;
  #size = 0;

  /** @param seed - should be random, so that no client can choose keys that collide. */
  constructor(seed: number) {
    this.#seed = seed | 0;
  }

  get size(): number {
    return this.#size;
  }

  hash(key: string): number {
    let hash = this.#seed;
    for (let at = 0; at < key.length; at++) {
      hash = Math.imul(hash ^ key.charCodeAt(at), 0x9e3779b1);
      hash ^= hash >>> 15;
    }
    return hash;
  }

  /**
   * Returns the next bucket that has this hash, or -1.
   * @param previous - the bucket that the previous call returned, or -1 for the first call.
   */
  next(hash: number, previous: number): number {
    const buckets = this.#buckets;
    const mask = this.#mask;
    for (let at = (previous < 0 ? hash : previous + 2) & mask; buckets[at + 1] !== 0; at = (at + 2) & mask)
      if (buckets[at] === hash) return at;
    return -1;
  }

  value(bucket: number): number {
    return this.#buckets[bucket + 1] as number;
  }

  add(hash: number, value: number): void {
    if (2 * this.#size >= this.#buckets.length * LOAD_MAX) this.#grow();
    this.#put(hash, value);
    this.#size++;
  }

  remove(hash: number, value: number): void {
    let gap = -1;
    do {
      gap = this.next(hash, gap);
      assert(gap >= 0, "index: a removed key is in the index");
    } while (this.value(gap) !== value);
    // Shift back the later entries that the gap would hide from probing.
    const buckets = this.#buckets;
    const mask = this.#mask;
    for (let at = (gap + 2) & mask; buckets[at + 1] !== 0; at = (at + 2) & mask) {
      const home = (buckets[at] as number) & mask;
      if (((at - home) & mask) < ((at - gap) & mask)) continue;
      buckets[gap] = buckets[at] as number;
      buckets[gap + 1] = buckets[at + 1] as number;
      gap = at;
    }
    buckets[gap + 1] = 0;
    this.#size--;
  }

  #put(hash: number, value: number): void {
    const buckets = this.#buckets;
    let at = hash & this.#mask;
    while (buckets[at + 1] !== 0) at = (at + 2) & this.#mask;
    buckets[at] = hash;
    buckets[at + 1] = value;
  }

  #grow(): void {
    const old = this.#buckets;
    this.#buckets = new Int32Array(2 * old.length);
    this.#mask = this.#buckets.length - 2;
    for (let at = 0; at < old.length; at += 2)
      if (old[at + 1] !== 0) this.#put(old[at] as number, old[at + 1] as number);
  }
}
