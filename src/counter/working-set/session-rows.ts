/** Client sessions: the stored rows together with their unflushed changes, and a cache of recently flushed sessions. */

import { sessionRowHash } from "../digest.ts";
import { packResponses, sessionBytes } from "../session-responses.ts";
import type { SessionRow } from "../types.ts";
import type { SessionChanges, StoredRows } from "./stored-rows.ts";
import { TimedRows } from "./timed-rows.ts";

/** The memory for a session and for each of its responses, apart from the encoded responses. */
const SESSION_BYTES = 400;
const RESPONSE_BYTES = 240;

export class SessionRows {
  readonly #stored: StoredRows;
  readonly #rows: TimedRows<number, SessionRow>;
  /** Sessions as they were last flushed, least recently flushed first. */
  readonly #cache = new Map<number, SessionRow>();
  readonly #cacheBytesMax: number;
  #cacheBytes = 0;
  #usedSince = 0;

  constructor(stored: StoredRows, cacheBytesMax: number) {
    this.#stored = stored;
    this.#cacheBytesMax = cacheBytesMax;
    this.#rows = new TimedRows({
      key: ({ id }) => id,
      time: ({ usedAt }) => usedAt,
      rank: ({ id }) => id,
      compare: () => 0,
      bytes: estimateMemory,
      stored: (after) => stored.sessions(after),
    });
  }

  get dirtyRows(): number {
    return this.#rows.dirtyRows;
  }

  get unflushedBytes(): number {
    return this.#rows.unflushedBytes;
  }

  get cacheBytes(): number {
    return this.#cacheBytes;
  }

  /** A lower bound for `usedAt` of all sessions, which is cheaper to get than {@link oldest}. */
  get usedSince(): number {
    return this.#usedSince;
  }

  get(id: number): SessionRow | undefined {
    const change = this.#rows.unflushed(id);
    if (change === undefined) return this.#cache.get(id) ?? this.#stored.session(id);
    return change.isDeleted ? undefined : change.row;
  }

  put(row: SessionRow): void {
    this.#rows.put(row);
  }

  delete(row: SessionRow): void {
    this.#rows.delete({ ...row, outcomes: new Map() });
  }

  /** The least recently used session. Ties go to the lowest id, so that all replicas agree. */
  oldest(): SessionRow | undefined {
    const oldest = this.#rows.first();
    // This time remains a lower bound, because opening or using a session always records a later time.
    this.#usedSince = oldest?.usedAt ?? this.#usedSince;
    return oldest;
  }

  beginFlush(): SessionChanges {
    const rows: SessionRow[] = [];
    const deleted: number[] = [];
    for (const { row, isDeleted } of this.#rows.beginFlush()) {
      this.#uncache(row.id);
      if (isDeleted) deleted.push(row.id);
      else {
        rows.push(row);
        this.#cache.set(row.id, row);
        this.#cacheBytes += estimateMemory(row);
      }
    }
    for (const id of this.#cache.keys()) {
      if (this.#cacheBytes <= this.#cacheBytesMax) break;
      this.#uncache(id);
    }
    const numbers = rows.flatMap((row) => [row.id, row.usedAt, row.firstUnanswered, sessionRowHash(row)]);
    return { numbers, ...packResponses(rows), deleted };
  }

  endFlush(): void {
    this.#rows.endFlush();
  }

  #uncache(id: number): void {
    const row = this.#cache.get(id);
    if (row !== undefined) this.#cacheBytes -= estimateMemory(row);
    this.#cache.delete(id);
  }
}

function estimateMemory(row: SessionRow): number {
  return SESSION_BYTES + RESPONSE_BYTES * row.outcomes.size + sessionBytes(row);
}
