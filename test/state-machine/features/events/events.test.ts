/** Examples for events. events-model.slow.test.ts has the rules. */

import { describe, expect, it, vi } from "vitest";
import { INT64_MIN } from "../../../../src/base/index.ts";
import { fingerprintOf } from "../../../../src/state-machine/entries/operations/all.ts";
import { readFewHolds } from "../../../../src/state-machine/features/counters/queries.ts";
import {
  type Add,
  applyPayload,
  commandProblem,
  decodePayload,
  EMPTY_TOTALS,
  encodePayload,
  LIMITS,
  type Operation,
  readStatement,
  WorkingSet,
} from "../../../../src/state-machine/index.ts";
import { EVENTS } from "../../../../src/state-machine/storage/counter-rows/event-rows.ts";
import { SUMS } from "../../../../src/state-machine/storage/counter-rows/sum-rows.ts";
import { add, item, remove, set } from "../../generators/commands.ts";
import { check, DAY_MS, HOUR_MS, putPolicy, START_MS } from "../../generators/limiter-commands.ts";
import { firstVerdict, LimiterNode } from "../../kits/limiter-node.ts";
import { MemoryDisk } from "../../kits/memory-disk.ts";
import { MemoryTable } from "../../kits/memory-table.ts";
import { packOperation, unpackOperation } from "../../kits/operation-bytes.ts";

const HOLD = { afterMs: 1_000, holds: true } as const;

function event(once: string, rest: Partial<Add> = {}): Add {
  return add("a", 2n, { once, event: {}, ...rest });
}

function applyAll(table: WorkingSet, operations: readonly Operation[], format: 3 | 4 = 4): void {
  const items = operations.map((operation) => item(operation));
  const entry = encodePayload({ format, elapsed: 0, time: 1, items });
  applyPayload(table, decodePayload(entry), { ...LIMITS, idsRemoved: 2 });
}

function numbered(count: number, make: (id: string) => Operation): Operation[] {
  return Array.from({ length: count }, (_, at) => make(`${10_000 + at}`));
}

describe("an add that records a usage event", () => {
  const resolved = [
    { name: "2", until: 20 },
    { name: "1", until: 10 },
  ];
  const variants: readonly Add[] = [
    event("e"),
    event("f"),
    event("e", { event: { at: 0 } }),
    event("e", { event: { at: 7 } }),
    event("e", { event: { allocates: true } }),
    event("e", { min: -1n, max: 9n, saturate: true }),
    event("e", { expiry: HOLD }),
    event("e", { expiry: HOLD, counterExpiry: { at: 5 } }),
    event("e", { per: "day utc" }),
    event("e", { per: "day utc", at: 15, resolved }),
  ];

  it("survives encoding and decoding, with the tag of usage events", () => {
    for (const one of variants) {
      expect(unpackOperation(packOperation(one))).toEqual(one);
      expect(packOperation(one)[1]).toBe(25);
    }
  });

  it("gets a different idempotency fingerprint for each of its options, and a different one than a plain add with the same ID", () => {
    const all = [...variants, add("a", 2n, { once: "e" })];
    expect(new Set(all.map((one) => fingerprintOf(one))).size).toBe(all.length);
  });

  it("fails validation if it has no event ID, is dated without naming the preceding period, or has the option strict", () => {
    const invalid = [
      add("a", 1n, { event: {} }),
      event("e", { strict: true }),
      event("e", { per: "day utc", at: 15, resolved: resolved.slice(0, 1) }),
    ];
    expect(invalid.map((operation) => typeof commandProblem({ operation }))).toEqual(
      invalid.map(() => "string"),
    );
  });
});

describe("the state machine", () => {
  it("removes the events of a deleted counter without touching those of a recreated counter with the same key", () => {
    const disk = new MemoryDisk();
    const table = new MemoryTable(disk);
    applyAll(table, [...numbered(9, event), event("held", { expiry: HOLD })]);
    applyAll(table, [remove("a"), event("10008", { by: 5n })]);
    const query = { kind: "statement", key: "a", isNewestFirst: false, limit: 9 } as const;
    const expected = { recorded: { count: 1, amount: 5n }, events: [{ id: "10008", position: 1, by: 5n }] };
    expect(readStatement(table, query)).toMatchObject(expected);
    expect([...disk.all(EVENTS)].length).toBeGreaterThan(2);
    for (let left = 5; left > 0; left--) applyAll(table, []);
    expect(readStatement(table, query)).toMatchObject(expected);
    expect([...disk.all(EVENTS)]).toHaveLength(2);
    applyAll(table, [remove("a")]);
    expect([disk.hasRows(EVENTS), disk.hasRows(SUMS), table.totals().digest]).toEqual([false, false, 0]);
  });

  it.each([
    ["on disk", "flushed"],
    ["being written to disk", "flushing"],
    ["only in memory", "unflushed"],
  ])(
    "computes each counter's total of open holds on the upgrade from log format 3, which stored no totals, if the holds are %s",
    (_, phase) => {
      const disk = new MemoryDisk();
      const table = new WorkingSet(disk, EMPTY_TOTALS, { bytesMax: 1e9, seed: 1 });
      const holds = (key: string): Operation[] => numbered(9, (once) => add(key, 2n, { once, expiry: HOLD }));
      applyAll(table, ["a", "b", "c"].flatMap(holds), 3);
      if (phase !== "unflushed") disk.write(table.beginFlush());
      if (phase === "flushed") table.endFlush();
      const release = { kind: "resolveHold", key: "a", id: "10003", confirms: false } as const;
      applyAll(table, [release, remove("b"), remove("c"), add("b", 7n, { once: "10008", expiry: HOLD })], 3);
      expect([table.read("a")?.held, table.totals().heldCounters]).toEqual([undefined, undefined]);
      applyAll(table, []);
      expect([table.read("a")?.held, table.read("b")?.held, table.totals().heldCounters]).toEqual([
        16n,
        7n,
        2,
      ]);
    },
  );

  it("reads the same number of rows for a page of events or holds, whether the counter has 100 or 1,100", () => {
    const rowsRead = (count: number): number[] => {
      const disk = new MemoryDisk();
      const table = new MemoryTable(disk);
      applyAll(table, [
        ...numbered(count, event),
        ...numbered(count, (id) => event(`h${id}`, { expiry: HOLD })),
      ]);
      const [get, range] = [vi.spyOn(disk, "get"), vi.spyOn(disk, "range")];
      const page = readStatement(table, {
        kind: "statement",
        key: "a",
        after: 50,
        isNewestFirst: false,
        limit: 10,
      });
      const holds = readFewHolds(table, { key: "a", after: "h10050", limit: 10 });
      expect([page.events.length, page.recorded.count, holds?.holds.length, holds?.count]).toEqual([
        10,
        count,
        10,
        count,
      ]);
      return [get.mock.calls.length, range.mock.results.flatMap(({ value }) => value).length];
    };
    expect(rowsRead(1_100)).toEqual(rowsRead(100));
  });
});

describe("a limit check with an event ID", () => {
  const limit = { policy: "p", subject: "x", cost: 2n, event: "e" };
  const hold = { afterMs: HOUR_MS };

  function nodeWith(settings: Partial<Parameters<typeof putPolicy>[1]>): LimiterNode {
    const node = new LimiterNode();
    node.apply(putPolicy("p", { max: 3n, ...settings }));
    return node;
  }

  it("that finalizes an earlier reservation of 2 leaves a usage of 2, not 4, in both a daily quota and a token bucket", () => {
    const node = nodeWith({ unit: "day" });
    node.apply(putPolicy("rate", { max: 9n, algorithm: "bucket", windowMs: DAY_MS }));
    const both = check(limit, { ...limit, policy: "rate" });
    node.run({ ...both, hold });
    expect(node.run(both)).toMatchObject({
      verdicts: [{ used: 2n, event: { isHeld: false } }, { used: 2n }],
    });
  });

  it("returns retryAfterMs when a fixed window is full, even if the event has a timestamp", () => {
    const node = nodeWith({ windowMs: 500 });
    node.count(2n);
    expect(firstVerdict(node.run(check({ ...limit, at: START_MS }))).retryAfterMs).toBe(500);
  });

  it("is refused with COUNTER_OVERFLOW if replacing its reservation with the final cost would take the counter out of the 64-bit range", () => {
    const node = nodeWith({ unit: "day" });
    const { counter = "" } = firstVerdict(node.run({ ...check(limit), hold }));
    node.apply(set(counter, INT64_MIN));
    expect(node.run(check({ ...limit, cost: 1n }))).toMatchObject({ code: "COUNTER_OVERFLOW" });
  });

  it("is refused with EVENT_TOO_LATE for a closed period, even if the policy was created while the clock was a year ahead", () => {
    const node = new LimiterNode();
    node.time = START_MS + 365 * DAY_MS;
    node.apply(putPolicy("p", { max: 3n, unit: "day", lateMs: HOUR_MS }));
    node.apply({ kind: "resetClock" }, undefined, START_MS);
    node.time = START_MS;
    expect(node.run(check({ ...limit, at: START_MS - DAY_MS }))).toMatchObject({ code: "EVENT_TOO_LATE" });
  });
});
