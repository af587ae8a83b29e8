/** What labels and budgets read, write and remove, with flushes, restarts and small caches. */

import assert from "node:assert/strict";
import { describe, expect, it, vi } from "vitest";
import { Prng } from "../../../../src/base/index.ts";
import {
  applyPayload,
  decodePayload,
  EMPTY_TOTALS,
  encodePayload,
  findBackground,
  LIMITS,
  type Operation,
  readStatement,
  WorkingSet,
} from "../../../../src/state-machine/index.ts";
import { LABEL_SUMS } from "../../../../src/state-machine/storage/counter-rows/label-sum-rows.ts";
import { EVENT_LOG } from "../../../../src/state-machine/storage/event-log/log-rows.ts";
import { item, remove } from "../../generators/commands.ts";
import { putPolicy, START_MS, withProposals } from "../../generators/limiter-commands.ts";
import { NEWEST_FORMAT } from "../../generators/mixed-commands.ts";
import { MemoryDisk } from "../../kits/memory-disk.ts";
import { budget, call, HOLD, JANUARY, SETTINGS } from "./node.ts";

const POLICY = putPolicy("p", { ...SETTINGS, max: 10n ** 9n });
const spend = (key: string, event?: string, cost: bigint = 1n) =>
  call(cost, { key, project: "web" }, { event });
const listKeys = (count: number): string[] => Array.from({ length: count }, (_, at) => `key-${at}`);

class Node {
  readonly disk = new MemoryDisk();
  table = new WorkingSet(this.disk, EMPTY_TOTALS, { bytesMax: 1e8, seed: 1 });
  workLimit = 1_000_000;

  constructor() {
    this.apply([POLICY]);
  }

  /** Applies one entry, and returns for each operation whether it was allowed. */
  apply(operations: readonly Operation[]): boolean[] {
    const items = operations.map((one) =>
      item(one.kind === "limit" ? withProposals(this.table, one, START_MS, true) : one),
    );
    const entry = encodePayload({
      format: NEWEST_FORMAT,
      elapsed: 0,
      time: START_MS,
      workLimit: this.workLimit,
      items,
    });
    return applyPayload(this.table, decodePayload(entry), LIMITS).map(
      (one) =>
        one.kind === "command" && one.outcome.kind === "done" && !one.outcome.verdicts?.[0]?.isExceeded,
    );
  }

  flush(): void {
    this.disk.write(this.table.beginFlush());
    this.table.endFlush();
    expect(this.disk.digestOfRows()).toBe(this.table.totals().digest);
  }

  restart(bytesMax: number = 1e8): void {
    this.flush();
    this.table = new WorkingSet(this.disk, this.table.totals(), { bytesMax, seed: 1 });
  }

  /** While its IDs are being removed, the name of any counter's set depends on a row of `ends`. */
  deleteLargeCounter(): void {
    this.workLimit = 0;
    this.apply(listKeys(800).map((once) => ({ kind: "add", key: "large", by: 1n, once })));
    this.apply([remove("large")]);
  }

  countSums(): number {
    this.flush();
    return [...this.disk.all(LABEL_SUMS)].length;
  }

  /** Returns the number of rows that `act` reads from the disk. A read that finds nothing counts as one. */
  countReads(act: () => void): number {
    const get = vi.spyOn(this.disk, "get");
    const range = vi.spyOn(this.disk, "range");
    act();
    const reads = range.mock.results.reduce(
      (sum, { value }) => sum + Math.max(1, value.length),
      get.mock.calls.length,
    );
    for (const spy of [get, range]) spy.mockRestore();
    return reads;
  }
}

describe("a subject with many keys", () => {
  it("is checked without a read from the disk once it has been busy, even for a new key", () => {
    const node = new Node();
    const keys = listKeys(800);
    node.apply([
      ...keys.slice(0, 200).map((key) => budget(`key=${key}`, { max: 9n })),
      ...keys.map((key) => spend(key)),
    ]);
    node.restart();
    node.apply(listKeys(100).map((key) => spend(`new ${key}`)));
    node.flush();
    expect(node.countReads(() => node.apply([...keys, "newer"].map((key) => spend(key))))).toBe(0);
    node.deleteLargeCounter();
    node.apply([spend("key-1")]);
    node.flush();
    expect(node.countReads(() => node.apply([spend("key-2")]))).toBe(0);
  });

  it("reads about as many rows as a page of parts has", () => {
    const node = new Node();
    const keys = listKeys(800);
    node.apply(keys.map((key) => spend(key)));
    node.restart();
    const { labelSums } = node.table;
    expect(node.countReads(() => labelSums.listValues(JANUARY, "key", "key-4", 100))).toBe(100);
    expect(node.countReads(() => labelSums.listValues(JANUARY, "app", "", 1_000))).toBe(16);
  });

  it("starts at 0 in a new counter, even if another counter was being removed when it was last checked", () => {
    const node = new Node();
    node.deleteLargeCounter();
    node.apply([budget("key=key-9", { max: 1n }), ...listKeys(10).map((key) => spend(key))]);
    node.apply([putPolicy("p", undefined), remove(JANUARY)]);
    node.apply([{ ...POLICY, adopts: true }]);
    node.apply([spend("key-0")]);
    expect(node.apply([spend("key-9"), spend("key-9")])).toEqual([true, false]);
  });

  it("loses the sums of a deleted counter within the work limit, and a new counter starts at 0 meanwhile", () => {
    const node = new Node();
    node.apply([budget("key=key-999", { max: 1n }), ...listKeys(1_000).map((key) => spend(key))]);
    node.workLimit = 1_000;
    node.apply([putPolicy("p", undefined), remove(JANUARY)]);
    expect(node.countSums()).toBe(903);
    node.apply([{ ...POLICY, adopts: true }]);
    expect(node.apply([spend("key-999"), spend("key-999")])).toEqual([true, false]);
    let entries = 0;
    for (; findBackground(node.table, LIMITS).backlog !== undefined; entries++) node.apply([]);
    expect(entries).toBe(7);
    expect(node.countSums()).toBe(4);
    expect(node.apply([spend("key-999")])).toEqual([false]);
  });
});

it("a subject keeps its budgets if its first call after a restart is dated 1970", () => {
  const node = new Node();
  node.apply([budget("total", { max: 0n })]);
  node.restart();
  const dated = call(1n, { key: null, project: null }, { event: "a", at: 0 });
  expect(node.apply([dated, spend("k")])).toEqual([false, false]);
});

it("an event whose labels an earlier event has takes 4 bytes more for two labels", () => {
  const [plain = 0, labelled = 0] = [{}, { key: "k".repeat(64), project: "web" }].map(
    (values: Record<string, string>) => {
      const node = new Node();
      for (const event of ["a", "b"])
        node.apply([
          { ...call(2n, { key: null, project: null, ...values }, { event }), hold: HOLD },
          { ...call(1n, {}, { event }), isUsage: true },
        ]);
      node.flush();
      return node.disk.existing(EVENT_LOG, 1).bytes.length;
    },
  );
  expect(labelled - plain).toBe(4);
});

it("damage to any column of a sum changes the row's hash, or makes the row unreadable", () => {
  const hash = (...columns: unknown[]) => {
    const row = LABEL_SUMS.decode(columns);
    return row && LABEL_SUMS.hash(row);
  };
  const columns = [JANUARY, "key=k", "-5", "3", 1];
  const damages = [
    [0, "p:"],
    [1, "key=l"],
    [2, "5"],
    [3, "4"],
    [4, 2],
  ] as const;
  const hashes = damages.map(([at, value]) => hash(...columns.with(at, value)));
  expect(new Set([hash(...columns), undefined, ...hashes]).size).toBe(7);
  for (const amount of ["03", "3.5", "", 3]) expect(hash(...columns.with(3, amount))).toBeUndefined();
});

it.each([1, 2, 3, 4])(
  "sums and statements match the calls, whatever is cached or flushed: seed %i",
  (seed) => {
    const prng = new Prng(seed);
    const node = new Node();
    const unflushed = new Node();
    const keys = listKeys(40);
    const events: { readonly key: string; readonly cost: bigint }[] = [];
    const used = (key: string): bigint =>
      events.reduce((sum, one) => sum + (one.key === key ? one.cost : 0n), 0n);
    const budgets = new Map<string, bigint>();
    for (let step = 0; step < 250; step++) {
      const operations: Operation[] = [];
      const expected: boolean[] = [];
      for (let left = prng.between(1, 4); left > 0; left--) {
        const key = prng.pick(keys);
        const cost = prng.chance(0.2) ? -used(key) : BigInt(prng.between(1, 3));
        const max = prng.chance(0.7) ? BigInt(prng.between(3, 9)) : undefined;
        const isChange = prng.chance(0.2);
        const fits = isChange || cost < 0n || used(key) + cost <= (budgets.get(key) ?? 999n);
        expected.push(fits);
        if (!isChange) operations.push(spend(key, `${step} ${left}`, cost));
        else operations.push(budget(`key=${key}`, max === undefined ? undefined : { max }));
        if (isChange) budgets.set(key, max ?? 999n);
        else if (fits) events.push({ key, cost });
      }
      expect(node.apply(operations)).toEqual(expected);
      unflushed.apply(operations);
      expect(node.table.totals().digest).toBe(unflushed.table.totals().digest);
      if (prng.chance(0.1)) node.flush();
      if (prng.chance(0.05)) node.restart(prng.pick([2_000, 30_000, 1e8]));
    }
    const parts = keys.toSorted().flatMap((key) => (used(key) === 0n ? [] : [[key, used(key)]]));
    expect(node.table.labelSums.listValues(JANUARY, "key", "", 1_000)).toEqual(parts);
    const statement = readStatement(node.table, {
      kind: "statement",
      key: JANUARY,
      isNewestFirst: false,
      limit: 1_000,
    });
    assert(!statement.more);
    expect(statement.events.map(({ labels }) => labels)).toEqual(
      events.map(({ key }) => [`key=${key}`, "project=web"]),
    );
    node.flush();
  },
);
