/**
 * Tags record which forwarded bundles a log entry contains, so that a follower can find its own writes in the log. The state
 * machine ignores them. They are the last two fields of a payload, and are read from the end without decoding the items:
 *
 *     tags      [sender, seq, firstItem, note?, sender, seq, firstItem, note?, ...]
 *     size      the bytes of `tags`, always as a uint32
 */

import * as wire from "../../storage/encoding/wire.ts";
import type { WireWriter } from "../../storage/encoding/wire-writer.ts";

export interface BundleTag {
  /** A random number that identifies the process that forwarded the bundle. */
  readonly sender: number;
  readonly seq: number;
  /** The position of the bundle's first item in the entry. */
  readonly firstItem: number;
  /** Set if the bundle was a script: its response, or "" if that is too long. The item holds the script's effects. */
  readonly note?: string;
}

export const TAGGED_FIELDS = 7;
/** The MessagePack type bytes of a short array and of a uint32. */
const FIXARRAY = 0x90;
const UINT32 = 0xce;
const SIZE_BYTES = 5;

export function writeTags(out: WireWriter, tags: readonly BundleTag[]): void {
  const start = out.length;
  out.value(tags.flatMap(({ sender, seq, firstItem, note }) => [sender, seq, firstItem, note]));
  const size = out.length - start;
  out.raw(Uint8Array.of(UINT32, size >>> 24, size >>> 16, size >>> 8, size));
}

/** @throws {MalformedBytes} */
export function readTags(payload: Uint8Array): readonly BundleTag[] {
  if (payload[0] !== FIXARRAY + TAGGED_FIELDS) return [];
  const end = payload.length - SIZE_BYTES;
  const size = payload.subarray(end + 1).reduce((sum, byte) => sum * 256 + byte, 0);
  const fields = wire.unpackArray(payload.subarray(end - size, end));
  const tags: BundleTag[] = [];
  for (let at = 0; at < fields.length; at += 4) {
    const [sender = 0, seq = 0, firstItem = 0] = fields.slice(at, at + 3).map(wire.decodeCount);
    const note = wire.decodeOptional(fields[at + 3], wire.decodeString);
    tags.push(note === undefined ? { sender, seq, firstItem } : { sender, seq, firstItem, note });
  }
  return tags;
}
