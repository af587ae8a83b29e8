import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { INT64_MAX } from "../../../../src/base/index.ts";
import { effectiveWindow } from "../../../../src/state-machine/entries/retries/idempotency.ts";
import { applyPayload, type Limits, type Outcome } from "../../../../src/state-machine/index.ts";
import {
  add,
  apply,
  batch,
  item,
  keyed,
  OPEN,
  pass,
  remove,
  SMALL,
  seen,
  set,
  WIDE,
} from "../../generators/commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

function windowOf(table: MemoryTable): number {
  return effectiveWindow(table, table.totals(), SMALL);
}

const K = keyed("k");

function again(outcome: Outcome): Outcome {
  return { ...outcome, replayed: true };
}

describe("an idempotency key", () => {
  it("makes a retry get the first outcome, and changes nothing a second time", () => {
    const table = new MemoryTable();
    const first = apply(table, add("a", 5n), { once: K });
    expect(first).toMatchObject({ kind: "done", replayed: false, results: [{ value: 5n, revision: 1 }] });
    apply(table, add("a", 100n));
    const before = seen(table);
    expect(apply(table, add("a", 5n), { once: K })).toEqual(again(first));
    expect(apply(table, add("a", 5n), { once: K })).toEqual(again(first));
    expect(seen(table)).toEqual(before);
  });

  it("makes a retry in the same log entry as the first attempt get that attempt's outcome, and count only once", () => {
    const table = new MemoryTable();
    const items = [item(add("a"), K), item(add("a"), K)];
    expect(applyPayload(table, { elapsed: 0, items }, SMALL)).toMatchObject([
      { outcome: { replayed: false, results: [{ value: 1n }] } },
      { outcome: { replayed: true, results: [{ value: 1n }] } },
    ]);
    expect(table.counter("a")?.value).toBe(1n);
  });

  it("makes the retry of a refused command get the same refusal, even if the command would succeed by now", () => {
    const table = new MemoryTable();
    apply(table, set("a", INT64_MAX));
    const refusals: [string, Outcome][] = [
      ["COUNTER_OVERFLOW", apply(table, add("a"), { once: keyed("1") })],
      ["LIMIT_REACHED", apply(table, add("a", 1n, { max: 5n }), { once: keyed("2") })],
      ["REVISION_MISMATCH", apply(table, set("a", 1n, 9), { once: keyed("3") })],
    ];
    for (const [code, outcome] of refusals) expect(outcome).toMatchObject({ code, replayed: false });
    apply(table, remove("a"));
    apply(table, batch(set("a", 0n)));
    expect(apply(table, add("a"), { once: keyed("1") })).toEqual(again(refusals[0]?.[1] as Outcome));
    expect(apply(table, add("a", 1n, { max: 5n }), { once: keyed("2") })).toEqual(
      again(refusals[1]?.[1] as Outcome),
    );
    expect(apply(table, set("a", 1n, 9), { once: keyed("3") })).toEqual(again(refusals[2]?.[1] as Outcome));
    expect(table.counter("a")?.value).toBe(0n);
  });

  it("makes a retried request to open a client session return the first session's ID, and open no second session", () => {
    const table = new MemoryTable();
    expect(apply(table, OPEN, { once: K })).toEqual({
      kind: "done",
      results: [],
      session: 1,
      replayed: false,
    });
    expect(apply(table, OPEN, { once: K })).toEqual({
      kind: "done",
      results: [],
      session: 1,
      replayed: true,
    });
    expect(table.totals().sessions).toBe(1);
  });

  it.each([
    ["another amount", add("a", 2n)],
    ["another counter", add("b")],
    ["an add with a maximum", add("a", 1n, { max: 9n })],
    ["an add with a minimum", add("a", 1n, { min: 9n })],
    ["an add with a deduplication ID", add("a", 1n, { once: "none" })],
    ["a set", set("a", 1n)],
    ["a delete", remove("a")],
    ["the same add in a batch", batch(add("a"))],
    ["opening a session", OPEN],
  ])(
    "that was used for an increment is refused with IDEMPOTENCY_KEY_REUSED for a different request: %s",
    (_, other) => {
      const table = new MemoryTable();
      const first = apply(table, add("a"), { once: K });
      const before = seen(table);
      expect(apply(table, other, { once: K })).toMatchObject({
        code: "IDEMPOTENCY_KEY_REUSED",
        replayed: false,
      });
      expect(seen(table)).toEqual(before);
      expect(apply(table, add("a"), { once: K })).toEqual(again(first));
    },
  );
});

describe("the retention window of idempotency keys", () => {
  it("still replays a retry in its last millisecond, and lets a retry one millisecond later count again", () => {
    const table = new MemoryTable();
    apply(table, add("a"), { once: K });
    expect(apply(table, add("a"), { once: K, elapsed: SMALL.windowMs })).toMatchObject({ replayed: true });
    expect(apply(table, add("a"), { once: K, elapsed: 1 })).toMatchObject({ replayed: false });
    expect(table.counter("a")?.value).toBe(2n);
  });

  it("is not prolonged by retries", () => {
    const table = new MemoryTable();
    apply(table, add("a"), { once: K });
    for (let n = 0; n < 10; n++) apply(table, add("a"), { once: K, elapsed: 10 });
    expect(apply(table, add("a"), { once: K, elapsed: 1 })).toMatchObject({ replayed: false });
  });

  it("ends once the elapsed times of later log entries add up to more than its length, however that time is split among the entries", async () => {
    const steps = fc.array(fc.nat(40), { minLength: 1, maxLength: 12, size: "max" });
    await fc.assert(
      fc.property(steps, (elapsed) => {
        const table = new MemoryTable();
        apply(table, add("a"), { once: K });
        const total = elapsed.reduce((sum, ms) => sum + ms, 0);
        for (const ms of elapsed) pass(table, ms);
        expect(table.totals().logTime).toBe(total);
        expect(apply(table, add("a"), { once: K })).toMatchObject({ replayed: total <= SMALL.windowMs });
      }),
    );
  });

  it("passes for 2,500 keys at once: their rows are deleted over several log entries, but a retry counts again immediately", () => {
    const table = new MemoryTable();
    const limits: Limits = { ...WIDE, windowMs: 100 };
    const items = Array.from({ length: 2_500 }, (_, n) => item(add("a"), keyed(`k${n}`)));
    applyPayload(table, { elapsed: 0, items }, limits);
    pass(table, 101, limits);
    expect(table.totals().rememberedKeys).toBe(1_500);
    expect(apply(table, add("a"), { once: keyed("k2499"), limits })).toMatchObject({ replayed: false });
    expect(table.totals().rememberedKeys).toBe(500);
    pass(table, 0, limits);
    expect(table.totals()).toMatchObject({ rememberedKeys: 1, digest: table.digestOfRows() });
    expect(apply(table, add("a"), { once: keyed("k2499"), limits })).toMatchObject({ replayed: true });
  });

  it("passes for 3,000 keys: a log entry that adds 1,500 new keys deletes all 3,000, so that cleanup outpaces new keys", () => {
    const table = new MemoryTable();
    const limits: Limits = { ...WIDE, windowMs: 100 };
    for (const [entry, count] of [3_000, 1_500, 1_500].entries()) {
      const items = Array.from({ length: count }, (_, n) => item(add("a"), keyed(`${entry}:${n}`)));
      applyPayload(table, { elapsed: 101, items }, limits);
      expect(table.totals().rememberedKeys).toBe(count);
    }
  });
});

describe("a full table of idempotency keys", () => {
  function full(ages: readonly number[]): MemoryTable {
    const table = new MemoryTable();
    for (const [n, age] of ages.entries()) {
      apply(table, add("a"), { once: keyed(`old${n}`), elapsed: (ages[n - 1] ?? age) - age });
    }
    pass(table, ages.at(-1) ?? 0);
    return table;
  }

  it("evicts its oldest key for a new key if the oldest key is older than the minimum retention", () => {
    const table = full([50, 40, 30]);
    expect(apply(table, add("a"), { once: K })).toMatchObject({ kind: "done" });
    expect(table.totals().rememberedKeys).toBe(SMALL.capacity);
    expect(apply(table, add("a"), { once: keyed("old1") })).toMatchObject({ replayed: true });
    expect(apply(table, add("a"), { once: keyed("old0") })).toMatchObject({ replayed: false });
  });

  it("refuses a new key if no key is older than the minimum retention, and accepts its later retry", () => {
    const table = full([20, 10, 0]);
    const before = seen(table);
    expect(apply(table, add("a"), { once: K })).toMatchObject({
      code: "IDEMPOTENCY_CAPACITY",
      replayed: false,
    });
    expect(seen(table)).toEqual(before);
    expect(apply(table, add("a"), { once: keyed("old0") })).toMatchObject({ replayed: true });
    expect(apply(table, add("a"))).toMatchObject({ kind: "done" });
    expect(apply(table, add("a"), { once: K, elapsed: 1 })).toMatchObject({ kind: "done", replayed: false });
    expect(apply(table, add("a"), { once: K })).toMatchObject({ replayed: true });
  });

  it("reports the oldest key's age as the retention window, and reports the configured window again once an expiry makes room", () => {
    const table = full([90, 60, 40]);
    expect(windowOf(table)).toBe(90);
    apply(table, add("a"), { once: K });
    expect(windowOf(table)).toBe(60);
    pass(table, 41);
    expect(table.totals()).toMatchObject({ rememberedKeys: 2, idempotencyWindowMs: SMALL.windowMs });
    expect(windowOf(new MemoryTable())).toBe(SMALL.windowMs);
  });

  it("reports the minimum retention as the retention window if all its keys are younger than that", () => {
    expect(windowOf(full([5, 3, 0]))).toBe(SMALL.floorMs);
  });
});
