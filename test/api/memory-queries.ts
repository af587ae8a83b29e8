/** Answers queries about many counters in the simplest way, by looking at all of them. */

import { compileGlob } from "../../src/base/index.ts";
import { type CounterRow, idSetName, type WorkingSet } from "../../src/counter/index.ts";
import type { Query, QueryAnswer } from "../../src/store/index.ts";
import { pageOfHolds, readFewHolds } from "../../src/store/state/holds.ts";
import type { GroupSum, ScanQuery } from "../../src/store/types.ts";

type ListQuery = Extract<Query, { kind: "list" }>;

type HoldsQuery = Extract<Query, { kind: "holds" | "scanHolds" }>;

export function answerHolds(table: WorkingSet, query: HoldsQuery): QueryAnswer {
  if (query.kind === "holds") return { kind: "holds", page: readFewHolds(table, query) };
  const { key } = query;
  const holds = table.expiryRows.holds(idSetName(key, table.expiryRows.generation(key)), 1e9) ?? [];
  return {
    kind: "scanHolds",
    page: pageOfHolds(query, { row: table.read(key), holds, time: table.totals().time }),
  };
}

export function answerMany(
  counters: Iterable<CounterRow>,
  query: ListQuery | Exclude<ScanQuery, HoldsQuery>,
): QueryAnswer {
  const rows = [...counters].sort((a, b) => compareBytes(a.key, b.key));
  switch (query.kind) {
    case "list": {
      const { prefix, after, limit } = query;
      return {
        kind: "list",
        ...page(
          rows.filter(({ key }) => key.startsWith(prefix) && isAfter(key, after)),
          limit,
        ),
      };
    }
    case "scan": {
      if (query.limitsExamined !== true) return { kind: "scan", ...page(scanned(rows, query), query.limit) };
      const examined = page(scanned(rows, { ...query, match: undefined }), query.limit);
      const last = examined.more ? { last: examined.rows.at(-1)?.key ?? "" } : {};
      return { kind: "scan", rows: scanned(examined.rows, query), more: examined.more, ...last };
    }
    case "sum":
      return sumOf(
        rows.filter(({ key }) => key.startsWith(query.prefix)),
        query,
      );
    case "top": {
      const totals = new Map<string, bigint>();
      for (const { key, value } of rows) {
        const name = query.periods.find((period) => key.endsWith(`:${period}`));
        const base = name === undefined ? "" : key.slice(0, -name.length - 1);
        if (base !== "" && base.startsWith(query.prefix)) totals.set(base, (totals.get(base) ?? 0n) + value);
      }
      const all = [...totals].map(([key, value]) => ({ key, value }));
      all.sort((a, b) => Number(b.value - a.value) || compareBytes(a.key, b.key));
      const total = all.reduce((sum, { value }) => sum + value, 0n);
      return { kind: "top", rows: all.slice(0, query.limit), total, count: all.length };
    }
    case "select": {
      const globs = query.globs.map(compileGlob);
      const fits = ({ key }: CounterRow): boolean =>
        query.keys.includes(key) || globs.some((glob) => glob.matches(key));
      return { kind: "select", ...page(rows.filter(fits), query.limit) };
    }
  }
}

function isAfter(key: string, after: string | undefined): boolean {
  return after === undefined || compareBytes(key, after) > 0;
}

function page(rows: readonly CounterRow[], limit: number): { rows: readonly CounterRow[]; more: boolean } {
  return { rows: rows.slice(0, limit), more: rows.length > limit };
}

function scanned(
  rows: readonly CounterRow[],
  { prefix, match, order, after }: Extract<ScanQuery, { kind: "scan" }>,
): CounterRow[] {
  const glob = match === undefined ? undefined : compileGlob(match);
  const compare = (a: Pick<CounterRow, "key" | "value">, b: Pick<CounterRow, "key" | "value">): number => {
    const byValue = order === "key" ? 0 : Number(a.value > b.value) - Number(a.value < b.value);
    return (order === "-value" ? -byValue : byValue) || compareBytes(a.key, b.key);
  };
  return rows
    .filter(({ key }) => key.startsWith(prefix) && (glob?.matches(key) ?? true))
    .sort(compare)
    .filter((row) => after === undefined || compare(row, after) > 0);
}

function sumOf(
  rows: readonly CounterRow[],
  { prefix, depth, limit }: Extract<ScanQuery, { kind: "sum" }>,
): QueryAnswer {
  const groups = new Map<string, GroupSum>();
  for (const { key, value, expiresAt: ends } of depth === 0 ? [] : rows) {
    const segments = key.slice(prefix.length).split(":");
    const name = segments.length <= depth ? key : `${prefix}${segments.slice(0, depth).join(":")}:`;
    const { sum, counters } = groups.get(name) ?? { sum: 0n, counters: 0 };
    const own = name === key && ends !== undefined ? { ends } : {};
    groups.set(name, { prefix: name, sum: sum + value, counters: counters + 1, ...own });
  }
  const all = [...groups.values()].sort((a, b) => compareBytes(a.prefix, b.prefix));
  const sum = rows.reduce((total, { value }) => total + value, 0n);
  const total = { prefix, sum, counters: rows.length };
  return { kind: "sum", total, groups: all.slice(0, limit), more: all.length > limit };
}

function compareBytes(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}
