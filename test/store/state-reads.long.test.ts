/** How much the working set reads from SQLite. */

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import {
  applyPayload,
  type Change,
  type Command,
  LIMITS,
  runQuery,
  WorkingSet,
} from "../../src/state-machine/index.ts";
import { LIMIT_STATES } from "../../src/state-machine/storage/working-set/limit-state-rows.ts";
import { StoredState } from "../../src/store/state/stored-state.ts";
import { check, putOverride, putPolicy } from "../state-machine/generators/limiter-commands.ts";
import { SteppedFlush } from "./stepped-flush.ts";

let state: SteppedFlush;

beforeEach(() => {
  state = new SteppedFlush(Number.POSITIVE_INFINITY);
});

afterEach(() => {
  state.database.close();
});

function apply(commands: readonly Command[], format: 1 | 2 = 2): void {
  const items = commands.map((command) => ({ kind: "command", command }) as const);
  applyPayload(state.table, { ...(format === 1 ? {} : { format, time: 1_000 }), elapsed: 1, items }, LIMITS);
}

/** Applies a change for each number from 0 to `count` - 1. */
function applyEach(count: number, change: (at: number) => Change): void {
  for (let from = 0; from < count; from += 1_000)
    apply(Array.from({ length: 1_000 }, (_, at) => ({ operation: change(from + at) })));
}

function padded(number: number): string {
  return String(number).padStart(7, "0");
}

describe("the SQL queries of the state machine", () => {
  const CHECK = check({ policy: "p", subject: "s", cost: 1n });

  /** Makes each query of each table. */
  function readEverything(workingSet: WorkingSet): void {
    const { expiryRows, idRows, outcomeRows, sessionRows, settingRows } = workingSet;
    workingSet.read("k");
    workingSet.read("small");
    workingSet.list("k", undefined, 1);
    workingSet.list("", "a", 1);
    expiryRows.hold("k", "id");
    expiryRows.holds("k", 1);
    expiryRows.first();
    expiryRows.holdsAfter("k", "id", 1, 1_000);
    Array.from(expiryRows.allHolds());
    idRows.has("k", "id");
    idRows.deleteLowest("k", 1, () => undefined);
    Array.from(idRows.setsBefore("k", "l"));
    outcomeRows.get("key");
    outcomeRows.oldest();
    sessionRows.get(1);
    sessionRows.oldest();
    settingRows.all();
    runQuery(workingSet, { kind: "overrides", policy: "p", limit: 1 });
    runQuery(workingSet, { kind: "limit", command: { operation: CHECK } });
    workingSet.rows(LIMIT_STATES).upTo(1, 1);
  }

  it("use an index, except for nine known queries, and never sort", () => {
    const { database } = state;
    const add = { kind: "add", key: "k", by: 1n, once: "id" } as const;
    apply([{ operation: { kind: "openSession" } }]);
    apply([{ operation: add, idempotency: { kind: "key", key: "key" } }]);
    apply([{ operation: { kind: "setting", name: "a", value: "b" } }]);
    apply([{ operation: { kind: "setSmall", key: "small", small: "stext" } }]);
    const policy = putPolicy("p", { max: 5n, algorithm: "bucket", windowMs: 1_000 });
    apply([policy, putOverride("p", "s", { max: 6n }), CHECK].map((operation) => ({ operation })));
    state.flush();
    const plain = state.table.totals();
    apply([{ operation: { ...add, once: "other", expiry: { afterMs: 1_000 } } }]);
    state.flush();
    const prepare = vi.spyOn(database, "prepare");
    // Counters are read with different queries once there are expiries.
    for (const totals of [plain, state.table.totals()]) {
      const stored = new StoredState(database, totals);
      readEverything(new WorkingSet(stored, totals, { bytesMax: 1e6, seed: 1 }));
      stored.endReading();
    }
    const queries = new Set(prepare.mock.calls.map(([sql]) => sql).filter((sql) => sql.startsWith("SELECT")));
    expect(queries.size).toBeGreaterThanOrEqual(24);
    expect(queries).toContainEqual(expect.stringMatching(/FROM small_values WHERE/));
    const plan = (sql: string): readonly string[] =>
      database
        .prepare<unknown[], { readonly detail: string }>(`EXPLAIN QUERY PLAN ${sql}`)
        .all(...Array.from(sql.matchAll(/\?/g), () => 1))
        .map(({ detail }) => detail);
    expect([...queries].flatMap(plan).join("\n")).not.toMatch(/TEMP B-TREE|AUTOMATIC/);
    // A subquery has its own steps in the plan, which show how it reads the table.
    const isFast = (step: string): boolean => /^SEARCH |^(CO-ROUTINE|SCAN) \(subquery-\d+\)$/.test(step);
    const slow = [...queries].filter((sql) => !plan(sql).every(isFast));
    // Six queries stop at their first row. The other three begin to read a whole table.
    expect(slow).toEqual([
      "SELECT 1 FROM members LIMIT 1",
      expect.stringMatching(/hash FROM outcomes ORDER BY serial LIMIT 200$/),
      expect.stringMatching(/\(SELECT outcome FROM outcomes ORDER BY serial LIMIT 200\)$/),
      "SELECT 1 FROM rules LIMIT 1",
      "SELECT 1 FROM limit_states LIMIT 1",
      "SELECT 1 FROM events LIMIT 1",
      "SELECT 1 FROM sums LIMIT 1",
      "SELECT 1 FROM small_values LIMIT 1",
      expect.stringMatching(/FROM settings ORDER BY name LIMIT/),
    ]);
  });
});

describe("deleting a counter whose deduplication IDs are partly in state.db and partly only in memory", () => {
  /** Returns the number of queries plus the number of rows that the deletion has read. */
  function countReads(count: number, format: 1 | 2): number {
    const { stored, database, table } = state;
    // The stored, flushing and dirty IDs alternate.
    for (const [part, next] of [() => state.flush(), () => state.begin(), () => undefined].entries()) {
      const once = (at: number): string => `${padded(part === 0 ? at : 8 * at)}-${part}`;
      applyEach((part === 0 ? 0.8 : 0.1) * count, (at) => ({
        kind: "add",
        key: "k",
        by: 1n,
        once: once(at),
      }));
      next();
    }
    let reads = 0;
    const read = stored.range.bind(stored);
    stored.range = (range, ...rest) => {
      const page = read(range, ...rest);
      if (range.table.name === "members" && !range.hasEnd) reads += 1 + page.length;
      return page;
    };
    apply([{ operation: { kind: "delete", key: "k" } }], format);
    // Later entries remove the IDs that the deletion has left.
    for (let entry = 1; entry < count / 100 && table.totals().ends > 0; entry++) {
      apply([]);
      if (entry === count / 1_000) state.write();
      if (entry === count / 500) state.begin();
    }
    state.flush();
    expect(database.prepare("SELECT count(*) FROM members").pluck().get()).toBe(0);
    expect(table.totals().digest).toBe(0);
    return reads;
  }

  it.each([1, 2] as const)(
    "reads at most about one SQLite row for each of its 20,000 IDs, in a log entry of format version %i",
    (format) => {
      expect(countReads(20_000, format)).toBeLessThan(22_000);
    },
  );

  it("reads at most about one SQLite row for each of its million IDs", () => {
    expect(countReads(1_000_000, 2)).toBeLessThan(1_100_000);
  });
});

describe("paging through the counters while 100,000 new counters are in memory but not yet on disk", () => {
  const PAGE_ROWS = 1_000;

  it.each([
    ["between the stored counters", (at: number) => `s${padded(at % 20_000)}-${at}`, 0],
    ["before the stored counters", (at: number) => `a${padded(at)}`, 0],
    [
      "before 19,000 stored counters that are deleted only in memory",
      (at: number) => `a${padded(at)}`,
      19_000,
    ],
  ])(
    "reads at most two pages of rows from disk per page returned, if the new keys sort %s",
    (_name, newKey, deleted) => {
      const { stored, table } = state;
      applyEach(20_000, (at) => ({ kind: "add", key: `s${padded(at)}`, by: 1n }));
      state.flush();
      applyEach(deleted, (at) => ({ kind: "delete", key: `s${padded(at)}` }));
      applyEach(100_000, (at) => ({ kind: "add", key: newKey(at), by: 1n }));
      let reads = 0;
      const counters = stored.counters.bind(stored);
      stored.counters = function* counted(...args) {
        for (const row of counters(...args)) {
          reads++;
          yield row;
        }
      };
      const keys: string[] = [];
      for (let isFull = true; isFull;) {
        const page = table.list("", keys.at(-1), PAGE_ROWS);
        if (page === undefined) {
          // The scan that takes over waits for a flush.
          state.flush();
          continue;
        }
        keys.push(...page.map(({ key }) => key));
        isFull = page.length === PAGE_ROWS;
      }
      expect(keys).toHaveLength(120_000 - deleted);
      expect(keys.findIndex((key, at) => key <= (keys[at - 1] ?? ""))).toBe(-1);
      expect(reads).toBeLessThanOrEqual(2 * keys.length);
    },
  );
});
