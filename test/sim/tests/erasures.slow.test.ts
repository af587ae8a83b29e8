import { describe, expect, it } from "vitest";
import { applyPayload, LIMITS } from "../../../src/state-machine/index.ts";
import { add, item } from "../../state-machine/generators/commands.ts";
import { MemoryTable } from "../../state-machine/kits/memory-table.ts";
import { sized } from "../../support/cases.ts";
import { ErasuresHold } from "../checkers/erasures-hold.ts";
import { BILLED } from "../checkers/invoices-hold.ts";
import { World } from "../engine/world.ts";
import { calm } from "../tool/features.ts";
import { range } from "./batch.ts";

const NAME = "customer-1.example";
const KEY = `${BILLED}:${NAME}:1`;

describe("the checker of erasures", () => {
  it("detects a period that was erased without force before an invoice had all its usage", () => {
    const end = (used: bigint) => () =>
      new ErasuresHold(() => undefined).ended(
        new MemoryTable(),
        [{ key: KEY, value: 3n }],
        [{ key: KEY, used }],
      );
    end(3n)();
    expect(end(2n)).toThrow("an erasure loses no invoice");
  });

  it("detects a row with an erased name, unless a call has followed the erasure's first read", () => {
    const [table, operation] = [new MemoryTable(), add(KEY)];
    applyPayload(table, { elapsed: 0, items: [item(operation)] }, LIMITS);
    const end = (firstIndex: number) => () => {
      const checker = new ErasuresHold(() => undefined);
      checker.applied([{ index: 5, text: KEY, command: { operation } }]);
      checker.erased(NAME, firstIndex);
      checker.ended(table, [], []);
    };
    end(4)();
    expect(end(5)).toThrow("an erased name is in no row");
  });
});

const SEEDS = [252, 253, 254];

/** An erasure needs a long chain of successful requests, so the faults are few. */
const PROFILE = {
  ...{ nodes: 3, clients: 2, thinkMs: 100, delayMs: 1, diskMs: 1, faultyMs: 5_000, cacheBytes: 10_000 },
  ...{ limiters: 1, billers: 1, erasures: true, crashEveryMs: 1_500, transferEveryMs: 800 },
};

const CASES = [
  ...["done", "paused", "interrupted"].map((state) => `forced erasures ${state}`),
  ...["done", "refused", "interrupted"].map((state) => `unforced erasures ${state}`),
  "invoiced periods erased",
  "names used again",
  "searches for an erased name",
  "partial steps",
  "plans erased",
  "grants erased",
  "notices blanked",
  "expiries changed",
];

it("erasures and new expiries match the reference model through crashes and changes of leader, and lose no invoice", () => {
  const [seen, faults] = [new Set<string>(), { crashes: 0, elections: 0 }];
  for (const seed of sized(SEEDS, range(251, 262))) {
    const drawn = new World(seed, { length: "short" }).profile;
    const world = new World(seed, { length: "short", profile: { ...calm(drawn), ...PROFILE } });
    const { crashes, elections } = world.run().coverage;
    faults.crashes += crashes;
    faults.elections += elections;
    for (const name of world.modelCases) seen.add(name);
  }
  expect(
    CASES.filter((name) => !seen.has(name)),
    "never happened",
  ).toEqual([]);
  expect(Math.min(faults.crashes, faults.elections)).toBeGreaterThan(SEEDS.length);
});
