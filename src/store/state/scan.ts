/**
 * Evaluates queries that may have to read every counter. A query reads the counters in key order, and only within the
 * key range that its prefix and its glob's literal prefix allow. Memory use depends on the query's limit, not on the
 * number of counters.
 */

import { assert, assertNever, compileGlob, type Glob } from "../../base/index.ts";
import { type CounterRow, compareKeys, type WorkingSet } from "../../counter/index.ts";
import type { GroupSum, Query, QueryAnswer, ScanQuery } from "../types.ts";

/** Where a scan finds its rows. */
export interface RowSource {
  row(key: string): CounterRow | undefined;
  /**
   * Lazily yields the counters whose key starts with `prefix` and sorts after `after`, in UTF-8
   * byte order.
   */
  rows(prefix: string, after: string | undefined): Iterable<CounterRow>;
}

/**
 * The number of rows read between two timeout checks. It is small, because matching one long key against the longest
 * pattern can take several ms.
 */
const ROWS_PER_CHECK = 32;

class ScanTimeout extends Error {}

export function isScanQuery(query: Query): query is ScanQuery {
  return query.kind === "scan" || query.kind === "sum" || query.kind === "select";
}

/**
 * Returns the counters that a scan reads, if they are few and known in advance. Such a scan runs on these rows, and
 * need not wait for a commit to state.db.
 */
export function boundedRows(query: ScanQuery, source: BoundedSource): readonly CounterRow[] | undefined {
  if (query.kind === "select" && query.globs.length === 0)
    return query.keys.flatMap((key) => source.read(key) ?? []);
  if (query.kind !== "scan" || query.limitsExamined !== true) return undefined;
  return source.list(query.prefix, query.after?.key, query.limit + 1);
}

type BoundedSource = Pick<WorkingSet, "read" | "list">;

/** The source for a scan of the rows that {@link boundedRows} has returned. */
export function boundedSource(rows: readonly CounterRow[]): RowSource {
  const byKey = new Map(rows.map((row) => [row.key, row]));
  return { row: (key) => byKey.get(key), rows: () => rows };
}

/**
 * Runs a scan. Returns `tooMuch` if it times out.
 * @param isTimedOut - polled periodically during the scan.
 */
export function runScan(query: ScanQuery, source: RowSource, isTimedOut: () => boolean): QueryAnswer {
  const { limit } = query;
  assert(Number.isSafeInteger(limit) && limit > 0, "scan: the limit is at least 1");
  const limited = { row: source.row.bind(source), rows: withTimeout(source, isTimedOut) };
  try {
    return evaluate(query, limited);
  } catch (error) {
    if (!(error instanceof ScanTimeout)) throw error;
    const detail = "It would have had to look at more counters than there was time for.";
    return { kind: "tooMuch", detail };
  }
}

function withTimeout(source: RowSource, isTimedOut: () => boolean): RowSource["rows"] {
  let read = 0;
  return function* rows(prefix, after) {
    for (const row of source.rows(prefix, after)) {
      if (++read % ROWS_PER_CHECK === 0 && isTimedOut()) throw new ScanTimeout();
      yield row;
    }
  };
}

function evaluate(query: ScanQuery, source: RowSource): QueryAnswer {
  switch (query.kind) {
    case "scan":
      if (query.limitsExamined === true) return scanPage(query, source);
      return query.order === "key" ? scanByKey(query, source) : scanByValue(query, source);
    case "sum":
      return sum(query, source);
    case "select":
      return select(query, source);
    default:
      return assertNever(query);
  }
}

type ScanByOrder = Extract<ScanQuery, { readonly kind: "scan" }>;

function scanByKey({ prefix, match, after, limit }: ScanByOrder, source: RowSource): QueryAnswer {
  const rows = takeFirst(matching(source, { prefix, match, after: after?.key }), limit + 1);
  return { kind: "scan", rows: rows.slice(0, limit), more: rows.length > limit };
}

/** Examines the next `limit` counters, and returns those whose keys match the glob `match`. */
function scanPage({ prefix, match = "*", order, after, limit }: ScanByOrder, source: RowSource): QueryAnswer {
  assert(order === "key", "scan: pages of examined counters are in key order");
  const glob = compileGlob(match);
  const rows: CounterRow[] = [];
  let [examined, last] = [0, ""];
  // Match each key inside this loop. The timeout is checked only as rows are read, so slow matching after the loop
  // could exceed the time limit.
  for (const row of source.rows(prefix, after?.key)) {
    if (examined++ === limit) return { kind: "scan", rows, more: true, last };
    if (glob.matches(row.key)) rows.push(row);
    last = row.key;
  }
  return { kind: "scan", rows, more: false };
}

function scanByValue({ prefix, match, order, after, limit }: ScanByOrder, source: RowSource): QueryAnswer {
  const best = new TopRows(limit + 1, order === "value" ? "lowest" : "highest");
  for (const row of matching(source, { prefix, match, after: undefined })) {
    if (after === undefined || isLater(row, after, order)) best.add(row);
  }
  const rows = best.sorted();
  return { kind: "scan", rows: rows.slice(0, limit), more: rows.length > limit };
}

/** Whether a row sorts after the cursor `after` when ordering by value. */
function isLater(
  row: CounterRow,
  after: NonNullable<ScanByOrder["after"]>,
  order: ScanByOrder["order"],
): boolean {
  if (row.value === after.value) return compareKeys(row.key, after.key) > 0;
  return order === "value" ? row.value > after.value : row.value < after.value;
}

/** Yields the counters whose key starts with `prefix` and matches the glob `match`, in key order. */
function* matching(
  source: RowSource,
  {
    prefix,
    match,
    after,
  }: { readonly prefix: string; readonly match: string | undefined; readonly after: string | undefined },
): Iterable<CounterRow> {
  if (match === undefined) return yield* source.rows(prefix, after);
  const glob = compileGlob(match);
  const start = glob.prefix.startsWith(prefix) ? glob.prefix : prefix;
  // If the glob's literal prefix and `prefix` diverge, no key can match both.
  if (!start.startsWith(glob.prefix)) return;
  yield* globbed(source, glob, { start, after });
}

function* globbed(
  source: RowSource,
  glob: Glob,
  { start, after }: { readonly start: string; readonly after: string | undefined },
): Iterable<CounterRow> {
  for (const row of source.rows(start, after)) if (glob.matches(row.key)) yield row;
}

function takeFirst(rows: Iterable<CounterRow>, limit: number): CounterRow[] {
  const found: CounterRow[] = [];
  for (const row of rows) {
    found.push(row);
    if (found.length === limit) break;
  }
  return found;
}

function sum(
  { prefix, depth, limit }: Extract<ScanQuery, { readonly kind: "sum" }>,
  source: RowSource,
): QueryAnswer {
  const total = { prefix, sum: 0n, counters: 0 };
  const groups: { -readonly [Field in keyof GroupSum]: GroupSum[Field] }[] = [];
  let more = false;
  // The counters of a group are adjacent in key order, so it is enough to remember the last group.
  let last = "";
  for (const { key, value, expiresAt: ends } of source.rows(prefix, undefined)) {
    total.sum += value;
    total.counters++;
    if (depth === 0) continue;
    const name = groupPrefix(key, prefix, depth);
    const isSame = total.counters > 1 && name === last;
    last = name;
    if (!isSame && groups.length === limit) more = true;
    if (more) continue;
    const own = name === key && ends !== undefined ? { ends } : {};
    if (!isSame) groups.push({ prefix: name, sum: 0n, counters: 0, ...own });
    const group = groups.at(-1);
    if (group === undefined) continue;
    group.sum += value;
    group.counters++;
  }
  return { kind: "sum", total, groups, more };
}

/**
 * Returns the key up to and including the `depth`-th colon after `prefix`, or the whole key if it
 * has fewer colons.
 */
function groupPrefix(key: string, prefix: string, depth: number): string {
  let at = prefix.length;
  for (let segment = 0; segment < depth; segment++) {
    const colon = key.indexOf(":", at);
    if (colon < 0) return key;
    at = colon + 1;
  }
  return key.slice(0, at);
}

function select(
  { keys, globs, limit }: Extract<ScanQuery, { readonly kind: "select" }>,
  source: RowSource,
): QueryAnswer {
  const found = new Map<string, CounterRow>();
  for (const key of keys) {
    const row = source.row(key);
    if (row !== undefined) found.set(key, row);
  }
  for (const pattern of globs) {
    const glob = compileGlob(pattern);
    // Read only `limit + 1` matches of each glob. Later matches cannot be among the first `limit` keys of the result,
    // and the extra one shows whether there are more.
    const rows = takeFirst(globbed(source, glob, { start: glob.prefix, after: undefined }), limit + 1);
    for (const row of rows) found.set(row.key, row);
  }
  const rows = [...found.values()].sort((a, b) => compareKeys(a.key, b.key));
  return { kind: "select", rows: rows.slice(0, limit), more: rows.length > limit };
}

/**
 * Keeps the rows with the lowest or highest values. Among equal values the earlier row wins, so that keys stay in
 * order. The rows are stored in a binary heap with the worst row at the root, so rejecting a row costs one comparison.
 */
class TopRows {
  readonly #limit: number;
  /** 1 keeps the lowest values, and -1 the highest. */
  readonly #sign: 1 | -1;
  readonly #heap: { readonly row: CounterRow; readonly at: number }[] = [];
  #added = 0;

  /** @param limit - rows to keep, at least 1. */
  constructor(limit: number, best: "lowest" | "highest") {
    this.#limit = limit;
    this.#sign = best === "lowest" ? 1 : -1;
  }

  add(row: CounterRow): void {
    const one = { row, at: this.#added++ };
    const heap = this.#heap;
    if (heap.length < this.#limit) {
      heap.push(one);
      this.#siftUp(heap.length - 1);
      return;
    }
    const [worst] = heap;
    if (worst === undefined || this.#compare(one, worst) > 0) return;
    heap[0] = one;
    this.#siftDown();
  }

  /** The rows kept, best first. */
  sorted(): CounterRow[] {
    return this.#heap.toSorted((a, b) => this.#compare(a, b)).map(({ row }) => row);
  }

  #compare(
    a: { readonly row: CounterRow; readonly at: number },
    b: { readonly row: CounterRow; readonly at: number },
  ): number {
    if (a.row.value === b.row.value) return a.at - b.at;
    return a.row.value < b.row.value ? -this.#sign : this.#sign;
  }

  #isWorse(a: number, b: number): boolean {
    const [one, other] = [this.#heap[a], this.#heap[b]];
    return one !== undefined && other !== undefined && this.#compare(one, other) > 0;
  }

  #swap(a: number, b: number): void {
    const [one, other] = [this.#heap[a], this.#heap[b]];
    if (one === undefined || other === undefined) return;
    this.#heap[a] = other;
    this.#heap[b] = one;
  }

  #siftUp(from: number): void {
    let at = from;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (!this.#isWorse(at, parent)) return;
      this.#swap(at, parent);
      at = parent;
    }
  }

  #siftDown(): void {
    let at = 0;
    for (;;) {
      const left = 2 * at + 1;
      let worst = at;
      if (this.#isWorse(left, worst)) worst = left;
      if (this.#isWorse(left + 1, worst)) worst = left + 1;
      if (worst === at) return;
      this.#swap(at, worst);
      at = worst;
    }
  }
}

/** Returns the lower bound of the keys that start with `prefix` and sort after `after`. */
export function lowerBound(prefix: string, after: string | undefined): string {
  if (after === undefined || compareKeys(after, prefix) < 0) return prefix;
  // Appending a zero byte gives the smallest key that sorts after `after`.
  return `${after}\0`;
}

/**
 * Returns the smallest byte string that sorts after every key starting with `prefix`, or undefined
 * if there is none, as for "". The result need not be valid UTF-8, because SQLite only compares
 * bytes.
 */
export function upperBound(prefix: string): Buffer | undefined {
  const bytes = Buffer.from(prefix);
  for (let length = bytes.length; length > 0; length--) {
    // UTF-8 never contains 0xFF, so the first iteration always returns. The test for 0xFF only keeps the function
    // correct for arbitrary bytes.
    const last = bytes.readUInt8(length - 1);
    if (last === 0xff) continue;
    bytes.writeUInt8(last + 1, length - 1);
    return bytes.subarray(0, length);
  }
  return undefined;
}
