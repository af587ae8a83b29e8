/**
 * Small values: the Redis strings and hashes that a key can hold instead of a counter. Such a key keeps its row in the
 * table of counters, so revisions, expiry, deletion and WATCH treat all keys alike.
 */

import type { Accepts, RefusalCode, SmallValue, ValueType } from "../../types.ts";
import { isInt64 } from "../../validate.ts";

/** The maximum size of a small value's content. */
export const SMALL_BYTES_MAX = 4_096;

/** Stands for a missing key. It is never stored. */
export const EMPTY_HASH: SmallValue = "h";

const LENGTH_BASE = 128;
const CANONICAL_INTEGER = /^(?:0|-?[1-9][0-9]{0,18})$/;
const BEYOND_ONE_BYTE = /[\u0100-\uffff]/;

export function valueType(small: SmallValue): ValueType {
  return small[0] === "s" ? "string" : "hash";
}

/** Returns undefined unless the text is the canonical form of a 64-bit integer. */
export function parseCanonicalInteger(text: string): bigint | undefined {
  const value = CANONICAL_INTEGER.test(text) ? BigInt(text) : undefined;
  return value !== undefined && isInt64(value) ? value : undefined;
}

/** The value that a key has after it is set to these bytes. */
export function encodeString(bytes: string): bigint | SmallValue {
  return parseCanonicalInteger(bytes) ?? `s${bytes}`;
}

export function encodeHash(fields: Iterable<readonly [name: string, value: string]>): SmallValue {
  let content = "";
  for (const [name, value] of fields) content += encodeText(name) + encodeText(value);
  return `h${content}`;
}

function encodeText(text: string): string {
  return String.fromCharCode(Math.floor(text.length / LENGTH_BASE), text.length % LENGTH_BASE) + text;
}

/** Where the name or value that begins at `at` ends. */
function textEnd(hash: SmallValue, at: number): number {
  return at + 2 + hash.charCodeAt(at) * LENGTH_BASE + hash.charCodeAt(at + 1);
}

/** The fields of a hash, in the order in which they were added. A missing key has none. */
export function decodeHash(hash: SmallValue = EMPTY_HASH): Map<string, string> {
  let at = 1;
  const next = (): string => {
    const start = at + 2;
    at = textEnd(hash, at);
    return hash.slice(start, at);
  };
  const fields = new Map<string, string>();
  while (at < hash.length) fields.set(next(), next());
  return fields;
}

/** The position of a field in a hash. A missing field has an empty range at the end. */
export interface Field {
  readonly name: string;
  readonly value: string | undefined;
  readonly start: number;
  readonly end: number;
}

/** Allocates nothing for the other fields, because a log entry can change a large hash thousands of times. */
export function findField(hash: SmallValue, name: string): Field {
  for (let start = 1; start < hash.length;) {
    const middle = textEnd(hash, start);
    const end = textEnd(hash, middle);
    if (middle - start - 2 === name.length && hash.startsWith(name, start + 2))
      return { name, value: hash.slice(middle + 2, end), start, end };
    start = end;
  }
  return { name, value: undefined, start: hash.length, end: hash.length };
}

/** @param value - undefined deletes the field. */
export function replaceField(
  hash: SmallValue,
  { name, start, end }: Field,
  value: string | undefined,
): SmallValue {
  const field = value === undefined ? "" : encodeText(name) + encodeText(value);
  return `h${hash.slice(1, start)}${field}${hash.slice(end)}`;
}

export function isTooLarge(small: SmallValue): boolean {
  return small.length - 1 > SMALL_BYTES_MAX;
}

export function isByteString(text: string): boolean {
  return !BEYOND_ONE_BYTE.test(text);
}

export function isSmallValue(text: string): text is SmallValue {
  const content = text.slice(1);
  if (content.length > SMALL_BYTES_MAX || !isByteString(content)) return false;
  if (text[0] === "s") return parseCanonicalInteger(content) === undefined;
  return text[0] === "h" && content !== "" && encodeHash(decodeHash(`h${content}`)) === text;
}

interface Refusal {
  readonly code: RefusalCode;
  readonly detail: string;
}

/** The texts are stored for retries, and the Redis port looks its own errors up by them. Do not reword them. */
export const SMALL_REFUSALS: Readonly<Record<SmallRefusal, Refusal>> = {
  string: { code: "WRONG_TYPE", detail: "The key holds a Redis string, which is not a counter." },
  hash: { code: "WRONG_TYPE", detail: "The key holds a Redis hash, which is not a counter." },
  notHash: { code: "WRONG_TYPE", detail: "The key does not hold a hash." },
  hasIds: { code: "WRONG_TYPE", detail: "The counter has IDs or holds, so it must stay an integer." },
  badIncrement: { code: "WRONG_TYPE", detail: "The increment is not a decimal number." },
  notFloat: { code: "WRONG_TYPE", detail: "The value is not a decimal number." },
  fieldNotFloat: { code: "WRONG_TYPE", detail: "The field is not a decimal number." },
  fieldNotInteger: { code: "WRONG_TYPE", detail: "The field is not an integer." },
  fieldOverflow: { code: "COUNTER_OVERFLOW", detail: "The field would leave the signed 64-bit range." },
  floatOverflow: { code: "COUNTER_OVERFLOW", detail: "The sum would have too many digits." },
  tooLarge: { code: "INVALID_BODY", detail: "The hash would be too large." },
  tooManyReads: { code: "INVALID_BODY", detail: "The list reads too many strings and hashes." },
};

export type SmallRefusal =
  | ValueType
  | "notHash"
  | "hasIds"
  | "badIncrement"
  | "notFloat"
  | "fieldNotFloat"
  | "fieldNotInteger"
  | "fieldOverflow"
  | "floatOverflow"
  | "tooLarge"
  | "tooManyReads";

const BY_DETAIL = new Map(Object.entries(SMALL_REFUSALS).map(([name, { detail }]) => [detail, name]));

export function parseSmallRefusal(detail: string): SmallRefusal | undefined {
  return BY_DETAIL.get(detail) as SmallRefusal | undefined;
}

/** Refuses a change unless it accepts the key's value. Each choice includes the earlier ones. */
export function refuseType(
  small: SmallValue | undefined,
  accepts: Accepts = "counters",
): Refusal | undefined {
  if (small === undefined || accepts === "all") return undefined;
  const type = valueType(small);
  return type === "string" && accepts === "strings" ? undefined : SMALL_REFUSALS[type];
}
