/** An invoice job over counters without stored periods, while the rules change. test/state-machine/features/billing covers stored periods. */

import { expect, it } from "vitest";
import { Prng } from "../../../src/base/index.ts";
import { usagePage } from "../../../src/node/service/limiter/usage-report.ts";
import {
  EMPTY_TOTALS,
  isStateQuery,
  type Operation,
  type PeriodUnit,
  runQuery,
  WorkingSet,
} from "../../../src/state-machine/index.ts";
import type { Query, QueryAnswer } from "../../../src/store/index.ts";
import { BILLED, InvoicesHold } from "../../sim/checkers/invoices-hold.ts";
import { type InvoiceRun, runInvoiceJob } from "../../sim/workloads/invoice-job.ts";
import { apply as applyTo, set } from "../../state-machine/generators/commands.ts";
import {
  check,
  DAY_MS,
  HOUR_MS,
  putOverride,
  putPolicy,
  RuleDrawer,
  START_MS,
  withPeriods,
} from "../../state-machine/generators/limiter-commands.ts";
import { LimiterNode } from "../../state-machine/kits/limiter-node.ts";
import { MemoryDisk } from "../../state-machine/kits/memory-disk.ts";
import type { MemoryTable } from "../../state-machine/kits/memory-table.ts";
import { NaiveModel } from "../../state-machine/model/naive-model.ts";
import { cases } from "../../support/cases.ts";

/** The usual time between two requests, in hours. All times are full hours, so they often equal a closing time. */
const STEP_HOURS = { hour: 1, day: 6, week: 24, month: 96, year: 960 } satisfies Partial<
  Record<PeriodUnit, number>
>;
const UNITS = ["hour", "day", "week", "month", "year"] as const;

function answer(table: WorkingSet, query: Query): QueryAnswer {
  return isStateQuery(query) ? runQuery(table, query) : expect.unreachable();
}

function runJob(table: MemoryTable, closedFrom: number, limit: number): InvoiceRun {
  const steps = runInvoiceJob(closedFrom, limit);
  let next = steps.next();
  while (next.done !== true)
    next = steps.next({
      kind: "answer",
      answer: answer(table, next.value.query),
      index: 1,
      term: 1,
      ageMs: 0,
    });
  if (next.value === undefined) throw new Error("this node serves every read");
  return next.value;
}

function expectExactInvoices(seed: number, onInvoice: () => void): void {
  const prng = new Prng(seed);
  const node = new LimiterNode();
  node.format = 4;
  const checker = new InvoicesHold(onInvoice);
  const rules = new RuleDrawer(prng);
  const shape = { algorithm: "fixed", unit: UNITS[seed % UNITS.length] ?? "day" } as const;
  const stepMs = STEP_HOURS[shape.unit] * HOUR_MS;
  const apply = (operation: Operation): void =>
    checker.applied({ format: node.format, time: node.time }, [
      { command: { operation }, outcome: node.apply(operation) },
    ]);
  const changePolicy = (lateMs: number | undefined): void =>
    apply(putPolicy(BILLED, { ...rules.policy(shape), max: 50n, keepMs: undefined, lateMs }));
  let closedTo = 0;
  changePolicy(undefined);
  // A calendar is forgotten 800 days after it was replaced, and its counters are then left out.
  for (let step = 0; step < 80 && node.time < START_MS + 750 * DAY_MS; step++) {
    node.time += prng.between(0, 1) * stepMs;
    const [dice, subject] = [prng.real(), prng.pick(["x", "x", "x-1", ""])];
    const at = prng.chance(0.3) ? node.time - prng.between(0, 6) * stepMs : undefined;
    const event = check({ policy: BILLED, subject, cost: 2n, event: `e${step - prng.between(0, 4)}`, at });
    const options = prng.chance(0.4) ? { hold: { afterMs: 900 * DAY_MS } } : { isUsage: true as const };
    if (dice < 0.1) changePolicy(prng.pick([undefined, HOUR_MS, stepMs, 5 * stepMs]));
    else if (dice < 0.15)
      apply(putOverride(BILLED, subject, prng.chance(0.8) ? rules.override(shape) : undefined));
    else apply(withPeriods(node.table, { ...event, ...options }, node.time));
    if (dice > 0.1 && prng.chance(0.85)) continue;
    const run = runJob(node.table, closedTo, prng.between(1, 4));
    checker.invoiced(run.closedTo, run.invoices);
    closedTo = run.closedTo;
  }
  checker.ended(new NaiveModel(node.limits).limiter);
}

it("under random usage events and policy changes, repeated invoice runs list each closed billing period once, with the sum of its events", () => {
  let invoices = 0;
  const seeds = 10 + cases(30);
  for (let seed = 1; seed <= seeds; seed++)
    expect(() => expectExactInvoices(seed, () => invoices++), `seed ${seed}`).not.toThrow();
  expect(invoices).toBeGreaterThan(3 * seeds);
});

it("a usage report returns an empty page with a cursor if it reaches its limit of examined counters before one matches the period", () => {
  const node = new LimiterNode();
  node.apply(putPolicy(BILLED, { algorithm: "fixed", unit: "month", max: 1n, enforce: true }));
  const read = runQuery(node.table, { kind: "rules", subjects: [{ policy: BILLED }] });
  const policy = (read.kind === "rules" ? read.rules[0]?.policy : undefined) ?? expect.unreachable();
  // Each read of a `MemoryTable` sorts all its rows, so these counters stay unflushed.
  const counters = new WorkingSet(new MemoryDisk(), EMPTY_TOTALS, { bytesMax: 1e9, seed: 1 });
  const earlier = Array.from({ length: 10_500 }, (_, at) => `${BILLED}:a${at}:2029-11`);
  for (const key of [...earlier, `${BILLED}:z:2030-01`]) applyTo(counters, set(key, 1n));
  node.apply({ kind: "set", key: `${BILLED}:z:2030-01`, value: 1n });
  const time = Date.parse("2030-01-20T00:00:00Z");
  const page = (after: string | undefined) => {
    const selection = { kind: "containing", time } as const;
    const steps = usagePage({ policy, unit: "month", appliedTime: time, selection, after, limit: 100 });
    let next = steps.next();
    while (next.done !== true) {
      const { query } = next.value;
      const found = answer(query.kind === "periodCounters" ? counters : node.table, query);
      next = steps.next({ kind: "answer", answer: found, index: 1, term: 1, ageMs: 0 });
    }
    return "kind" in next.value ? expect.unreachable() : next.value;
  };
  const first = page(undefined);
  expect(first).toEqual({
    rows: [],
    leftOut: 0,
    leftOutCounters: [],
    mayHaveExpired: false,
    next: expect.any(String),
  });
  expect(page(first.next)).toMatchObject({ rows: [{ subject: "z" }], next: undefined });
});
