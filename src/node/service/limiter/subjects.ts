/** Turns the subject of a policy, which is any text, into one segment of a key. Different subjects get different segments. */

import { createHash } from "node:crypto";
import { withoutPort } from "../../../base/index.ts";
import { SUBJECT_BYTES_MAX, utf8Bytes } from "../../../state-machine/index.ts";

/** With the flag `u`, `\p{Cs}` matches only a surrogate that lacks its other half. */
const ESCAPED = /[:%\p{Cc}\p{Cs}]/gu;
/** The end of a shortened subject. A subject that happens to end like this is shortened too, so that none can imitate another. */
const SHORTENED = /~[0-9a-f]{64}$/;
const HASH_BYTES = 65;
const ESCAPE = /%(?:u([0-9A-F]{4})|([0-9A-F]{2}))/g;

export function escapeSubject(subject: string): string {
  const escaped = subject.search(ESCAPED) < 0 ? subject : subject.replace(ESCAPED, escapeCharacter);
  if (utf8Bytes(escaped) <= SUBJECT_BYTES_MAX && !isShortened(escaped)) return escaped;
  let beginning = "";
  let bytes = HASH_BYTES;
  for (const character of subject) {
    const part = character.replace(ESCAPED, escapeCharacter);
    bytes += utf8Bytes(part);
    if (bytes > SUBJECT_BYTES_MAX) break;
    beginning += part;
  }
  return `${beginning}~${createHash("sha256").update(escaped).digest("hex")}`;
}

export function isShortened(segment: string): boolean {
  return segment.length >= HASH_BYTES && SHORTENED.test(segment.slice(-HASH_BYTES));
}

/** Reverses {@link escapeSubject}, unless the subject was shortened. */
export function unescapeSubject(segment: string): string {
  return segment.replace(ESCAPE, (_, long?: string, short?: string) =>
    String.fromCharCode(Number.parseInt(long ?? short ?? "", 16)),
  );
}

/** Returns the segment of the address alone, or undefined unless the subject is an IP address with a port. */
export function findBareAddress(segment: string): string | undefined {
  if (!segment.includes("%3A") || !/^(?:\d+\.|\[)/.test(segment)) return undefined;
  const subject = unescapeSubject(segment);
  const address = withoutPort(subject);
  return address === subject ? undefined : escapeSubject(address);
}

/** The subject of a segment, or the beginning that a shortened segment still contains. */
export function describeSubject(segment: string): { readonly subject: string; readonly shortened?: true } {
  return isShortened(segment)
    ? { subject: unescapeSubject(segment.slice(0, -HASH_BYTES)), shortened: true }
    : { subject: unescapeSubject(segment) };
}

function escapeCharacter(character: string): string {
  const digits = character.charCodeAt(0).toString(16).toUpperCase();
  return digits.length > 2 ? `%u${digits}` : `%${digits.padStart(2, "0")}`;
}
