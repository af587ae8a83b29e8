/** Client sessions, with a cache of the recently flushed ones. */

import { digestAdd, type Hash52, hash52 } from "../../../base/index.ts";
import type { SessionRow } from "../../types.ts";
import { decodeInteger, type Range, type StoredRows, type Table } from "../tables/table.ts";
import { TimedRows } from "../tables/timed-rows.ts";
import { packResponses, sessionBytes, unpackResponses } from "./session-responses.ts";

export const SESSIONS: Table<SessionRow, SessionChanges, SessionRows> = {
  name: "sessions",
  format: 1,
  schema: `CREATE TABLE sessions (
    id INTEGER PRIMARY KEY, used_at INTEGER NOT NULL, first_unanswered INTEGER NOT NULL,
    outcomes BLOB NOT NULL, hash INTEGER NOT NULL
  ) STRICT;
  CREATE INDEX sessions_by_use ON sessions (used_at, id);`,
  columns: ["id", "used_at", "first_unanswered", "outcomes"],
  keyColumns: 1,
  count: ({ sessions }) => sessions,
  decode(columns) {
    const [id, usedAt, firstUnanswered] = columns.slice(0, 3).map(decodeInteger);
    if (id === undefined || usedAt === undefined || firstUnanswered === undefined) return undefined;
    const unpacked = columns[3] instanceof Uint8Array ? unpackResponses(columns[3]) : undefined;
    return unpacked && { id, usedAt, firstUnanswered, ...unpacked };
  },
  hash: sessionRowHash,
  open: (stored, _, { bytesMax }) => new SessionRows(stored, bytesMax * CACHE_SHARE),
  write({ numbers, ends, bytes, deleted }, writer) {
    for (const id of deleted) writer.delete(id);
    writer.put([...ends.keys()], (at, to) => {
      const [id, usedAt, firstUnanswered, hash] = numbers.slice(4 * at, 4 * at + 4);
      to.push(id, usedAt, firstUnanswered, bytes.subarray(ends[at - 1] ?? 0, ends[at]), hash);
    });
  },
};

/** The pages are short, because a session can take 4 MiB. */
const BY_USE: Range<SessionRow> = { table: SESSIONS, equal: [], order: ["used_at", "id"], pageRows: 4 };

const HASH_TAG = 4;

/** The hash does not depend on the order of the session's remembered outcomes. */
export function sessionRowHash(row: SessionRow): Hash52 {
  let sum = 0;
  for (const { hash } of row.outcomes.values()) sum = digestAdd(sum, hash);
  const parts = [HASH_TAG, row.id, row.usedAt, row.firstUnanswered, row.outcomes.size, sum];
  return hash52(row.tenant === undefined ? parts : [...parts, row.tenant]);
}

interface SessionChanges {
  /** Four numbers for each session: id, `usedAt`, `firstUnanswered` and the row's hash. */
  readonly numbers: readonly number[];
  /** The offset in `bytes` at which each session's responses end. */
  readonly ends: readonly number[];
  /** The responses, in the format of session-responses.ts. */
  readonly bytes: Uint8Array;
  readonly deleted: readonly number[];
}

/** The share of the working set's memory that clean sessions may take. */
const CACHE_SHARE = 1 / 4;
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
      stored: (after) => stored.range(BY_USE, [after?.usedAt ?? -1, after?.id ?? 0]),
    });
  }

  get dirtyRows(): number {
    return this.#rows.dirtyRows;
  }

  get unflushedBytes(): number {
    return this.#rows.unflushedBytes;
  }

  get bytes(): number {
    return this.unflushedBytes + this.#cacheBytes;
  }

  /** A lower bound for `usedAt` of all sessions, which is cheaper to get than {@link oldest}. */
  get usedSince(): number {
    return this.#usedSince;
  }

  get(id: number): SessionRow | undefined {
    const change = this.#rows.unflushed(id);
    if (change === undefined) return this.#cache.get(id) ?? this.#stored.get(SESSIONS, id);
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
