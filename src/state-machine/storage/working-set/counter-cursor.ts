/** Reads a range of counters in key order, from the disk and from memory. A cursor is valid until the next entry is applied. */

import { compareKeys } from "../../keys.ts";
import type { CounterRow } from "../../types.ts";
import type { CounterRows } from "../counter-rows/counter-rows.ts";
import type { StoredRows } from "../tables/table.ts";

export interface CounterRange {
  readonly prefix: string;
  readonly after: string | undefined;
  /** The number of rows that the cursor must be able to reach; at least 1. */
  readonly limit: number;
  /** Whether to include the keys of small values. */
  readonly withSmall?: boolean;
}

/** A cursor passes at most this many stored rows that it does not list, because writes wait while it reads. */
const SKIPPED_ROWS_MAX = 1_500;
/** The disk returns one small value in 128, and skips the others in about the time of this many rows. */
const SAMPLE_ROWS = 4;

export class CounterCursor {
  /**
   * Set if new counters alone reach the limit. The cursor then ends at this key, because each page would otherwise read the same
   * stored rows whose deletion is unflushed.
   */
  readonly last: string | undefined;
  /** Set once the cursor has skipped too many rows. It has then yielded only the counters up to this key. */
  stoppedAt: string | undefined;
  #skipped = 0;
  readonly #rows: CounterRows;
  readonly #stored: StoredRows;
  readonly #range: CounterRange;
  readonly #time: number;
  /** The lowest counters that the disk may not have yet. */
  readonly #created: readonly CounterRow[];

  constructor(rows: CounterRows, stored: StoredRows, range: CounterRange, time: number) {
    this.#rows = rows;
    this.#stored = stored;
    this.#range = range;
    this.#time = time;
    this.#created = this.#listCreated();
    this.last = this.#created[range.limit - 1]?.key;
  }

  /** The rows lack `held`, because nothing else may be read from the disk until the iteration has ended. */
  *rowsAfter(after: string | undefined): Generator<CounterRow> {
    const created = this.#created;
    const { prefix, withSmall = false } = this.#range;
    let at = after === undefined ? 0 : created.findLastIndex(({ key }) => compareKeys(key, after) <= 0) + 1;
    for (const stored of this.#stored.counters(prefix, after, withSmall)) {
      if (this.last !== undefined && compareKeys(stored.key, this.last) > 0) break;
      for (let row = created[at]; row && compareKeys(row.key, stored.key) <= 0; row = created[++at])
        if (row.key !== stored.key) yield row;
      const slot = this.#rows.find(stored.key);
      const row = slot < 0 ? stored : this.#rows.row(slot);
      if (this.#isListed(row)) yield row;
      else this.#skipped += stored.type === undefined || withSmall ? 1 : SAMPLE_ROWS;
      if (this.#skipped >= SKIPPED_ROWS_MAX) {
        this.stoppedAt = stored.key;
        return;
      }
    }
    yield* created.slice(at);
  }

  #listCreated(): CounterRow[] {
    const { prefix, after, limit } = this.#range;
    let found: CounterRow[] = [];
    let highest: string | undefined;
    for (const slot of this.#rows.created) {
      const key = this.#rows.key(slot) as string;
      if (!key.startsWith(prefix) || (after !== undefined && compareKeys(key, after) <= 0)) continue;
      if (highest !== undefined && compareKeys(key, highest) > 0) continue;
      const row = this.#rows.row(slot);
      if (this.#isListed(row)) found.push(row);
      // Sort only a few rows at a time, because an import may have created a hundred thousand.
      if (found.length < 2 * limit) continue;
      found = lowest(found, limit);
      highest = found.at(-1)?.key;
    }
    return lowest(found, limit);
  }

  #isListed(row: CounterRow | undefined): row is CounterRow {
    return isVisible(row, this.#time) && (this.#range.withSmall === true || row.type === undefined);
  }
}

/** An expired counter is hidden until an entry removes it. */
export function isVisible(row: CounterRow | undefined, time: number): row is CounterRow {
  return row !== undefined && (row.expiresAt === undefined || row.expiresAt > time);
}

function lowest(rows: CounterRow[], limit: number): CounterRow[] {
  return rows.sort((a, b) => compareKeys(a.key, b.key)).slice(0, limit);
}
