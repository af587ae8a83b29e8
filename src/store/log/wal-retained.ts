/**
 * Tracks retained segments: log segments that are already compacted, but that a leader keeps on disk for followers that
 * are behind. This module decides which segments to keep, and decodes entries from them. It does no I/O.
 */

import type { Entry, Index, LogRetention } from "../../raft/index.ts";
import { appendSeed, decodeRecords, readAppend, SEGMENT_HEADER_BYTES } from "./wal-format.ts";
import type { SegmentOnDisk } from "./wal-read.ts";
import type { LogShape } from "./wal-shape.ts";

export class RetainedSegments {
  /** Which compacted entries to keep for followers, and the size limit. Undefined while no follower is behind. */
  retention: LogRetention | undefined;
  readonly #shape: LogShape;
  readonly #segments: SegmentOnDisk[] = [];

  constructor(shape: LogShape) {
    this.#shape = shape;
  }

  /** The retained segments, oldest first. */
  get all(): readonly SegmentOnDisk[] {
    return this.#segments;
  }

  get bytes(): number {
    return this.#segments.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  isWanted(segment: number): boolean {
    if (this.retention === undefined) return false;
    // `locate` finds nothing if the slowest follower's next entry is already deleted. Fall back to 0, which keeps every
    // segment, because other followers may still need them.
    return segment >= (this.#shape.locate(this.retention.from)?.segment ?? 0);
  }

  add(segment: SegmentOnDisk): void {
    this.#segments.push(segment);
  }

  /**
   * The number of the next retained segment to delete. That is the oldest one, if no follower needs it or the retained
   * segments exceed `retention.bytesMax`.
   */
  get surplus(): number | undefined {
    const oldest = this.#segments[0]?.segment;
    if (oldest === undefined) return undefined;
    return this.isWanted(oldest) && this.bytes <= (this.retention?.bytesMax ?? 0) ? undefined : oldest;
  }

  /** Records that the oldest segment on disk was deleted, whether or not it had been retained. */
  deleted(segment: number): void {
    if (this.#segments[0]?.segment === segment) this.#segments.shift();
    this.#shape.forget(segment);
  }
}

/** {@link readEntries} pauses after decoding this many bytes, so that a leader can send its heartbeats in between. */
const PAUSE_AFTER_BYTES = 256 * 1024;

/**
 * Decodes the entries `from` to `through` of a segment, and yields wherever the caller may pause.
 * @param content - the segment up to the end of its last durable append.
 * @returns all of these entries, or an empty list if the segment is damaged.
 */
export function* readEntries(
  content: Uint8Array,
  { from, through }: { readonly from: Index; readonly through: Index },
): Generator<undefined, readonly Entry[]> {
  const bytes = Buffer.from(content.buffer, content.byteOffset, content.byteLength);
  const seed = appendSeed(bytes);
  const entries: Entry[] = [];
  let pausedAt = 0;
  for (let at = SEGMENT_HEADER_BYTES; at < bytes.length;) {
    const read = readAppend(bytes, at, seed);
    // If the segment is damaged, discard even the entries decoded so far: the unreadable write may have replaced them.
    if (read.kind !== "append") return [];
    for (const record of decodeRecords(read.payload)) {
      if (record.kind !== "entry" || record.entry.index < from || record.entry.index > through) continue;
      // If the log was truncated and rewritten, the same index occurs twice. The later entry then overwrites the
      // earlier one here.
      entries[record.entry.index - from] = record.entry;
    }
    at = read.end;
    if (at - pausedAt < PAUSE_AFTER_BYTES) continue;
    pausedAt = at;
    yield;
  }
  return entries.length === through - from + 1 ? entries : [];
}
