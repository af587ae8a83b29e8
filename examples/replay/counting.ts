/** Converts one line of the log to the batch that counts it. */

import { createHash } from "node:crypto";
import type { Operation } from "../../src/client/index.ts";
import { parseLine } from "./access-log.ts";

/** The maximum length of a key, in bytes. */
const KEY_BYTES_MAX = 512;
/** The number of hash digits at the end of a shortened name. */
const HASH_DIGITS = 16;

/** The counter for lines that are not requests, so that every line counts somewhere. */
export const UNREADABLE = "unreadable";
/** The total length of all responses. */
export const BYTES = "bytes";

/** The groups of counters. */
export type Group = "path" | "status" | "hour" | "visitors";

/**
 * The key of a counter: `path:/index.html`, `status:200`, `hour:2015-05-17T10`, `visitors:/index.html`.
 *
 * A request target may contain any character and have any length, but a key may not. Everything except printable ASCII
 * is therefore percent-encoded, as a browser does it. A name that is too long is cut and gets a hash of the whole name,
 * so that names with the same beginning keep separate counters.
 */
export function counterKey(group: Group, name: string): string {
  const printable = name.replace(/[^\x21-\x7e]/g, percentEncode);
  const key = `${group}:${printable}`;
  if (key.length <= KEY_BYTES_MAX) return key;
  const hash = createHash("sha256").update(printable).digest("hex").slice(0, HASH_DIGITS);
  return `${key.slice(0, KEY_BYTES_MAX - HASH_DIGITS - 1)}~${hash}`;
}

function percentEncode(character: string): string {
  return `%${character.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`;
}

/** The operations that count a line, for one batch. */
export function operationsOf(line: string): readonly Operation[] {
  const request = parseLine(line);
  if (request === undefined) return [{ key: UNREADABLE }];
  const { visitor, path, status, hour, bytes } = request;
  return [
    { key: counterKey("path", path) },
    { key: counterKey("status", status) },
    { key: counterKey("hour", hour) },
    { key: BYTES, by: bytes },
    { key: counterKey("visitors", path), once: visitor },
  ];
}

/** The idempotency key of a line. It uses the line number, because a log may contain equal lines. */
export function idempotencyKeyOf(lineNumber: number): string {
  return `access.log:${lineNumber}`;
}
