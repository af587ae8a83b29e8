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
  /** Set if the row stands for the periods of `base`. The other fields describe the latest period. */
  readonly periods?: {
    readonly base: string;
    readonly count: number;
    /** Whether the periods continue on the next page. */
    readonly isCut?: boolean;
  };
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

/** Stale reads work even while the cluster has no leader. */
export function readOptions(signal: AbortSignal): CallOptions & { readonly consistency: "stale" } {
  return { consistency: "stale", timeoutMs: READ_TIMEOUT_MS, signal };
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
    const level = await client.sum({ prefix, depth: 1, skipNumbers: true, ...readOptions(signal) });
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
  return addUp(prefixes, (prefix) => client.sum({ prefix, skipNumbers: true, ...readOptions(signal) }));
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

export function toRow({ key, value, held, revision, expiresAt }: Counter): Row {
  return { kind: "counter", key, value, held, revision, expiresAt };
}
