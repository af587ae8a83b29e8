/** Answers queries about many counters in the simplest way, by looking at all of them. */

import { compileGlob } from "../../../src/base/index.ts";
import { pageOfHolds, readFewHolds } from "../../../src/state-machine/features/counters/queries.ts";
import type { CounterRow, WorkingSet } from "../../../src/state-machine/index.ts";
import type { Query, QueryAnswer } from "../../../src/store/index.ts";
import { topKeys } from "../../../src/store/state/top-keys.ts";
import type { GroupSum, ScanQuery } from "../../../src/store/types.ts";

type ListQuery = Extract<Query, { kind: "list" }>;

type HoldsQuery = Extract<Query, { kind: "holds" | "scanHolds" }>;

export function answerHolds(table: WorkingSet, query: HoldsQuery): QueryAnswer {
  if (query.kind === "holds") return { kind: "holds", page: readFewHolds(table, query) };
  const { key } = query;
  const holds = table.expiryRows.holds(table.openIdSet(key), 1e9) ?? [];
  return {
    kind: "scanHolds",
    page: pageOfHolds(query, { row: table.read(key), holds, time: table.totals().time }),
  };
}

export function answerMany(
  counters: Iterable<CounterRow>,
  query: ListQuery | Exclude<ScanQuery, HoldsQuery | { kind: "inventory" }>,
): QueryAnswer {
  const all = [...counters].sort((a, b) => compareBytes(a.key, b.key));
  const rows = all.filter(({ type }) => type === undefined || "withSmall" in query || "countsOnly" in query);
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
    case "sum": {
      const isInside = ({ key }: CounterRow): boolean => key.startsWith(query.prefix);
      const skipped = all.filter(isInside).length - rows.filter(isInside).length;
      return { ...sumOf(rows.filter(isInside), query), ...(skipped > 0 && { skipped }) };
    }
    case "top": {
      const groups = new Map<string, CounterRow[]>();
      for (const row of rows) {
        const name = query.periods.find((period) => row.key.endsWith(`:${period}`));
        const base = name === undefined ? "" : row.key.slice(0, -name.length - 1);
        if (base !== "" && base.startsWith(query.prefix))
          groups.set(base, [...(groups.get(base) ?? []), row]);
      }
      const summed = [...groups].map(([key, own]) => ({ key, value: totalOf(own), ...heldOf(own) }));
      summed.sort((a, b) => Number(b.value - a.value) || compareBytes(a.key, b.key));
      // test/store/top-anchors.test.ts checks this number.
      const { leftOut } = topKeys(query, rows) as { leftOut?: number };
      const totals = {
        total: totalOf(summed),
        ...heldOf(summed),
        count: summed.length,
        ...(leftOut && { leftOut }),
      };
      return { kind: "top", rows: summed.slice(0, query.limit), ...totals };
    }
    // The search reads the tables of state.db, so subject-lookup.slow.test.ts tests it on a real node.
    case "subjects":
      return { kind: "subjects", subjects: [], more: false };
    case "select": {
      const globs = query.globs.map(compileGlob);
      const fits = ({ key }: CounterRow): boolean =>
        query.keys.includes(key) || globs.some((glob) => glob.matches(key));
      return { kind: "select", ...page(rows.filter(fits), query.limit) };
    }
  }
}

function totalOf(rows: readonly { value: bigint }[]): bigint {
  return rows.reduce((total, { value }) => total + value, 0n);
}

function heldOf(rows: readonly { held?: bigint }[]): { held?: bigint } {
  const amounts = rows.flatMap(({ held }) => held ?? []);
  return amounts.length === 0 ? {} : { held: amounts.reduce((total, held) => total + held) };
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
  for (const row of depth === 0 ? [] : rows) {
    const { key, value, expiresAt: ends } = row;
    const segments = key.slice(prefix.length).split(":");
    const name = segments.length <= depth ? key : `${prefix}${segments.slice(0, depth).join(":")}:`;
    const { sum, counters } = groups.get(name) ?? { sum: 0n, counters: 0 };
    const own = name === key && ends !== undefined ? { ends } : {};
    groups.set(name, {
      prefix: name,
      sum: sum + value,
      counters: counters + 1,
      ...own,
      ...heldOf([groups.get(name) ?? {}, row]),
    });
  }
  const all = [...groups.values()].sort((a, b) => compareBytes(a.prefix, b.prefix));
  const total = { prefix, sum: totalOf(rows), counters: rows.length, ...heldOf(rows) };
  return { kind: "sum", total, groups: all.slice(0, limit), more: all.length > limit };
}

function compareBytes(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}
