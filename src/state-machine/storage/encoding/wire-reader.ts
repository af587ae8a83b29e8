/**
 * Reads the MessagePack that this program writes, with the same result as msgpackr.
 *
 * msgpackr returns strings as slices of one large string. Slices are slow to hash and to compare, and a single key in
 * memory would keep the text of its whole log entry alive. This reader returns flat strings.
 */

/** Log entries are nested less deeply than this. */
const DEPTH_MAX = 12;
/** Longer strings are left to msgpackr, because each character is passed as an argument. */
const STRING_BYTES_MAX = 16_384;
const BYTE_ORDER_MARK = 0xfeff;
/** For each number of continuation bytes in UTF-8, the lowest code point that needs them. */
const LOWEST_CODE_POINTS = [0, 0x80, 0x800, 0x1_0000];
/** For each length of a short string, a reusable array for its character codes. */
const CODES: readonly number[][] = Array.from({ length: 128 }, (_, length) =>
  Array.from({ length }, () => 0),
);

/**
 * Returns the value that the bytes encode. Returns undefined if the bytes are malformed or contain anything that this
 * program does not write, such as a map or invalid UTF-8. The caller must then use msgpackr, whose treatment of such
 * bytes is part of the log's format.
 */
export function readWire(bytes: Uint8Array): unknown {
  const reader = new WireReader(bytes);
  const value = reader.value(0);
  return reader.remaining === 0 ? value : undefined;
}

/** Each method returns undefined for bytes that are left to msgpackr. */
class WireReader {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  get remaining(): number {
    return this.#bytes.length - this.#at;
  }

  value(depth: number): unknown {
    const type = this.#bytes[this.#at++];
    if (type === undefined || type < 0x80) return type;
    if (type < 0x90) return undefined;
    if (type < 0xa0) return this.#array(type - 0x90, depth);
    if (type < 0xc0) return this.#string(type - 0xa0);
    if (type >= 0xe0) return type - 0x100;
    if (type === 0xc0) return null;
    if (type === 0xc2 || type === 0xc3) return type === 0xc3;
    return this.#longValue(type, depth);
  }

  /** Reads a value whose type byte is followed by a number or a length. */
  #longValue(type: number, depth: number): unknown {
    const view = this.#view;
    const at = this.#at;
    switch (type) {
      case 0xc4:
        return this.#skip(1) ? this.#binary(view.getUint8(at)) : undefined;
      case 0xc5:
        return this.#skip(2) ? this.#binary(view.getUint16(at)) : undefined;
      case 0xcb:
        return this.#skip(8) ? view.getFloat64(at) : undefined;
      case 0xcc:
        return this.#skip(1) ? view.getUint8(at) : undefined;
      case 0xcd:
        return this.#skip(2) ? view.getUint16(at) : undefined;
      case 0xce:
        return this.#skip(4) ? view.getUint32(at) : undefined;
      case 0xd0:
        return this.#skip(1) ? view.getInt8(at) : undefined;
      case 0xd1:
        return this.#skip(2) ? view.getInt16(at) : undefined;
      case 0xd2:
        return this.#skip(4) ? view.getInt32(at) : undefined;
      case 0xd3:
        return this.#skip(8) ? view.getBigInt64(at) : undefined;
      case 0xd9:
        return this.#skip(1) ? this.#string(view.getUint8(at)) : undefined;
      case 0xda:
        return this.#skip(2) ? this.#string(view.getUint16(at)) : undefined;
      case 0xdc:
        return this.#skip(2) ? this.#array(view.getUint16(at), depth) : undefined;
      default:
        return undefined;
    }
  }

  /** Advances by `size` bytes, and returns whether the input has that many. */
  #skip(size: number): boolean {
    this.#at += size;
    return this.#at <= this.#bytes.length;
  }

  #array(length: number, depth: number): unknown[] | undefined {
    if (depth === DEPTH_MAX) return undefined;
    const array: unknown[] = new Array(length);
    for (let index = 0; index < length; index++) {
      const element = this.value(depth + 1);
      if (element === undefined) return undefined;
      array[index] = element;
    }
    return array;
  }

  #binary(length: number): Uint8Array | undefined {
    return this.#skip(length) ? this.#bytes.subarray(this.#at - length, this.#at) : undefined;
  }

  #string(length: number): string | undefined {
    const bytes = this.#bytes;
    const start = this.#at;
    if (length > STRING_BYTES_MAX || !this.#skip(length)) return undefined;
    const codes = CODES[length] ?? new Array<number>(length);
    let bits = 0;
    for (let index = 0; index < length; index++) {
      const code = bytes[start + index] as number;
      bits |= code;
      codes[index] = code;
    }
    return bits < 0x80 ? String.fromCharCode(...codes) : decodeUtf8(codes);
  }
}

/** Decodes valid UTF-8 (RFC 3629) that does not start with a byte order mark (see wire.ts). */
function decodeUtf8(bytes: readonly number[]): string | undefined {
  const points: number[] = [];
  for (let at = 0; at < bytes.length;) {
    let point = bytes[at++] as number;
    if (point >= 0x80) {
      if (point < 0xc0 || point >= 0xf8) return undefined;
      const continuations = point < 0xe0 ? 1 : point < 0xf0 ? 2 : 3;
      point &= 0x3f >> continuations;
      for (let left = continuations; left > 0; left--) {
        const byte = bytes[at++] ?? 0;
        if ((byte & 0xc0) !== 0x80) return undefined;
        point = (point << 6) | (byte & 0x3f);
      }
      const isSurrogate = point >= 0xd800 && point <= 0xdfff;
      if (point < (LOWEST_CODE_POINTS[continuations] as number) || point > 0x10_ffff || isSurrogate)
        return undefined;
    }
    points.push(point);
  }
  return points[0] === BYTE_ORDER_MARK ? undefined : String.fromCodePoint(...points);
}
