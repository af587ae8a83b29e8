/** Writes MessagePack into a growing buffer. The bytes are exactly those that msgpackr writes for the same values. */

import { packWithMsgpackr, tupleLength, type Wire, wireInt64, wireString } from "./wire.ts";

const INITIAL_BYTES = 1_024;
/** `clear` gives up a larger buffer, so that one large entry does not occupy memory permanently. */
const RETAINED_BYTES_MAX = 262_144;
/** The size of the longest number or header. */
const TOKEN_BYTES_MAX = 9;

export class WireWriter {
  #bytes: Uint8Array<ArrayBuffer> = new Uint8Array(INITIAL_BYTES);
  #view: DataView = new DataView(this.#bytes.buffer);
  #length = 0;
  #slab = new ArrayBuffer(0);
  #slabUsed = 0;

  get length(): number {
    return this.#length;
  }

  /** Returns a copy of the bytes written so far, with a buffer of its own, and empties the writer. */
  take(): Uint8Array<ArrayBuffer> {
    const bytes = this.#bytes.slice(0, this.#length);
    this.clear();
    return bytes;
  }

  /** Like {@link take}, but short results share buffers of `slabBytes`, because allocating and cloning a buffer is slow. */
  takeShared(slabBytes: number): Uint8Array {
    const length = this.#length;
    if (length > slabBytes / 8) return this.take();
    if (this.#slabUsed + length > this.#slab.byteLength)
      [this.#slab, this.#slabUsed] = [new ArrayBuffer(slabBytes), 0];
    const source = this.#bytes;
    const bytes = new Uint8Array(this.#slab, this.#slabUsed, length);
    for (let at = 0; at < length; at++) bytes[at] = source[at] as number;
    this.#slabUsed += length;
    this.#length = 0;
    return bytes;
  }

  /** Returns a part of the bytes written so far, without copying it. */
  view(from: number = 0, to: number = this.#length): Uint8Array {
    return this.#bytes.subarray(from, to);
  }

  clear(): void {
    this.#length = 0;
    if (this.#bytes.length > RETAINED_BYTES_MAX) this.#resize(INITIAL_BYTES);
  }

  /** Appends bytes that are already encoded. */
  raw(bytes: Uint8Array): void {
    this.#reserve(bytes.length).set(bytes, this.#length);
    this.#length += bytes.length;
  }

  /** Starts an array. The caller must then write `length` values. */
  array(length: number): void {
    if (length < 0x10) this.#byte(0x90 + length);
    else if (length < 0x1_0000) this.#token(0xdc, length, 2);
    else this.#token(0xdd, length, 4);
  }

  /** Writes null, which stands for an absent field. */
  nil(): void {
    this.#byte(0xc0);
  }

  boolean(value: boolean): void {
    this.#byte(value ? 0xc3 : 0xc2);
  }

  number(value: number): void {
    if (value >>> 0 === value) {
      if (value < 0x80) this.#byte(value);
      else if (value < 0x100) this.#token(0xcc, value, 1);
      else if (value < 0x1_0000) this.#token(0xcd, value, 2);
      else this.#token(0xce, value, 4);
    } else if (value >> 0 === value) {
      if (value >= -0x20) this.#byte(value);
      else if (value >= -0x80) this.#token(0xd0, value, 1);
      else if (value >= -0x8000) this.#token(0xd1, value, 2);
      else this.#token(0xd2, value, 4);
    } else {
      this.#byte(0xcb);
      this.#view.setFloat64(this.#length, value);
      this.#length += 8;
    }
  }

  /** Writes an integer as `wireInt64` encodes it, or null for undefined. */
  int64(value: bigint | undefined): void {
    const encoded = value === undefined ? undefined : wireInt64(value);
    if (typeof encoded === "number") this.number(encoded);
    else this.value(encoded);
  }

  /** Writes a string as `wireString` encodes it, or null for undefined. */
  string(value: string | undefined): void {
    if (value === undefined) this.nil();
    else if (!this.#shortAscii(value)) this.value(wireString(value));
  }

  /** Writes any value. Undefined is written as null. */
  value(value: Wire): void {
    if (typeof value === "number") this.number(value);
    else if (value === undefined || value === null) this.nil();
    else if (typeof value === "boolean") this.boolean(value);
    else if (Array.isArray(value)) this.#elements(value, value.length);
    else if (typeof value !== "string" || !this.#shortAscii(value)) this.raw(packWithMsgpackr(value));
  }

  /** Writes the values as `wireTuple` encodes them. */
  tuple(values: readonly Wire[]): void {
    this.#elements(values, tupleLength(values));
  }

  /** V8 stores these arrays in several ways, so `for...of` would allocate an object for each element. */
  #elements(values: readonly Wire[], length: number): void {
    this.array(length);
    for (let at = 0; at < length; at++) this.value(values[at]);
  }

  /** Writes a string of up to 255 ASCII characters. For any other string, writes nothing and returns false. */
  #shortAscii(text: string): boolean {
    const { length } = text;
    if (length > 0xff) return false;
    const bytes = this.#reserve(2 + length);
    let at = this.#length;
    if (length < 0x20) bytes[at++] = 0xa0 + length;
    else {
      bytes[at++] = 0xd9;
      bytes[at++] = length;
    }
    let bits = 0;
    for (let index = 0; index < length; index++) {
      const unit = text.charCodeAt(index);
      bits |= unit;
      bytes[at + index] = unit;
    }
    if (bits >= 0x80) return false;
    this.#length = at + length;
    return true;
  }

  /** Writes one byte, and makes room for the rest of a number or header. */
  #byte(value: number): void {
    this.#reserve(TOKEN_BYTES_MAX)[this.#length++] = value;
  }

  /** Writes a type byte, followed by a big-endian integer of `size` bytes. */
  #token(type: number, value: number, size: 1 | 2 | 4): void {
    this.#byte(type);
    // The bytes after the first `size` lie beyond the new length.
    this.#view.setInt32(this.#length, value << (32 - 8 * size));
    this.#length += size;
  }

  /** Returns the buffer, with room for `size` more bytes. */
  #reserve(size: number): Uint8Array {
    if (this.#length + size > this.#bytes.length) this.#resize(2 * (this.#length + size));
    return this.#bytes;
  }

  #resize(capacity: number): void {
    const bytes = new Uint8Array(capacity);
    bytes.set(this.#bytes.subarray(0, this.#length));
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer);
  }
}
