import { PAGE_MAX } from "../../base/index.ts";
import type { CallOptions, Counter, RaftallyClient } from "../../client/index.ts";
import type { Scope } from "./list-query.ts";

export const PAGE_ROWS = 50;
const READ_TIMEOUT_MS = 8_000;

export interface Source {
  readonly client: Pick<RaftallyClient, "list" | "sum">;
  readonly signal: AbortSignal;
}

export interface Row {
  /** `more` stands for the children of the group `key` that the node left out. */
  readonly kind: "counter" | "group" | "more";
  /** The key of a counter, or the prefix of a group. */
  readonly key: string;
  /** The value of a counter, or the sum of a group. */
  readonly value: bigint;
  readonly held?: bigint | undefined;
  readonly expiresAt?: string | undefined;
  /** Missing in the tree. */
  readonly revision?: number;
  readonly counters?: number;
  /** The prefixes of the expanded groups above this row, outermost first. */
  readonly parents?: readonly string[];
}

export interface Totals {
  readonly counters: number;
  readonly sum: bigint;
}

export interface Listing {
  readonly rows: readonly Row[];
  readonly hasMore: boolean;
  /** How long the node had been without a leader when it responded. */
  readonly ageMs: number;
  /** Set for the tree, which gets the totals without a further scan. */
  readonly totals?: Totals;
}

/** A position in key order: the index of one of the scope's prefixes, and the API's cursor within that prefix. */
interface Position {
  readonly prefix: number;
  readonly cursor?: string;
}

/** Stale reads work even while the cluster has no leader. */
export function readOptions(signal: AbortSignal): CallOptions & { readonly consistency: "stale" } {
  return { consistency: "stale", timeoutMs: READ_TIMEOUT_MS, signal };
}

/**
 * Pages through a scope in key order. The API's cursors lead only forwards, so the pager remembers where each page
 * starts. It finds a page that it has not seen, such as the target of a link, by skipping the rows before it.
 */
export class KeyPager {
  readonly #scope: Scope;
  readonly #starts = new Map<number, Position>([[1, { prefix: 0 }]]);

  constructor(scope: Scope) {
    this.#scope = scope;
  }

  async read(source: Source, page: number): Promise<Listing> {
    const start = this.#starts.get(page) ?? (await this.#seek(source, page));
    const { counters, next, ageMs } = await this.#take(source, start, PAGE_ROWS);
    if (counters.length > 0) this.#starts.set(page, start).set(page + 1, next);
    // At the end of a prefix, only a read shows whether the remaining prefixes have a counter.
    const hasMore = next.cursor !== undefined || (await this.#take(source, next, 1)).counters.length > 0;
    return { rows: counters.map(toRow), hasMore, ageMs };
  }

  async #seek(source: Source, page: number): Promise<Position> {
    let position: Position = { prefix: 0 };
    let left = (page - 1) * PAGE_ROWS;
    for (; left > 0 && position.prefix < this.#scope.prefixes.length; left -= PAGE_MAX) {
      position = (await this.#take(source, position, Math.min(left, PAGE_MAX))).next;
    }
    return position;
  }

  /** Reads up to `count` counters, continuing with the next prefix when one is exhausted. */
  async #take(
    { client, signal }: Source,
    from: Position,
    count: number,
  ): Promise<{ readonly counters: readonly Counter[]; readonly next: Position; readonly ageMs: number }> {
    const { prefixes, match } = this.#scope;
    const counters: Counter[] = [];
    let next = from;
    let ageMs = 0;
    while (counters.length < count && next.prefix < prefixes.length) {
      const page = await client.list({
        prefix: prefixes[next.prefix] ?? "",
        ...(match !== undefined && { match }),
        ...(next.cursor !== undefined && { cursor: next.cursor }),
        limit: count - counters.length,
        ...readOptions(signal),
      });
      counters.push(...page.counters);
      ageMs = Math.max(ageMs, page.ageMs);
      next = page.cursor === undefined ? { prefix: next.prefix + 1 } : { ...next, cursor: page.cursor };
    }
    return { counters, next, ageMs };
  }
}

/**
 * Reads a page of the ranking by value. Values move while the user pages, so a page is a range of ranks and has no
 * cursor.
 */
export async function readRanking(
  { client, signal }: Source,
  { prefixes, match }: Scope,
  { order, page }: { readonly order: "largest" | "smallest"; readonly page: number },
): Promise<Listing> {
  // A list by value ends after one request, because each further one would scan all counters again.
  const limit = Math.min(page * PAGE_ROWS, PAGE_MAX);
  let best: readonly Counter[] = [];
  let hasMore = false;
  let ageMs = 0;
  for (const prefix of prefixes) {
    const read = await client.list({
      prefix,
      ...(match !== undefined && { match }),
      order: order === "largest" ? "-value" : "value",
      limit,
      ...readOptions(signal),
    });
    const merged = sortByValue([...best, ...read.counters], order);
    hasMore ||= read.cursor !== undefined || merged.length > limit;
    best = merged.slice(0, limit);
    ageMs = Math.max(ageMs, read.ageMs);
  }
  return { rows: best.slice((page - 1) * PAGE_ROWS).map(toRow), hasMore, ageMs };
}

export function sortByValue(counters: readonly Counter[], order: "largest" | "smallest"): readonly Counter[] {
  return counters.toSorted((a, b) => Number(order === "largest" ? b.value - a.value : a.value - b.value));
}

/** Groups the keys by their colon-separated segments, and reads the children of the groups in `open`. */
export async function readTree(
  { client, signal }: Source,
  prefixes: readonly string[],
  open: readonly string[],
): Promise<Listing> {
  const rows: Row[] = [];
  let ageMs = 0;
  const readLevel = async (prefix: string, parents: readonly string[]): Promise<Totals> => {
    const level = await client.sum({ prefix, depth: 1, ...readOptions(signal) });
    ageMs = Math.max(ageMs, level.ageMs);
    for (const { prefix: key, sum: value, held, counters, expiresAt } of level.groups) {
      // A key may end with a colon. Such a counter is listed inside the group of the same name.
      const kind = key.endsWith(":") && key !== prefix ? "group" : "counter";
      rows.push({ kind, key, value, held, counters, parents, ...(kind === "counter" && { expiresAt }) });
      if (kind === "group" && open.includes(key)) await readLevel(key, [...parents, key]);
    }
    if (level.more) rows.push({ kind: "more", key: prefix, value: 0n, parents });
    return level;
  };
  const totals = await addUp(prefixes, (prefix) => readLevel(prefix, []));
  return { rows, hasMore: false, ageMs, totals };
}

export function readTotals({ client, signal }: Source, prefixes: readonly string[]): Promise<Totals> {
  return addUp(prefixes, (prefix) => client.sum({ prefix, ...readOptions(signal) }));
}

async function addUp(
  prefixes: readonly string[],
  read: (prefix: string) => Promise<Totals>,
): Promise<Totals> {
  const totals = { counters: 0, sum: 0n };
  for (const prefix of prefixes) {
    const { counters, sum } = await read(prefix);
    totals.counters += counters;
    totals.sum += sum;
  }
  return totals;
}

function toRow({ key, value, held, revision, expiresAt }: Counter): Row {
  return { kind: "counter", key, value, held, revision, expiresAt };
}
