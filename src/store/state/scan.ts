/**
 * Evaluates queries that may have to read every counter. A query reads the counters in key order, and only within the
 * key range that its prefix and its glob's literal prefix allow. Memory use depends on the query's limit, not on the
 * number of counters.
 */

import { assert, assertNever, compileGlob, defined, type Glob } from "../../base/index.ts";
import {
  type CounterRow,
  compareKeys,
  type HoldSource,
  listBlocks,
  listPlanSubjects,
  pageOfHolds,
  readInventory,
  type SubjectKeys,
  searchSubjects,
  type WorkingSet,
} from "../../state-machine/index.ts";
import type { GroupSum, Query, QueryAnswer, ScanQuery } from "../types.ts";
import { addHeld, topKeys } from "./top-keys.ts";
import { TopRows } from "./top-rows.ts";

export interface RowSource {
  row(key: string): CounterRow | undefined;
  /** Lazily yields the counters whose key starts with `prefix` and sorts after `after`, in UTF-8 byte order. */
  rows(prefix: string, after: string | undefined): Iterable<CounterRow>;
  /** Like `rows`, but faster for many rows. The rows may lack `expiresAt`. */
  manyRows?(prefix: string, after: string | undefined): Iterable<CounterRow>;
  /** The small values whose keys start with `prefix`. */
  smallValues?(prefix: string): Iterable<readonly [key: string, value: string]>;
  /** Missing if the source has only counters. */
  holds?(key: string): Omit<HoldSource, "row">;
  subjectKeys?(): SubjectKeys;
}

/**
 * The number of rows read between two timeout checks. It is small, because matching one long key against the longest
 * pattern can take several ms.
 */
const ROWS_PER_CHECK = 32;

const SCANS: readonly Query["kind"][] = [
  "scan",
  "sum",
  "select",
  "scanHolds",
  "top",
  "subjects",
  "inventory",
];

class ScanStopped extends Error {}

type Source = Required<RowSource>;
type Select = Extract<ScanQuery, { readonly kind: "select" }>;

export function isScanQuery(query: Query): query is ScanQuery {
  return query.kind === "select" ? query.globs.length > 0 : SCANS.includes(query.kind);
}

/** Runs a `select` without globs, which reads only the counters that it names. */
export function selectNamed(query: Select, source: BoundedSource): QueryAnswer {
  assert(query.globs.length === 0, "scan: globs are matched in a thread of their own");
  return runScan(query, boundedSource(query.keys.flatMap((key) => source.read(key) ?? [])));
}

/**
 * Returns the counters that a scan reads, if they are few and known in advance. Such a scan runs on these rows, and
 * need not wait for a flush to state.db.
 */
export function boundedRows(query: ScanQuery, source: BoundedSource): readonly CounterRow[] | undefined {
  if (query.kind !== "scan" || query.limitsExamined !== true) return undefined;
  return source.list(query.prefix, query.after?.key, query.limit + 1, query.withSmall);
}

type BoundedSource = Pick<WorkingSet, "read" | "list">;

/** The source for a scan of the rows that {@link boundedRows} has returned. */
export function boundedSource(rows: readonly CounterRow[]): RowSource {
  const byKey = new Map(rows.map((row) => [row.key, row]));
  return { row: (key) => byKey.get(key), rows: () => rows };
}

/**
 * Runs a scan. Returns `tooMuch` if it is stopped.
 * @param whyStop - polled during the scan. A text stops the scan, and becomes the `detail` of the result.
 */
export function runScan(
  query: ScanQuery,
  source: RowSource,
  whyStop: () => string | undefined = () => undefined,
): QueryAnswer {
  const { limit } = query;
  const least = query.kind === "scanHolds" ? 0 : 1;
  assert(Number.isSafeInteger(limit) && limit >= least, "scan: the limit is at least 1, except for holds");
  try {
    return evaluate(query, stoppable(source, whyStop));
  } catch (error) {
    if (!(error instanceof ScanStopped)) throw error;
    return { kind: "tooMuch", detail: error.message };
  }
}

/** Ends the surrounding {@link runScan} if there is a reason. */
export function stopIfDue(whyStop: () => string | undefined): void {
  const reason = whyStop();
  if (reason !== undefined) throw new ScanStopped(reason);
}

function stoppable(source: RowSource, whyStop: () => string | undefined): Source {
  let read = 0;
  function* limited<Row>(rows: Iterable<Row>): Iterable<Row> {
    for (const row of rows) {
      if (++read % ROWS_PER_CHECK === 0) stopIfDue(whyStop);
      yield row;
    }
  }
  return {
    row: (key) => source.row(key),
    rows: (prefix, after) => limited(source.rows(prefix, after)),
    manyRows: (prefix, after) => limited(source.manyRows?.(prefix, after) ?? source.rows(prefix, after)),
    smallValues: (prefix) => limited(source.smallValues?.(prefix) ?? []),
    subjectKeys() {
      const keys = defined(source.subjectKeys?.(), "scan: subjects are read from state.db");
      return { ...keys, page: (...range) => [...limited(keys.page(...range))] };
    },
    holds(key) {
      const { holds, time } = defined(source.holds?.(key), "scan: holds are read from state.db");
      return { holds: limited(holds), time };
    },
  };
}

/** Returns the first `limit` rows with their expiry times, and whether there are more. */
function page(
  source: Source,
  rows: readonly CounterRow[],
  limit: number,
): { rows: CounterRow[]; more: boolean } {
  return { rows: rows.slice(0, limit).map((row) => source.row(row.key) ?? row), more: rows.length > limit };
}

function evaluate(query: ScanQuery, source: Source): QueryAnswer {
  switch (query.kind) {
    case "scan":
      if (query.limitsExamined === true) return scanPage(query, source);
      return query.order === "key" ? scanByKey(query, source) : scanByValue(query, source);
    case "sum":
      return sum(query, source);
    case "select":
      return select(query, source);
    case "scanHolds":
      return {
        kind: "scanHolds",
        page: pageOfHolds(query, { row: source.row(query.key), ...source.holds(query.key) }),
      };
    case "top":
      return topKeys(query, source.manyRows(query.prefix, undefined));
    case "inventory":
      return readInventory(query, source.subjectKeys());
    case "subjects":
      if ("blocksOf" in query) return listBlocks(query, source.subjectKeys());
      return "plan" in query
        ? listPlanSubjects(query, source.subjectKeys())
        : searchSubjects(query, source.subjectKeys());
    default:
      return assertNever(query);
  }
}

type ScanByOrder = Extract<ScanQuery, { readonly kind: "scan" }>;

function scanByKey({ prefix, match, after, limit }: ScanByOrder, source: Source): QueryAnswer {
  const rows = takeFirst(matching(source, { prefix, match, after: after?.key }), limit + 1);
  return { kind: "scan", ...page(source, rows, limit) };
}

/** Examines the next `limit` counters, and returns those whose keys match the glob `match`. */
function scanPage({ prefix, match = "*", order, after, limit }: ScanByOrder, source: Source): QueryAnswer {
  assert(order === "key", "scan: pages of examined counters are in key order");
  const glob = compileGlob(match);
  const rows: CounterRow[] = [];
  let examined = 0;
  let last = "";
  // Match each key inside this loop. The timeout is checked only as rows are read, so slow matching after the loop
  // could exceed the time limit.
  for (const row of source.rows(prefix, after?.key)) {
    if (examined++ === limit) return { kind: "scan", rows, more: true, last };
    if (glob.matches(row.key)) rows.push(row);
    last = row.key;
  }
  return { kind: "scan", rows, more: false };
}

function scanByValue({ prefix, match, order, after, limit }: ScanByOrder, source: Source): QueryAnswer {
  const best = new TopRows<CounterRow>(limit + 1, order === "value" ? "lowest" : "highest");
  for (const row of matching(source, { prefix, match, after: undefined })) {
    if (after === undefined || isLater(row, after, order)) best.add(row);
  }
  const rows = best.sorted();
  return { kind: "scan", ...page(source, rows, limit) };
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
  source: Source,
  {
    prefix,
    match,
    after,
  }: { readonly prefix: string; readonly match: string | undefined; readonly after: string | undefined },
): Iterable<CounterRow> {
  if (match === undefined) return yield* source.manyRows(prefix, after);
  const glob = compileGlob(match);
  const start = glob.prefix.startsWith(prefix) ? glob.prefix : prefix;
  // If the glob's literal prefix and `prefix` diverge, no key can match both.
  if (!start.startsWith(glob.prefix)) return;
  yield* globbed(source, glob, { start, after });
}

function* globbed(
  source: Source,
  glob: Glob,
  { start, after }: { readonly start: string; readonly after: string | undefined },
): Iterable<CounterRow> {
  for (const row of source.manyRows(start, after)) if (glob.matches(row.key)) yield row;
}

export function takeFirst(rows: Iterable<CounterRow>, limit: number): CounterRow[] {
  const found: CounterRow[] = [];
  for (const row of rows) {
    found.push(row);
    if (found.length === limit) break;
  }
  return found;
}

/** A `SmallValue` with a number that no counter can hold, such as 99.5. */
const NUMBER_STRING = /^s[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?$/;

type OpenGroup = { -readonly [Field in keyof GroupSum]: GroupSum[Field] };

function sum(
  { prefix, depth, limit }: Extract<ScanQuery, { readonly kind: "sum" }>,
  source: Source,
): QueryAnswer {
  const total: OpenGroup = { prefix, sum: 0n, counters: 0 };
  const groups: OpenGroup[] = [];
  let more = false;
  // The counters of a group are adjacent in key order, so it is enough to remember the last group.
  let last = "";
  for (const { key, value, held } of source.manyRows(prefix, undefined)) {
    total.sum += value;
    addHeld(total, held);
    total.counters++;
    if (depth === 0) continue;
    const name = groupPrefix(key, prefix, depth);
    const isSame = total.counters > 1 && name === last;
    last = name;
    if (!isSame && groups.length === limit) more = true;
    if (more) continue;
    if (!isSame) {
      const ends = name === key ? source.row(key)?.expiresAt : undefined;
      groups.push({ prefix: name, sum: 0n, counters: 0, ...(ends !== undefined && { ends }) });
    }
    const group = groups.at(-1);
    if (group === undefined) continue;
    group.sum += value;
    addHeld(group, held);
    group.counters++;
  }
  let skipped = 0;
  let skippedNumber = "";
  for (const [key, value] of source.smallValues(prefix)) {
    skipped++;
    if (NUMBER_STRING.test(value)) skippedNumber ||= key;
  }
  return {
    kind: "sum",
    total,
    groups,
    more,
    ...(skipped > 0 && { skipped }),
    ...(skippedNumber && { skippedNumber }),
  };
}

/** Returns the key up to and including the `depth`-th colon after `prefix`, or the whole key if it has fewer colons. */
function groupPrefix(key: string, prefix: string, depth: number): string {
  let at = prefix.length;
  for (let segment = 0; segment < depth; segment++) {
    const colon = key.indexOf(":", at);
    if (colon < 0) return key;
    at = colon + 1;
  }
  return key.slice(0, at);
}

function select({ keys, globs, limit }: Select, source: Source): QueryAnswer {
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
  return { kind: "select", ...page(source, rows, limit) };
}

/** Returns the lower bound of the keys that start with `prefix` and sort after `after`. */
export function lowerBound(prefix: string, after: string | undefined): string {
  if (after === undefined || compareKeys(after, prefix) < 0) return prefix;
  // Appending a zero byte gives the smallest key that sorts after `after`.
  return `${after}\0`;
}

/**
 * Returns the smallest byte string that sorts after every key starting with `prefix`, or undefined if there is none, as
 * for "". The result need not be valid UTF-8, because SQLite only compares bytes.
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
