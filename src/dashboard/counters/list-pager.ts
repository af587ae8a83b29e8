/** Pages through the counters in key order, with one row for all periods of a key. */

import { PAGE_MAX } from "../../base/index.ts";
import type { Counter } from "../../client/index.ts";
import type { Scope } from "./list-query.ts";
import { type Listing, PAGE_ROWS, type Row, readOptions, type Source, toRow } from "./list-reads.ts";
import { splitKey } from "./periods.ts";

/** The API cannot skip periods, so a page gets no further row once this many counters have joined earlier rows. */
export const MERGED_COUNTERS_MAX = 5_000;
/** A page ends even within the periods of one key after this many. A month has up to 44,640 minutes. */
export const MERGED_COUNTERS_HARD_MAX = 50_000;

/** A position in key order: the index of one of the scope's prefixes, and the API's cursor within that prefix. */
interface Position {
  readonly prefix: number;
  readonly cursor?: string;
  /** The keys between the cursor and this key belong to the previous page. */
  readonly from?: string;
}

interface Taken {
  readonly rows: readonly Row[];
  readonly merged: number;
  readonly next: Position;
  readonly ageMs: number;
}

/**
 * The API's cursors lead only forwards, so the pager remembers where each page starts. It finds a page that it has not
 * seen, such as the target of a link, by skipping the rows before it.
 */
export class KeyPager {
  readonly #scope: Scope;
  readonly #starts = new Map<number, Position>([[1, { prefix: 0 }]]);

  constructor(scope: Scope) {
    this.#scope = scope;
  }

  async read(source: Source, page: number): Promise<Listing> {
    const start = this.#starts.get(page) ?? (await this.#seek(source, page));
    const { rows, next, ageMs } = await this.#take(source, start, PAGE_ROWS);
    if (rows.length > 0) this.#starts.set(page, start).set(page + 1, next);
    // At the end of a prefix, only a read shows whether the remaining prefixes have a counter.
    const hasMore = (next.cursor ?? next.from ?? (await this.#take(source, next, 1)).rows[0]) !== undefined;
    return { rows, hasMore, ageMs };
  }

  /** Skips many pages with one request, until merged periods make the ends of the pages unpredictable. */
  async #seek(source: Source, page: number): Promise<Position> {
    let position: Position = { prefix: 0 };
    let stride = PAGE_MAX / PAGE_ROWS;
    for (let left = page - 1; left > 0 && position.prefix < this.#scope.prefixes.length;) {
      const pages = Math.min(left, stride);
      const { merged, next } = await this.#take(source, position, pages * PAGE_ROWS);
      if (pages > 1 && merged > 0) stride = 1;
      else [position, left] = [next, left - pages];
    }
    return position;
  }

  /** Reads up to `count` rows, continuing with the next prefix when one is exhausted. */
  async #take({ client, signal }: Source, start: Position, count: number): Promise<Taken> {
    const { prefixes, match } = this.#scope;
    const rows = new Map<string, Row>();
    let next = start;
    let merged = 0;
    let read = 0;
    let ageMs = 0;
    let last: Row | undefined;
    while (next.prefix < prefixes.length && (rows.size < count || last?.periods !== undefined)) {
      const prefix = prefixes[next.prefix] ?? "";
      const page = await client.list({
        prefix,
        ...(match !== undefined && { match }),
        ...(next.cursor !== undefined && { cursor: next.cursor }),
        // The requests grow with the number of counters that did not get a row.
        limit: Math.min(PAGE_MAX, Math.max(1, count - rows.size, 4 * (read - rows.size))),
        ...readOptions(signal),
      });
      read += page.counters.length;
      ageMs = Math.max(ageMs, page.ageMs);
      for (const counter of page.counters) {
        if (start.from !== undefined && isBefore(counter.key, start.from)) continue;
        const base = findBase(counter.key, prefix);
        const id = base === undefined ? `counter ${counter.key}` : `periods ${base}`;
        const row = rows.get(id);
        const isCut = merged >= MERGED_COUNTERS_HARD_MAX;
        if (row === undefined ? rows.size === count || merged >= MERGED_COUNTERS_MAX : isCut) {
          if (row?.periods) rows.set(id, { ...row, periods: { ...row.periods, isCut } });
          return { rows: [...rows.values()], merged, next: { ...next, from: counter.key }, ageMs };
        }
        if (row !== undefined) merged += 1;
        last = base === undefined ? toRow(counter) : addPeriod(row, counter, base);
        rows.set(id, last);
      }
      const { cursor } = page;
      next = cursor === undefined ? { prefix: next.prefix + 1 } : { prefix: next.prefix, cursor };
    }
    return { rows: [...rows.values()], merged, next, ageMs };
  }
}

/**
 * Returns the key among whose periods the counter is listed. A search for `KEY:` lists that key's periods separately.
 * A bare year keeps its own row, because `user:2026` is more likely an ID.
 */
function findBase(key: string, searched: string): string | undefined {
  const { base, period } = splitKey(key);
  return period === undefined || /^\d+$/.test(period.name) || searched.length > base.length
    ? undefined
    : base;
}

function addPeriod(row: Row | undefined, counter: Counter, base: string): Row {
  const startMs = (key: string): number => splitKey(key).period?.localMs ?? 0;
  const latest = row === undefined || startMs(counter.key) >= startMs(row.key) ? toRow(counter) : row;
  return { ...latest, periods: { base, count: (row?.periods?.count ?? 0) + 1 } };
}

/** Compares in the nodes' order, which is that of UTF-8. The operator `<` sorts emoji differently. */
function isBefore(a: string, b: string): boolean {
  let at = 0;
  while (at < a.length && a[at] === b[at]) at += 1;
  return (a.codePointAt(at) ?? -1) < (b.codePointAt(at) ?? -1);
}
