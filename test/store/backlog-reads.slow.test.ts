/** Reads while many rows have expired, and are not removed yet. */

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { listPeriodCounters } from "../../src/state-machine/features/billing/period-counters.ts";
import { readFewHolds } from "../../src/state-machine/features/counters/queries.ts";
import { applyPayload, type Change, LIMITS, runQuery } from "../../src/state-machine/index.ts";
import { boundedRows, runScan, stopIfDue } from "../../src/store/state/scan.ts";
import { RowReader } from "../../src/store/state/sqlite-rows.ts";
import { VisibleCounters } from "../../src/store/state/visible-counters.ts";
import { SteppedFlush } from "./stepped-flush.ts";

const KEYS = Array.from({ length: 4_000 }, (_, at) => `p:${10_000 + at}:3`);
/** Some of these lie next to the row at which a read stops. */
const STORED = ["p:0:3", "p:11498a:3", "p:11499a:3", "p:z:3"];
const UNFLUSHED = ["p:11498b:3", "p:11499b:3", "p:zz:3"];
const RANGE = { prefix: "p:", after: undefined, limit: 10 };
const EXPIRY = { at: 2_000 };

let state: SteppedFlush;

beforeEach(() => {
  state = new SteppedFlush(Number.POSITIVE_INFINITY);
  apply(1_000, [...KEYS.map((key) => ({ ...add(key), expiry: EXPIRY })), ...STORED.map(add)]);
  state.flush();
});

afterEach(() => {
  state.database.close();
  vi.restoreAllMocks();
});

function add(key: string): Extract<Change, { kind: "add" }> {
  return { kind: "add", key, by: 1n };
}

function apply(time: number, changes: readonly Change[], expiredRemoved = 0): void {
  const items = changes.map((operation) => ({ kind: "command", command: { operation } }) as const);
  applyPayload(state.table, { format: 6, time, elapsed: 1, items }, { ...LIMITS, expiredRemoved });
}

describe.each([
  ["expired before the last flush to disk", 0, true],
  ["expired since the last flush to disk", 0, false],
  ["were removed since the last flush to disk", KEYS.length, false],
])("with 4,000 dead rows in state.db, of counters that %s", (_, removed, isFlushed) => {
  beforeEach(() => {
    apply(2_000, [], removed);
    if (isFlushed) state.flush();
    apply(2_000, UNFLUSHED.map(add));
  });

  it("listing counters skips 1,500 dead rows, and then gives up so that a background thread can take over", () => {
    const read = vi.spyOn(RowReader.prototype, "counter");
    expect(runQuery(state.table, { kind: "list", ...RANGE }).kind).toBe("tooMuch");
    expect(read).toHaveBeenCalledTimes(1_502);
    const page = { kind: "scan", ...RANGE, match: "*3", order: "key", limitsExamined: true } as const;
    expect(boundedRows(page, state.table)).toBeUndefined();
    expect(state.table.list("p:", "p:13", 10)?.map(({ key }) => key)).toEqual(["p:z:3", "p:zz:3"]);
  });

  it("a usage report by period skips the dead rows over three short pages, and returns every live counter", () => {
    const pages: string[][] = [];
    let after: string | undefined;
    do {
      const page = listPeriodCounters(state.table, {
        kind: "periodCounters",
        ...RANGE,
        after,
        low: "2",
        high: "4",
      });
      pages.push(page.rows.map(({ key }) => key));
      after = page.next;
    } while (after !== undefined);
    expect(pages).toHaveLength(3);
    expect(pages.flat()).toEqual([...STORED, ...UNFLUSHED].sort());
  });
});

describe("listing counters among Redis strings", () => {
  const list = () => state.table.list("s:", undefined, 10)?.map(({ key }) => key);

  function storeStrings(count: number): void {
    const set = (at: number): Change => ({
      kind: "setSmall",
      key: `s:m${at}`,
      small: "stext",
    });
    apply(1_000, [...Array.from({ length: count }, (_, at) => set(at)), add("s:a"), add("s:z")]);
    state.flush();
  }

  it("skips 20,000 strings and returns the counters around them, without handing over to a background thread", () => {
    storeStrings(20_000);
    expect(list()).toEqual(["s:a", "s:z"]);
  });

  it("moves to a background thread if it has to skip 60,000 strings", { timeout: 60_000 }, () => {
    storeStrings(60_000);
    expect(list()).toBeUndefined();
  });

  it("lists each string that has become a counter since the last flush, once", () => {
    storeStrings(1_000);
    const keys = Array.from({ length: 1_000 }, (_, at) => `s:m${at}`).sort();
    apply(
      1_000,
      keys.map((key) => ({ kind: "set", key, value: 1n, accepts: "all" })),
    );
    expect(state.table.list("s:m", undefined, 2_000)?.map(({ key }) => key)).toEqual(keys);
  });
});

it("a sum over a key prefix that meets only expired counters is still aborted at its time limit", () => {
  apply(2_000, []);
  state.flush();
  const sum = (reason: string | undefined) => {
    const counters = new VisibleCounters(state.database, new RowReader(""), () => stopIfDue(() => reason));
    const rows = (prefix: string) => counters.rows(prefix, undefined, state.table.totals());
    return runScan({ kind: "sum", prefix: "p:12", depth: 0, limit: 1 }, { row: () => undefined, rows });
  };
  expect(sum(undefined)).toMatchObject({ total: { counters: 0 } });
  expect(sum("late")).toEqual({ kind: "tooMuch", detail: "late" });
});

it("after 1,100 holds expire, listing a counter's holds needs a background thread until the next flush to disk, but summing them does not", () => {
  const hold = (id: string, at: number): Change => ({ ...add("h"), once: id, expiry: { at, holds: true } });
  apply(1_000, [...KEYS.slice(0, 1_100).map((id) => hold(id, 1_500)), hold("z", 9_000)]);
  state.flush();
  apply(1_500, [], 1_100);
  const read = (limit: number) => readFewHolds(state.table, { key: "h", after: undefined, limit });
  expect(read(1)).toBeUndefined();
  expect(read(0)).toMatchObject({ count: 1, held: 1n, more: true });
  state.flush();
  expect(read(1)?.holds).toMatchObject([{ id: "z" }]);
});
