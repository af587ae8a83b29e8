/** Input checks for the API and the command line. They run before a command is proposed: the state machine trusts the log. */

import { INT64_MAX, INT64_MIN, KEY_BYTES_MAX } from "../base/index.ts";

const IDEMPOTENCY_KEY_MAX = 255;
const PRINTABLE_ASCII = /^[\x20-\x7e]+$/;

/** Returns why the key is invalid, phrased to follow "The key", or undefined if it is valid. */
export function keyProblem(key: string): string | undefined {
  if (key === "." || key === "..") return 'must not be "." or "..": a URL cannot carry these as a segment';
  return textProblem(key);
}

/**
 * Returns why a `once` ID is invalid, phrased like {@link keyProblem}, or undefined if it is valid. Unlike a key, an ID
 * is never part of a URL, so "." and ".." are allowed.
 */
export function idProblem(id: string): string | undefined {
  return textProblem(id);
}

/**
 * Checks a key or an ID. Control characters (C0, DEL, C1) are refused, because names are printed to terminals and logs,
 * one per line. They are almost always a mistake, such as the line break after a name that was read from a file.
 */
function textProblem(text: string): string | undefined {
  if (text.length <= KEY_BYTES_MAX && PRINTABLE_ASCII.test(text)) return undefined;
  if (text === "") return "must not be empty";
  const control = /\p{Cc}/u.exec(text);
  if (control !== null) return `must not contain control characters (one is at position ${control.index})`;
  if (hasLoneSurrogate(text)) return "must be valid Unicode, but has a surrogate without its other half";
  const bytes = utf8Bytes(text);
  if (bytes > KEY_BYTES_MAX) return `must take at most ${KEY_BYTES_MAX} bytes of UTF-8, but takes ${bytes}`;
  return undefined;
}

/**
 * Returns why the idempotency key is invalid, or undefined if it is valid. The key is sent in an HTTP header, which
 * preserves only printable ASCII without leading or trailing spaces.
 */
export function idempotencyKeyProblem(key: string): string | undefined {
  if (key.length === 0) return "must not be empty";
  if (key.length > IDEMPOTENCY_KEY_MAX) {
    return `must have at most ${IDEMPOTENCY_KEY_MAX} characters, but has ${key.length}`;
  }
  if (!/^[\x20-\x7e]*$/.test(key)) return "must consist of printable ASCII characters";
  if (key.startsWith(" ") || key.endsWith(" ")) return "must not begin or end with a space";
  return undefined;
}

export function isInt64(value: bigint): boolean {
  return value >= INT64_MIN && value <= INT64_MAX;
}

/** Bytes in UTF-8. A lone surrogate counts as the replacement character, 3 bytes. */
export function utf8Bytes(text: string): number {
  let bytes = text.length;
  for (let at = 0; at < text.length; at++) {
    const unit = text.charCodeAt(at);
    if (unit < 0x80) continue;
    if (unit < 0x800) bytes += 1;
    else if (isHigh(unit) && isLow(text.charCodeAt(at + 1))) {
      // A surrogate pair takes four bytes, two of which the initial `text.length` has already counted.
      bytes += 2;
      at++;
    } else bytes += 2;
  }
  return bytes;
}

/** Whether the text contains half of a surrogate pair, which UTF-8 cannot encode. */
export function hasLoneSurrogate(text: string): boolean {
  for (let at = 0; at < text.length; at++) {
    const unit = text.charCodeAt(at);
    if (isHigh(unit) && isLow(text.charCodeAt(at + 1))) at++;
    else if (isHigh(unit) || isLow(unit)) return true;
  }
  return false;
}

function isHigh(unit: number): boolean {
  return unit >= 0xd800 && unit <= 0xdbff;
}

/** Whether a code unit is a low surrogate. False for NaN, which `charCodeAt` returns past the end of a string. */
function isLow(unit: number): boolean {
  return unit >= 0xdc00 && unit <= 0xdfff;
}

export function clampToInt64(value: bigint): bigint {
  return value > INT64_MAX ? INT64_MAX : value < INT64_MIN ? INT64_MIN : value;
}
