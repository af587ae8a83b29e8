/** A map from strings to 32-bit integers in typed arrays, so that a million keys cost the garbage collector nothing. */

import { KeyIndex } from "./key-index.ts";

const VALUE_BYTES = 4;
/** The average memory of a key in the index. */
const INDEX_BYTES = 20;
/** A UTF-16 code unit takes one byte if it is ASCII, and otherwise three. None of them equals `END`. */
const UNIT_BYTES_MAX = 3;
const END = 0xff;

export class PackedMap {
  readonly #index: KeyIndex;
  /** Each record is a value, a key and `END`. A *position* is the offset of the key. */
  #records = new Uint8Array(0);
  #view = new DataView(this.#records.buffer);
  #length = 0;

  /** @param seed - see `KeyIndex`. */
  constructor(seed: number) {
    this.#index = new KeyIndex(seed);
  }

  get bytes(): number {
    return this.#length + INDEX_BYTES * this.#index.size;
  }

  /** Returns the position of a key. A new key is added with the value 0. */
  open(key: string): number {
    const index = this.#index;
    const position = this.#length + VALUE_BYTES;
    const hash = index.hash(key);
    const end = this.#writeKey(key, position);
    for (let bucket = index.next(hash, -1); bucket >= 0; bucket = index.next(hash, bucket))
      if (this.#areEqual(index.value(bucket), position)) return index.value(bucket);
    index.add(hash, position);
    this.set(position, 0);
    this.#length = end;
    return position;
  }

  get(position: number): number {
    return this.#view.getInt32(position - VALUE_BYTES);
  }

  set(position: number, value: number): void {
    this.#view.setInt32(position - VALUE_BYTES, value);
  }

  /** Returns the end of the record. */
  #writeKey(key: string, position: number): number {
    const needed = position + UNIT_BYTES_MAX * key.length + 1;
    if (needed > this.#records.length) {
      const grown = new Uint8Array(2 * needed);
      grown.set(this.#records);
      [this.#records, this.#view] = [grown, new DataView(grown.buffer)];
    }
    const records = this.#records;
    let end = position;
    for (let at = 0; at < key.length; at++) {
      const unit = key.charCodeAt(at);
      if (unit > 0x7f) {
        records[end++] = 0x80 | (unit >> 14);
        records[end++] = (unit >> 7) & 0x7f;
      }
      records[end++] = unit & 0x7f;
    }
    records[end] = END;
    return end + 1;
  }

  #areEqual(a: number, b: number): boolean {
    const records = this.#records;
    for (let at = 0; records[a + at] === records[b + at]; at++) if (records[a + at] === END) return true;
    return false;
  }
}
