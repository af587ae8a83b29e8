/**
 * The index of one *segment*, a fixed range of serials. The newest segment has a hash table in memory. A full segment has a
 * *run* on disk, in parts of little-endian 32-bit words:
 *
 *     part 0   a Bloom filter with 16 bits for each event. A hash sets two bits in each word of a block of four words.
 *     others   the buckets. Each word has 14 bits of a hash, and then the event's offset in the segment.
 */

import type { Hash52 } from "../../../base/index.ts";

const OFFSET_BITS = 18;
export const SEGMENT_EVENTS_MAX: number = 2 ** OFFSET_BITS;
/** Segments double from this size on, so that even a small state, as in any test, has runs. */
const SEGMENT_EVENTS_MIN = 8;
const BUCKET_EVENTS = 256;
const BLOCK_BYTES = 16;

export function segmentStart(serial: number): number {
  if (serial >= SEGMENT_EVENTS_MAX) return serial - (serial % SEGMENT_EVENTS_MAX);
  return serial < SEGMENT_EVENTS_MIN ? 0 : 1 << (31 - Math.clz32(serial));
}

export function segmentSize(start: number): number {
  return Math.min(SEGMENT_EVENTS_MAX, Math.max(SEGMENT_EVENTS_MIN, start));
}

export function countParts(start: number): number {
  return 1 + Math.ceil(segmentSize(start) / BUCKET_EVENTS);
}

export function toWords({ buffer, byteOffset, length }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, length);
}

/** The places of one hash in any run. */
export class Probe {
  readonly #low: number = 0;
  readonly #high: number = 0;
  readonly #mixed: number = 0;

  constructor(hash: Hash52) {
    this.#low = hash | 0;
    this.#high = (hash / 2 ** 32) | 0;
    this.#mixed = Math.imul(this.#low ^ Math.imul(this.#high, 0x9e3779b1), 0x85ebca6b);
  }

  /** The number of the part with this hash's bucket. */
  part(start: number): number {
    return 1 + ((this.#mixed >>> 22) % (countParts(start) - 1));
  }

  entry(offset: number): number {
    return ((this.#mixed >>> 8) << OFFSET_BITS) | offset;
  }

  findOffsets(bucket: DataView): number[] {
    const offsets: number[] = [];
    for (let at = 0; at < bucket.byteLength; at += 4) {
      const offset = bucket.getInt32(at, true) ^ this.entry(0);
      if (offset >>> OFFSET_BITS === 0) offsets.push(offset);
    }
    return offsets;
  }

  addTo(filter: DataView): void {
    for (let word = 0, at = this.#block(filter); word < 4; word++, at += 4)
      filter.setInt32(at, filter.getInt32(at, true) | this.#mask(word), true);
  }

  /** Has no branches, so that the processor can wait for the filters of several runs at once. */
  mayBeIn(filter: DataView): boolean {
    const at = this.#block(filter);
    const lacking =
      (~filter.getInt32(at, true) & this.#mask(0)) | (~filter.getInt32(at + 4, true) & this.#mask(1));
    return (
      (lacking |
        (~filter.getInt32(at + 8, true) & this.#mask(2)) |
        (~filter.getInt32(at + 12, true) & this.#mask(3))) ===
      0
    );
  }

  #block(filter: DataView): number {
    return (this.#high * BLOCK_BYTES) & (filter.byteLength - 1);
  }

  /** A shift uses only the lowest five bits of its count. */
  #mask(word: number): number {
    const bits = word < 3 ? this.#low >>> (10 * word) : (this.#high >>> 15) | ((this.#mixed << 2) & 0x3e0);
    return (1 << bits) | (1 << (bits >>> 5));
  }
}

/** Returns a filter of half the size, which still matches every hash, or undefined if it has only one block. */
export function foldFilter(filter: DataView): DataView | undefined {
  const half = filter.byteLength / 2;
  if (half < BLOCK_BYTES) return undefined;
  const folded = new DataView(new ArrayBuffer(half));
  for (let at = 0; at < half; at += 4) folded.setInt32(at, filter.getInt32(at) | filter.getInt32(half + at));
  return folded;
}

export class OpenSegment {
  readonly start: number;
  /** By offset. */
  readonly #hashes: Float64Array;
  /** Open addressing. Each slot has an offset plus 1, or 0 if it is free. */
  readonly #slots: Int32Array;
  /** The parts of the run grow with each event, because building them at once would hold up an entry for 50 ms. */
  readonly #filter: DataView;
  readonly #buckets: readonly number[][];

  constructor(start: number) {
    this.start = start;
    this.#hashes = new Float64Array(segmentSize(start));
    this.#slots = new Int32Array(2 * segmentSize(start));
    this.#filter = new DataView(new ArrayBuffer(2 * segmentSize(start)));
    this.#buckets = Array.from({ length: countParts(start) - 1 }, (): number[] => []);
  }

  get bytes(): number {
    // The full buckets take as much memory as the hashes.
    return 2 * this.#hashes.byteLength + this.#slots.byteLength + this.#filter.byteLength;
  }

  add(serial: number, hash: Hash52): void {
    const mask = this.#slots.length - 1;
    let slot = hash & mask;
    while (this.#slots[slot] !== 0) slot = (slot + 1) & mask;
    this.#slots[slot] = serial - this.start + 1;
    this.#hashes[serial - this.start] = hash;
    const probe = new Probe(hash);
    probe.addTo(this.#filter);
    this.#buckets[probe.part(this.start) - 1]?.push(probe.entry(serial - this.start));
  }

  findSerials(hash: Hash52): number[] {
    const serials: number[] = [];
    // The filter is an eighth of the table's size, so it is more likely to be in the CPU cache.
    if (!new Probe(hash).mayBeIn(this.#filter)) return serials;
    const mask = this.#slots.length - 1;
    for (let slot = hash & mask; this.#slots[slot] !== 0; slot = (slot + 1) & mask) {
      const offset = (this.#slots[slot] as number) - 1;
      if (this.#hashes[offset] === hash) serials.push(this.start + offset);
    }
    return serials;
  }

  toRun(): Uint8Array[] {
    return [new Uint8Array(this.#filter.buffer), ...this.#buckets.map(encodeBucket)];
  }
}

function encodeBucket(entries: readonly number[]): Uint8Array {
  const words = new DataView(new ArrayBuffer(4 * entries.length));
  for (let at = 0; at < entries.length; at++) words.setInt32(4 * at, entries[at] as number, true);
  return new Uint8Array(words.buffer);
}
