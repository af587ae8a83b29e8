/** A hold that expired before a set never changes the value after it, however many holds wait for their release. */

import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { NEWEST_VERSION } from "../../../../src/base/index.ts";
import {
  applyPayload,
  findBackground,
  type Limits,
  type Operation,
  outcomeOf,
  type Payload,
  payloadFormat,
} from "../../../../src/state-machine/index.ts";
import { cases } from "../../../support/cases.ts";
import { add, batch, item, remove, set, ticketAt, WIDE } from "../../generators/commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";
import { applyBoth } from "../../model/apply-both.ts";
import { bareOutcomes, NaiveModel } from "../../model/naive-model.ts";

const NOON = 1_000_000;
const EVENING = 2 * NOON;
/** The work limit of an entry without a slice, which releases two holds. */
const WORK_LIMIT = 100;
const LIMITS: Limits = { ...WIDE, expiredRemoved: 10 };

function hold(key: string, id: string, at: number): Operation {
  return add(key, -1n, { once: id, expiry: { at, holds: true } });
}

function setWithoutHolds(key: string, value: bigint): Operation {
  return { kind: "set", key, value, withoutHolds: true };
}

class Shop {
  readonly table = new MemoryTable();
  format: Payload["format"] = payloadFormat(NEWEST_VERSION);
  time = 1;

  /** Makes a stock of 1,000 with these many holds that expire at noon, and one that expires in the evening. */
  constructor(holds: Record<string, number>) {
    for (const [key, length] of Object.entries(holds))
      this.send(
        set(key, 1_000n),
        hold(key, "late", EVENING),
        ...Array.from({ length }, (_, at) => hold(key, `cart-${at}`, NOON)),
      );
    this.time = NOON + 5;
  }

  send(...operations: Operation[]) {
    return this.apply({ items: operations.map((one) => item(one)) });
  }

  apply(entry: Pick<Payload, "items" | "resetTo">) {
    const payload = { format: this.format, elapsed: 1, time: this.time, workLimit: WORK_LIMIT, ...entry };
    const outcomes = applyPayload(this.table, payload, LIMITS);
    expect(this.table.digestOfRows()).toBe(this.table.totals().digest);
    return entry.items.map((_, at) => outcomeOf(outcomes, ticketAt(at)));
  }

  /** The value once all expired holds are released. */
  settle(key = "stock") {
    do this.send();
    while (findBackground(this.table, LIMITS).backlog !== undefined);
    return this.table.counter(key)?.value;
  }

  get revision() {
    return this.table.counter("stock")?.revision ?? 0;
  }
}

describe.each([
  ["few enough for one log entry to release", { stock: 12 }],
  ["too many for one log entry to release", { stock: 60 }],
  ["queued for release behind another counter's holds", { other: 60, stock: 5 }],
])("a counter with one open hold, and expired holds that are %s", (_, holds) => {
  it.each<[string, Operation, bigint]>([
    ["a set", set("stock", 50n), 50n],
    ["a set of an existing counter", set("stock", 50n, "any"), 50n],
    ["a batch with a set", batch(set("stock", 50n), add("stock", -3n)), 47n],
    [
      "a transaction with a set",
      { kind: "list", operations: [{ kind: "read", key: "stock" }, set("stock", 50n)] },
      50n,
    ],
    ["a set that subtracts open holds (withoutHolds)", setWithoutHolds("stock", 50n), 49n],
  ])(
    "gets back only the open hold's amount, at its expiry, and nothing from the expired holds, after %s",
    (_, operation, value) => {
      const shop = new Shop(holds);
      shop.send(operation);
      expect(shop.settle()).toBe(value);
      shop.time = EVENING;
      expect(shop.settle()).toBe(value + 1n);
      expect(shop.table.totals().overriddenCounters ?? 0).toBe(0);
    },
  );

  it("ends at 19 after a set to 50 and then a set to 20 minus its holds (withoutHolds), because only the open hold is subtracted", () => {
    const shop = new Shop(holds);
    shop.send(set("stock", 50n));
    shop.send(setWithoutHolds("stock", 20n));
    expect(shop.settle()).toBe(19n);
  });

  it("still gets the refunds of the expired holds after a set in a refused batch", () => {
    const shop = new Shop(holds);
    const [outcome] = shop.send(batch(set("stock", 50n), add("stock", -51n, { min: 0n })));
    expect(outcome).toMatchObject({ code: "LIMIT_REACHED" });
    expect(shop.settle()).toBe(999n);
  });

  it.each<[string, (value: bigint, revision: number) => Operation]>([
    ["ifRevision", (value, revision) => set("stock", value, revision)],
    [
      "a watched key",
      (value, revision) => ({
        kind: "list",
        operations: [set("stock", value)],
        watched: [{ key: "stock", revision }],
      }),
    ],
  ])(
    "a read-then-set decrement guarded by %s is refused at first, and after retries loses none of the expired holds' refunds",
    (_, write) => {
      const shop = new Shop(holds);
      const attempt = () => shop.send(write((shop.table.counter("stock")?.value ?? 0n) - 1n, shop.revision));
      expect(attempt()).toMatchObject([{ code: "REVISION_MISMATCH" }]);
      while (attempt()[0]?.kind === "refused");
      expect(shop.settle()).toBe(998n);
    },
  );
});

describe("a set while more expired holds await release than one log entry may release", () => {
  it("releases no more expired holds than the per-entry limit, even if the log entry has three sets", () => {
    const shop = new Shop({ stock: 60 });
    shop.send(set("stock", 50n), set("stock", 60n), set("stock", 70n));
    expect(shop.table.totals().holdsEnded).toBe(2 + LIMITS.expiredRemoved);
  });

  it("passes its revision check, and releases no extra holds, if the expired holds belong to another counter", () => {
    const shop = new Shop({ other: 60, stock: 0 });
    expect(shop.send(set("stock", 6n, shop.revision))).toMatchObject([{ kind: "done" }]);
    expect(shop.table.totals().holdsEnded).toBe(2);
  });

  it("keeps its value when the counter's 150 expired holds are released later", () => {
    const shop = new Shop({ stock: 150 });
    shop.send(set("stock", 50n));
    expect(shop.settle()).toBe(50n);
  });

  it("cancels the refunds of the expired holds even if the set does not change the value", () => {
    const shop = new Shop({ other: 60, stock: 5 });
    expect(shop.send(set("stock", 994n))).toMatchObject([{ results: [{ changed: false }] }]);
    expect(shop.settle()).toBe(994n);
  });

  it("gets no refund added from an expired hold, even if that hold is then released explicitly or its ID is reused", () => {
    const shop = new Shop({ other: 60, stock: 5 });
    const release: Operation = { kind: "resolveHold", key: "stock", id: "cart-0", confirms: false };
    shop.send(set("stock", 50n), release, hold("stock", "cart-1", NOON + 6));
    expect(shop.table.counter("stock")?.value).toBe(49n);
    shop.time++;
    expect(shop.settle()).toBe(50n);
  });

  it("does not prevent the refund of a later hold, even if the clock was set back so that this hold expires before the set's time", () => {
    const shop = new Shop({ stock: 60 });
    shop.send(set("stock", 50n));
    shop.settle();
    shop.apply({ items: [], resetTo: 10 });
    shop.time = 10;
    shop.send(hold("stock", "after", 20));
    shop.time = 20;
    expect(shop.settle()).toBe(50n);
  });

  it("in a log entry of release 0.7.0 still gets the expired holds refunded on top of its value, as that release did", () => {
    const shop = new Shop({ stock: 60 });
    shop.format = 7;
    shop.send(set("stock", 50n));
    expect(shop.settle()).toBe(108n);
  });
});

it("a set on a counter with 12 expired holds and one open hold reports only the open hold as held", () => {
  const shop = new Shop({ stock: 12 });
  expect(shop.send(set("stock", 50n))).toMatchObject([{ results: [{ value: 50n, held: -1n }] }]);
});

it("returns the amount of a hold with the expiry time 0 to its counter, in log entries of release 0.2.0", () => {
  const table = new MemoryTable();
  const items = [item(set("stock", 10n)), item(hold("stock", "cart", 0))];
  applyPayload(table, { format: 2, elapsed: 1, time: 1, items }, LIMITS);
  applyPayload(table, { format: 2, elapsed: 1, time: 2, items: [] }, LIMITS);
  expect(table.counter("stock")?.value).toBe(10n);
});

it("lets a Redis string replace a counter whose holds have all expired", () => {
  const shop = new Shop({ stock: 10 });
  shop.time = EVENING;
  expect(shop.send({ kind: "setSmall", key: "stock", small: "ssold out" })).toMatchObject([{ kind: "done" }]);
});

it("matches the reference model on random sets and holds, and ends with the same values whether hold cleanup lags or not", async () => {
  const key = fc.constantFrom("a", "b");
  const value = fc.bigInt(0n, 9n);
  const operation = fc.oneof(
    { weight: 8, arbitrary: fc.tuple(key, fc.nat(11), fc.integer({ min: 1, max: 3 })) },
    fc.tuple(key, value).map(([one, to]) => set(one, to)),
    fc.tuple(key, value).map(([one, to]) => setWithoutHolds(one, to)),
    fc.tuple(key, value).map(([one, by]) => add(one, by)),
    key.map((one) => remove(one)),
  );
  const history = fc.array(fc.array(operation, { maxLength: 12 }), { minLength: 3, maxLength: 10 });
  const run = (entries: readonly Operation[][], workLimit: number) => {
    const limits = { ...WIDE, expiredRemoved: 1 };
    const table = new MemoryTable();
    const model = new NaiveModel(limits);
    for (const [time, operations] of [...entries, []].entries()) {
      const items = operations.map((one) => item(one));
      const head = { format: payloadFormat(NEWEST_VERSION), elapsed: 1, time: time + 1 };
      const payload = { ...head, workLimit: time === entries.length ? NOON : workLimit, items };
      const { outcomes, expected } = applyBoth(table, model, payload, limits);
      expect(bareOutcomes(items, outcomes)).toEqual(expected);
    }
    return ["a", "b"].map((one) => table.counter(one)?.value);
  };
  await fc.assert(
    fc.property(history, (steps) => {
      const entries = steps.map((step) =>
        step.map((one) =>
          "kind" in one
            ? one
            : add(one[0], -1n, { once: `${one[1]}`, expiry: { afterMs: one[2], holds: true } }),
        ),
      );
      expect(run(entries, 1)).toEqual(run(entries, NOON));
    }),
    { numRuns: cases(200) },
  );
});
