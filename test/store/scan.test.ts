import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { compileGlob } from "../../src/base/index.ts";
import type { CounterRow } from "../../src/state-machine/index.ts";
import type { QueryAnswer } from "../../src/store/index.ts";
import { runScan } from "../../src/store/state/scan.ts";
import type { ScanQuery } from "../../src/store/types.ts";
import { cases } from "../support/cases.ts";
import { memorySource } from "./memory-source.ts";

function scan(rows: readonly CounterRow[], query: ScanQuery): QueryAnswer {
  return runScan(query, memorySource(rows));
}

function row(key: string, value: bigint, revision: number = 1): CounterRow {
  return { key, value, revision };
}

const byBytes = (a: string, b: string): number => Buffer.compare(Buffer.from(a), Buffer.from(b));

const anyKey = fc.oneof(
  fc
    .array(fc.constantFrom("a", "b", ":", "é", "😀"), { minLength: 1, maxLength: 5 })
    .map((all) => all.join("")),
  fc.constantFrom("items:acme:1", "items:acme:2", "items:bee:1", "items:", "items", "\uffff", "\u{10000}"),
);
const anyRows = fc
  .uniqueArray(anyKey, { maxLength: 30 })
  .chain((keys) =>
    fc
      .array(fc.bigInt({ min: -3n, max: 3n }), { minLength: keys.length, maxLength: keys.length })
      .map((values) => keys.map((key, at) => row(key, values[at] ?? 0n, at + 1))),
  );
const anyPrefix = fc.constantFrom("", "a", "items:", "items:a", "😀", "b:");
const anyGlob = fc.option(fc.constantFrom("*", "a*", "items:*:1", "*é*", "[ab]?*", "items", "\\a", "😀*"), {
  nil: undefined,
});

describe("a scan of counters by key prefix and glob", () => {
  it("returns each matching counter once across pages, sorted by key or by value", async () => {
    await fc.assert(
      fc.property(
        anyRows,
        anyPrefix,
        anyGlob,
        fc.constantFrom("key" as const, "value" as const, "-value" as const),
        fc.integer({ min: 1, max: 7 }),
        (rows, prefix, match, order, limit) => {
          const sign = order === "-value" ? -1n : 1n;
          const wanted = rows
            .filter(({ key }) => key.startsWith(prefix))
            .filter(({ key }) => match === undefined || compileGlob(match).matches(key))
            .sort((a, b) => {
              if (order === "key" || a.value === b.value) return byBytes(a.key, b.key);
              return (a.value - b.value) * sign < 0n ? -1 : 1;
            });
          const found: CounterRow[] = [];
          for (let more = true; more;) {
            const answer = scan(rows, { kind: "scan", prefix, match, order, after: found.at(-1), limit });
            if (answer.kind !== "scan") throw new Error("a scan is answered by a scan");
            found.push(...answer.rows);
            expect(answer.rows.length).toBeLessThanOrEqual(limit);
            expect(answer.more).toBe(found.length < wanted.length);
            more = answer.more;
          }
          expect(found).toEqual(wanted);
        },
      ),
      { numRuns: cases(500) },
    );
  });

  it("that limits the counters examined per page stays within that limit, and still finds every match", async () => {
    await fc.assert(
      fc.property(
        anyRows,
        anyPrefix,
        anyGlob,
        fc.integer({ min: 1, max: 7 }),
        (rows, prefix, match, limit) => {
          const all = rows.filter(({ key }) => key.startsWith(prefix)).sort((a, b) => byBytes(a.key, b.key));
          const query = { kind: "scan", prefix, match, order: "key", limit, limitsExamined: true } as const;
          for (let from = 0; from === 0 || from < all.length; from += limit) {
            const examined = all.slice(from, from + limit);
            const more = from + limit < all.length;
            expect(scan(rows, { ...query, after: all[from - 1] })).toEqual({
              kind: "scan",
              rows: examined.filter(({ key }) => compileGlob(match ?? "*").matches(key)),
              more,
              last: more ? examined.at(-1)?.key : undefined,
            });
          }
        },
      ),
      { numRuns: cases(500) },
    );
  });

  it("ordered by value continues with the next counter in order if the cursor's counter has changed or been deleted", () => {
    const rows = [row("a", 1n), row("b", 2n), row("c", 2n), row("d", 3n)];
    const query = { kind: "scan", prefix: "", match: undefined, limit: 9 } as const;
    const keys = (answer: QueryAnswer): unknown =>
      answer.kind === "scan" && answer.rows.map(({ key }) => key);
    expect(keys(scan(rows, { ...query, order: "value", after: { key: "bb", value: 2n } }))).toEqual([
      "c",
      "d",
    ]);
    expect(keys(scan(rows, { ...query, order: "-value", after: { key: "bb", value: 2n } }))).toEqual([
      "c",
      "a",
    ]);
  });

  it("is aborted within 50 rows once its time limit has passed, because matching a glob can take milliseconds per row", () => {
    const rows = Array.from({ length: 50 }, (_, at) => row(`k${at}`, 1n));
    const query = {
      kind: "scan",
      prefix: "",
      match: "*x",
      order: "key",
      after: undefined,
      limit: 1_000,
    } as const;
    for (const one of [query, { ...query, limitsExamined: true } as const])
      expect(runScan(one, memorySource(rows), () => "late")).toMatchObject({ kind: "tooMuch" });
  });

  it("is aborted as too expensive when its time limit is reached", () => {
    const rows = Array.from({ length: 5_000 }, (_, at) => row(`k${at}`, 1n));
    let looks = 0;
    const query = { kind: "sum", prefix: "", depth: 0, limit: 1 } as const;
    const answer = runScan(query, memorySource(rows), () => (++looks === 3 ? "late" : undefined));
    expect(answer).toEqual({ kind: "tooMuch", detail: "late" });
    expect(looks).toBe(3);
  });

  it("starts at the glob's literal prefix, and reads only one row beyond the page", () => {
    const read: string[] = [];
    const all = memorySource(
      Array.from({ length: 100 }, (_, at) => row(`k${String(at).padStart(2, "0")}`, 1n)),
    );
    const source = {
      row: all.row,
      *rows(prefix: string, after: string | undefined): Iterable<CounterRow> {
        for (const one of all.rows(prefix, after)) {
          read.push(one.key);
          yield one;
        }
      },
    };
    const query = { kind: "scan", prefix: "k", order: "key", after: undefined, limit: 2 } as const;
    runScan({ ...query, match: "k5*" }, source);
    expect(read).toEqual(["k50", "k51", "k52"]);
    read.length = 0;
    runScan({ ...query, match: "x*" }, source);
    expect(read).toEqual([]);
  });
});

describe("a sum over a key prefix", () => {
  it("gives the same total and subtotals per key segment as a naive implementation, and does not overflow at 64 bits", async () => {
    await fc.assert(
      fc.property(
        anyRows,
        anyPrefix,
        fc.nat(3),
        fc.integer({ min: 1, max: 6 }),
        (rows, prefix, depth, limit) => {
          const below = rows
            .filter(({ key }) => key.startsWith(prefix))
            .sort((a, b) => byBytes(a.key, b.key));
          const groups = new Map<string, { prefix: string; sum: bigint; counters: number }>();
          for (const { key, value } of below) {
            const segments = key.slice(prefix.length).split(":");
            const name = segments.length > depth ? `${prefix + segments.slice(0, depth).join(":")}:` : key;
            const group = groups.get(name) ?? { prefix: name, sum: 0n, counters: 0 };
            groups.set(name, { prefix: name, sum: group.sum + value, counters: group.counters + 1 });
          }
          const list = depth === 0 ? [] : [...groups.values()].sort((a, b) => byBytes(a.prefix, b.prefix));
          expect(scan(rows, { kind: "sum", prefix, depth, limit })).toEqual({
            kind: "sum",
            total: { prefix, sum: below.reduce((sum, { value }) => sum + value, 0n), counters: below.length },
            groups: list.slice(0, limit),
            more: list.length > limit,
          });
        },
      ),
      { numRuns: cases(500) },
    );
    const huge = [row("a:1", 2n ** 63n - 1n), row("a:2", 2n ** 63n - 1n)];
    expect(scan(huge, { kind: "sum", prefix: "", depth: 1, limit: 9 })).toMatchObject({
      total: { sum: 2n ** 64n - 2n, counters: 2 },
      groups: [{ prefix: "a:", sum: 2n ** 64n - 2n, counters: 2 }],
    });
  });
});

describe("a selection by keys and globs", () => {
  it("returns each named or matching counter once, in key order", async () => {
    await fc.assert(
      fc.property(
        anyRows,
        fc.array(anyKey, { maxLength: 4 }),
        fc.array(fc.constantFrom("a*", "items:*", "*:1", "?", "items"), { maxLength: 3 }),
        fc.integer({ min: 1, max: 9 }),
        (rows, keys, globs, limit) => {
          const wanted = rows
            .filter(({ key }) => keys.includes(key) || globs.some((glob) => compileGlob(glob).matches(key)))
            .sort((a, b) => byBytes(a.key, b.key));
          expect(scan(rows, { kind: "select", keys, globs, limit })).toEqual({
            kind: "select",
            rows: wanted.slice(0, limit),
            more: wanted.length > limit,
          });
        },
      ),
      { numRuns: cases(500) },
    );
  });
});
