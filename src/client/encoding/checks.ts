/** Validates the arguments of a call before anything is sent, and formats them for the request. */

import { INT64_MAX, INT64_MIN, KEY_BYTES_MAX, TIMER_MS_MAX } from "../../base/index.ts";
import { normalizeBaseUrl } from "../connection/base-url.ts";
import { Refused } from "../errors.ts";

/** A whole number in the signed 64-bit range. A `number` must be a safe integer. */
export type Int64 = bigint | number;

/** A UTF-16 code unit takes at most 3 bytes in UTF-8, so a key of up to this length cannot exceed the byte limit. */
const KEY_UNITS_SAFE = 170;
/** Matches a lone surrogate. With the u flag, the halves of a valid surrogate pair do not match. */
const HALF_SURROGATE = /\p{Surrogate}/u;

/** Validates a 64-bit integer. `name` appears in the error message. @throws {Refused} INVALID_BODY. */
export function int64(name: string, value: Int64): bigint {
  // JavaScript callers may pass anything, and BigInt() would silently convert strings and booleans.
  if (typeof value !== "bigint" && typeof value !== "number") {
    throw new Refused("INVALID_BODY", `${name} must be a bigint or a number, not ${describeType(value)}`, []);
  }
  if (typeof value === "number" && !Number.isSafeInteger(value)) {
    throw new Refused("INVALID_BODY", `${name} must be a whole number; beyond 2^53 give a bigint`, []);
  }
  const exact = BigInt(value);
  if (exact < INT64_MIN || exact > INT64_MAX) {
    throw new Refused("INVALID_BODY", `${name} must fit a signed 64-bit integer`, []);
  }
  return exact;
}

/** Describes the type of `value` for a message. */
export function describeType(value: unknown): string {
  if (value === null) return "null";
  if (typeof value !== "object") return typeof value;
  if (Array.isArray(value)) return "an array";
  const tag = Object.prototype.toString.call(value).slice("[object ".length, -1);
  return tag === "Object" ? "object" : tag;
}

/** @throws {Refused} with `code`. */
export function checkArray(name: string, value: unknown, code: "INVALID_BODY" | "INVALID_QUERY"): void {
  if (!Array.isArray(value))
    throw new Refused(code, `${name} must be an array, not ${describeType(value)}`, []);
}

export function optionalInt64(name: string, value: Int64 | undefined): bigint | undefined {
  return value === undefined ? undefined : int64(name, value);
}

/**
 * Rejects keys that cannot be sent in a URL. For example, `.` and `..` would change the path.
 * @throws {Refused} INVALID_KEY.
 */
export function checkKey(key: string): void {
  // JavaScript callers may pass undefined, which must not become the key "undefined".
  if (typeof key !== "string")
    throw new Refused("INVALID_KEY", `a key must be a string, not ${describeType(key)}`, []);
  if (key === "" || key === "." || key === "..") {
    throw new Refused("INVALID_KEY", 'a key must be 1 to 512 bytes of UTF-8, and not "." or ".."', []);
  }
  if (HALF_SURROGATE.test(key))
    throw new Refused("INVALID_KEY", "the key contains an unpaired surrogate", []);
  if (key.length > KEY_UNITS_SAFE && new TextEncoder().encode(key).length > KEY_BYTES_MAX) {
    throw new Refused("INVALID_KEY", `the key is longer than ${KEY_BYTES_MAX} bytes of UTF-8`, []);
  }
}

/** Returns the URL path of a counter. @throws {Refused} INVALID_KEY. */
export function counterPath(key: string): string {
  checkKey(key);
  return `/v1/counters/${encodeURIComponent(key)}`;
}

/** Formats a non-negative integer, such as a log index or a revision, for a query. @throws {Refused} INVALID_QUERY. */
export function formatCount(name: string, value: number | undefined): string | undefined {
  if (value === undefined) return undefined;
  if (Number.isSafeInteger(value) && value >= 0) return String(value);
  throw new Refused("INVALID_QUERY", `${name} must be a whole number, 0 or more`, []);
}

/**
 * Rejects a lone surrogate, because URL encoding would replace it and so change the query.
 * @throws {Refused} INVALID_QUERY.
 */
export function checkText(name: string, text: string): void {
  if (typeof text !== "string") {
    throw new Refused("INVALID_QUERY", `${name} must be a string, not ${describeType(text)}`, []);
  }
  if (HALF_SURROGATE.test(text))
    throw new Refused("INVALID_QUERY", `${name} contains an unpaired surrogate`, []);
}

/** Returns `?a=b&c=d`, or "" if all parameters are undefined. @throws {Refused} INVALID_QUERY. */
export function formatQuery(parameters: Readonly<Record<string, string | undefined>>): string {
  const given = Object.entries(parameters).filter((pair): pair is [string, string] => pair[1] !== undefined);
  for (const [name, value] of given) checkText(name, value);
  return given.length === 0 ? "" : `?${new URLSearchParams(given).toString()}`;
}

/** @throws {RangeError} if `timeoutMs` is invalid. */
export function callLimits({ signal, timeoutMs }: Partial<CallLimits>): CallLimits {
  return { signal, timeoutMs: timeoutMs === undefined ? undefined : milliseconds("timeoutMs", timeoutMs) };
}

/** @throws {RangeError} unless `value` is a positive delay that setTimeout accepts. */
export function milliseconds(name: string, value: number): number {
  if (typeof value !== "number")
    throw new RangeError(`${name} must be a number of ms, not ${describeType(value)}`);
  if (!(value > 0 && value <= TIMER_MS_MAX)) {
    throw new RangeError(`${name} must be more than 0 and at most ${TIMER_MS_MAX} ms`);
  }
  return value;
}

/** Formats a `Date` as a timestamp. Strings are left for the server to parse. @throws {Refused} INVALID_BODY. */
export function formatTime(time: string | Date | undefined, name = "expires"): string | undefined {
  if (!(time instanceof Date)) return time;
  if (!Number.isNaN(time.getTime())) return time.toISOString();
  throw new Refused("INVALID_BODY", `${name} is an invalid Date`, []);
}

/** @throws {RangeError} with a message that says what is wrong with `url`. */
export function parseBaseUrl(url: string): string {
  const base = normalizeBaseUrl(url);
  if (base !== undefined) return base;
  // Strip credentials and the query before parsing: an unescaped character in a password would mislead the URL parser.
  const redacted = String(url)
    .replace(/[?&]password=.*/s, "")
    .replace(/^(\w+:\/\/)?.*@/s, "$1")
    .replace(/\?.*/s, "");
  if (!URL.canParse(redacted)) throw new RangeError(`not a URL: ${redacted}`);
  const { protocol, host } = new URL(redacted);
  const shown = `${protocol}//${host}`;
  throw new RangeError(
    `a node's URL must begin with http:// or https:// and have no query, user or password: ${shown}…`,
  );
}

export interface CallLimits {
  readonly signal: AbortSignal | undefined;
  readonly timeoutMs: number | undefined;
}
