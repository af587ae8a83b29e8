/**
 * MessagePack with arrays, integers, bigints, strings, bytes, booleans and null only.
 *
 * wire-reader.ts and wire-writer.ts handle the usual values themselves, and leave the others to msgpackr.
 *
 * This hides two quirks of msgpackr:
 * - Without its native reader it drops a byte order mark at the beginning of longer strings, so that replicas would
 *   differ. Such strings are wrapped in an array, behind another character.
 * - It sets a property on the bytes that it reads, and returns views of a shared buffer. So msgpackr is given a
 *   separate view of the input, and its output is copied.
 */

import { Packr } from "msgpackr";
import { INT64_MAX, INT64_MIN } from "../../../base/index.ts";
import { readWire } from "./wire-reader.ts";

/** Thrown for bytes that are not a valid payload, operation or outcome. */
export class MalformedBytes extends Error {
  override readonly name: string = "MalformedBytes";
}

export type Wire = number | bigint | string | boolean | null | undefined | Uint8Array | readonly Wire[];

/** A value that is being decoded. Assigning its optional fields is much faster than spreading them. */
export type Draft<T> = { -readonly [Field in keyof T]: T[Field] };

// msgpackr's record extension is off, because it would make the bytes of a value depend on the values packed before it.
const packr: Packr = new Packr({ useRecords: false, structuredClone: false });

const BYTE_ORDER_MARK = 0xfeff;

/** Returns a view of msgpackr's shared buffer, which the caller must copy. */
export function packWithMsgpackr(value: Wire): Uint8Array {
  return packr.pack(value) as Uint8Array;
}

/**
 * Returns the array without checking its elements.
 * @throws {MalformedBytes} unless the bytes are exactly one array.
 */
export function unpackArray(bytes: Uint8Array): readonly unknown[] {
  let value: unknown;
  try {
    value = readWire(bytes) ?? packr.unpack(bytes.subarray());
  } catch (cause) {
    throw new MalformedBytes("the bytes are not one MessagePack value", { cause });
  }
  return decodeArray(value);
}

/** Encodes safe integers as numbers, which take fewer bytes than bigints. */
export function wireInt64(value: bigint): number | bigint {
  // V8 converts a bigint without a call into its runtime only if it knows that 64 bits suffice.
  const narrow = BigInt.asIntN(64, value);
  const small = Number(narrow);
  return narrow === value && Number.isSafeInteger(small) ? small : value;
}

/** Prepares a string for packing, protecting a leading byte order mark. The string must not contain lone surrogates. */
export function wireString(value: string): Wire {
  return value.charCodeAt(0) === BYTE_ORDER_MARK ? [`=${value}`] : value;
}

/** The number of values without the trailing `undefined` ones. */
export function tupleLength(values: readonly Wire[]): number {
  let length = values.length;
  while (length > 0 && values[length - 1] === undefined) length--;
  return length;
}

/** Drops trailing `undefined` values, and replaces any other `undefined` with null. */
export function wireTuple(values: readonly Wire[]): readonly Wire[] {
  const length = tupleLength(values);
  // A new array would change its kind of elements with the first float or string, which is slow in V8.
  const tuple = values.slice(0, length);
  for (let at = 0; at < length; at++) tuple[at] ??= null;
  return tuple;
}

export function decodeArray(value: unknown): readonly unknown[] {
  if (!Array.isArray(value)) throw new MalformedBytes("an array was expected");
  return value;
}

export function decodeString(value: unknown): string {
  if (typeof value === "string") return value;
  const wrapped = Array.isArray(value) ? (value[0] as unknown) : undefined;
  if (typeof wrapped !== "string" || !wrapped.startsWith("="))
    throw new MalformedBytes("a string was expected");
  return wrapped.slice(1);
}

export function decodeInt64(value: unknown): bigint {
  if (typeof value === "number" && Number.isSafeInteger(value)) return BigInt(value);
  if (typeof value !== "bigint" || value < INT64_MIN || value > INT64_MAX) {
    throw new MalformedBytes("a signed 64-bit integer was expected");
  }
  return value;
}

export function decodeBytes(value: unknown): Uint8Array {
  if (!(value instanceof Uint8Array)) throw new MalformedBytes("bytes were expected");
  return value;
}

/** Decodes a whole number in [0, 2^53). */
export function decodeCount(value: unknown): number {
  if (typeof value !== "number" || !Number.isSafeInteger(value) || value < 0) {
    throw new MalformedBytes("a whole number was expected");
  }
  // Turns -0 into 0.
  return value === 0 ? 0 : value;
}

/** Whether an optional field of a tuple is neither null nor missing. */
export function isSet(value: unknown): boolean {
  return value !== undefined && value !== null;
}

/** Decodes an optional field of a tuple. Returns undefined if the field is null or missing. */
export function decodeOptional<T>(value: unknown, read: (value: unknown) => T): T | undefined {
  return isSet(value) ? read(value) : undefined;
}
