/** Finds the keys that a file has more than once, with 8 bytes of memory for each row. */

/** Collects a hash of each key. A set of the keys themselves would need ten times the memory. */
export class KeyHashes {
  #hashes = new Float64Array(1_024);
  #count = 0;

  add(key: string): void {
    if (this.#count === this.#hashes.length) {
      const larger = new Float64Array(this.#count * 2);
      larger.set(this.#hashes);
      this.#hashes = larger;
    }
    this.#hashes[this.#count] = hashKey(key);
    this.#count += 1;
  }

  /**
   * Returns a test that is true for every duplicate key, or undefined if there is none. Two different keys can have the
   * same hash, so the caller must compare the keys that pass.
   */
  suspects(): ((key: string) => boolean) | undefined {
    this.sort();
    const sorted = this.#hashes.subarray(0, this.#count);
    const repeated = new Set<number>();
    for (const [index, one] of sorted.entries()) if (one === sorted[index + 1]) repeated.add(one);
    return repeated.size === 0 ? undefined : (key) => repeated.has(hashKey(key));
  }

  sort(): void {
    this.#hashes.subarray(0, this.#count).sort();
  }

  get size(): number {
    return this.#count;
  }

  /** Returns the first position of the key's hash, if any key has that hash. Call it after `sort` or `suspects`. */
  find(key: string): number | undefined {
    const wanted = hashKey(key);
    let low = 0;
    let high = this.#count;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#hashes[middle] ?? 0) < wanted) low = middle + 1;
      else high = middle;
    }
    return low < this.#count && this.#hashes[low] === wanted ? low : undefined;
  }
}

/** Combines two 32-bit hashes into 53 bits, the most that a `number` holds exactly. */
export function hashKey(key: string): number {
  let high = 0x811c9dc5;
  let low = 0x41c6ce57;
  for (let index = 0; index < key.length; index += 1) {
    const code = key.charCodeAt(index);
    high = Math.imul(high ^ code, 0x9e3779b1);
    high ^= high >>> 15;
    low = Math.imul(low ^ code, 0x5f356495);
    low ^= low >>> 13;
  }
  return (high >>> 11) * 2 ** 32 + (low >>> 0);
}
