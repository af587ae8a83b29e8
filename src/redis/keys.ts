import { isUtf8 } from "node:buffer";
import { createHash } from "node:crypto";
import { KEY_BYTES_MAX } from "../base/index.ts";
import { DATABASE_PREFIX, keyProblem, utf8Bytes } from "../state-machine/index.ts";

export const DATABASE_COUNT = 16;
/** The database number of all clients while databases are off. It is like database 0, but no prefix is reserved. */
export const SINGLE_DATABASE = -1;

const PREFIXES: readonly string[] = Array.from({ length: DATABASE_COUNT }, (_, database) =>
  database === 0 ? "" : `${DATABASE_PREFIX}${database}:`,
);
const ASCII = /^[\x20-\x7e]*$/;
/** Matches one byte, or what may be one multi-byte UTF-8 character. */
const CHARACTER = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|./gs;

export function databasePrefix(database: number): string {
  return database > 0 ? (PREFIXES[database] ?? "") : "";
}

/**
 * Returns the name of the counter for a key. A key that is not a valid name is replaced by its escaped beginning and
 * its SHA-256. The replacement is a valid key, so a client can use it to reach the same counter.
 * @param argument - a latin1 string, with one character per byte.
 */
export function parseKey(argument: string | undefined, database: number): string {
  const bytes = argument ?? "";
  const prefix = databasePrefix(database);
  const room = KEY_BYTES_MAX - prefix.length;
  const isReserved = database === 0 && bytes.startsWith(DATABASE_PREFIX);
  if (bytes.length <= room && !isReserved) {
    const key = ASCII.test(bytes) ? bytes : decodeUtf8(bytes);
    if (key !== undefined && keyProblem(key) === undefined) return prefix + key;
  }
  const hash = `~${createHash("sha256").update(bytes, "latin1").digest("hex")}`;
  const start = bytes.slice(0, room);
  // Escaping the first byte moves the name out of the reserved range.
  const text = isReserved ? escapeBytes(start.charAt(0)) + start.slice(1) : start;
  return prefix + escapeBeginning(text, room - hash.length) + hash;
}

function decodeUtf8(bytes: string): string | undefined {
  const buffer = Buffer.from(bytes, "latin1");
  return isUtf8(buffer) ? buffer.toString("utf8") : undefined;
}

/** Decodes as many characters as fit in `bytesMax`. Control characters and invalid UTF-8 are percent-encoded. */
function escapeBeginning(bytes: string, bytesMax: number): string {
  if (ASCII.test(bytes)) return bytes.slice(0, bytesMax);
  let text = "";
  let size = 0;
  for (const [sequence] of bytes.matchAll(CHARACTER)) {
    const character = sequence < "\x80" ? sequence : decodeUtf8(sequence);
    const part = character === undefined || /\p{Cc}/u.test(character) ? escapeBytes(sequence) : character;
    size += utf8Bytes(part);
    if (size > bytesMax) break;
    text += part;
  }
  return text;
}

function escapeBytes(bytes: string): string {
  return bytes.replace(/./gs, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`);
}
