/**
 * Reads many counters for a scan. SQLite joins the columns of a page into texts, which is twice as fast as passing each
 * value to JavaScript. The rows have no expiry times, because looking them up would double the time again.
 */

import type { Database } from "better-sqlite3";
import { COUNTERS, type CounterRow, type Totals } from "../../state-machine/index.ts";
import { lowerBound, takeFirst, upperBound } from "./scan.ts";
import { AFTER_ALL_KEYS, IS_KEPT, type VisibleCounters } from "./visible-counters.ts";

/** The first page is short, because a scan may need only a few rows. */
const PAGE_ROWS = { first: 128, later: 2_048 } as const;

/* SQLite does not flatten a sorted subquery into an aggregate, so the texts are in key order (optoverview.html, rule 16). */
const PACKED =
  "SELECT group_concat(key, char(10)), group_concat(value), group_concat(revision), group_concat(hash) " +
  `FROM (SELECT * FROM counters WHERE ${IS_KEPT} AND key >= ? AND key < CAST(? AS TEXT) ORDER BY key LIMIT +?)`;
const HAS_EXPIRED = "SELECT 1 FROM ends WHERE at <= ? AND member = '' LIMIT 1";

/** The keys, values, revisions and hashes. All are null if the page is empty. */
type PackedPage = readonly (string | null)[];

interface StoredCounters {
  readonly database: Database;
  readonly counters: VisibleCounters;
  readonly totals: Totals;
}

/** Yields the same counters as `VisibleCounters.rows`, but may leave out `expiresAt`. */
export function* packedCounters(
  { database, counters, totals }: StoredCounters,
  prefix: string,
  after: string | undefined,
): Generator<CounterRow> {
  // Expired counters are stored only during a backlog.
  if (totals.ends > 0 && database.prepare(HAS_EXPIRED).get(totals.time) !== undefined)
    return yield* counters.rows(prefix, after, totals);
  const select = database.prepare<unknown[], PackedPage>(PACKED).raw();
  const before = upperBound(prefix) ?? AFTER_ALL_KEYS;
  for (let last: string | undefined = after, limit: number = PAGE_ROWS.first; ; limit = PAGE_ROWS.later) {
    const rows =
      unpack(select.get(Number(!totals.smallValues), lowerBound(prefix, last), before, limit)) ??
      takeFirst(counters.rows(prefix, last, totals), limit);
    yield* rows;
    if (rows.length < limit) return;
    last = rows.at(-1)?.key;
  }
}

/** Returns undefined unless every row matches its hash. The cause is damage, or a value that a double cannot hold. */
function unpack([text, ...columns]: PackedPage = []): readonly CounterRow[] | undefined {
  const keys = text?.split("\n") ?? [];
  const [values = [], revisions = [], hashes = []] = columns.map(parseColumn);
  if (keys.length !== hashes.length) return undefined;
  const rows: CounterRow[] = [];
  for (const [at, key] of keys.entries()) {
    const value = values[at];
    const revision = revisions[at];
    if (!isSafeInteger(value) || !isSafeInteger(revision)) return undefined;
    const row = { key, value: BigInt(value), revision };
    if (COUNTERS.hash(row) !== hashes[at]) return undefined;
    rows.push(row);
  }
  return rows;
}

function isSafeInteger(value: unknown): value is number {
  return Number.isSafeInteger(value);
}

/** In a damaged row, a column can have any type. */
function parseColumn(text: string | null): readonly unknown[] {
  try {
    return JSON.parse(`[${text ?? ""}]`);
  } catch {
    return [];
  }
}
