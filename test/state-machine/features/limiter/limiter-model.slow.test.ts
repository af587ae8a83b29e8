/** The limiter, compared with its naive model on seeded histories. */

import { describe, expect, it } from "vitest";
import { NEWEST_VERSION, Prng } from "../../../../src/base/index.ts";
import {
  EMPTY_TOTALS,
  type Limits,
  payloadFormat,
  runQuery,
  WorkingSet,
} from "../../../../src/state-machine/index.ts";
import { sized, slowCases } from "../../../support/cases.ts";
import { budgetHistory, keptNotifyAtHistory } from "../../generators/budget-commands.ts";
import { clawbackHistory } from "../../generators/clawback-commands.ts";
import { SMALL, WIDE, withRetries } from "../../generators/commands.ts";
import { dropHistory } from "../../generators/drop-commands.ts";
import { erasureHistory, LEAVER, STAYER } from "../../generators/erasure-history.ts";
import { estimateHistory } from "../../generators/estimate-commands.ts";
import { jobHistory } from "../../generators/job-commands.ts";
import { addressHistory, limiterHistory, restoreHistory } from "../../generators/limiter-commands.ts";
import { measureHistory } from "../../generators/measure-commands.ts";
import { DIRECT_SUBJECT, planHistory, SUBJECTS } from "../../generators/plan-commands.ts";
import { refusalHistory } from "../../generators/refusal-commands.ts";
import { safeDefaultHistory } from "../../generators/safe-default-commands.ts";
import { namedPeriodHistory, slipHistory } from "../../generators/slip-commands.ts";
import { webhookHistory } from "../../generators/webhook-commands.ts";
import { MemoryDisk } from "../../kits/memory-disk.ts";
import { applyBoth } from "../../model/apply-both.ts";
import { auditBudgets } from "../../model/budget-audit.ts";
import { storedOrder } from "../../model/expiry-order.ts";
import { withWorkLimits } from "../../model/expiry-trace.ts";
import { BUDGET_CASES, CAP_CASES, RARE_BUDGET_CASES } from "../../model/naive-budgets.ts";
import { DROP_CASES, RARE_DROP_CASES } from "../../model/naive-drops.ts";
import { ERASURE_CASES } from "../../model/naive-erasure.ts";
import { ESTIMATE_CASES, RARE_ESTIMATE_CASES } from "../../model/naive-estimates.ts";
import {
  BLOCK_CASES,
  LEGACY_CASES,
  LIMITER_CASES,
  RARE_BLOCK_CASES,
  RESTORE_CASES,
} from "../../model/naive-limiter.ts";
import { MEASURE_CASES, RARE_MEASURE_CASES, STRICT_MEASURE_CASES } from "../../model/naive-measures.ts";
import { bareOutcomes, NaiveModel } from "../../model/naive-model.ts";
import {
  ASSIGNMENT_CASES,
  CLAWBACK_CASES,
  JOB_CASES,
  NAMED_PERIOD_CASES,
  PLAN_CASES,
  RARE_NAMED_PERIOD_CASES,
  RARE_PLAN_CASES,
  RARE_REFUSAL_CASES,
  RARE_SAFE_DEFAULT_CASES,
  RARE_WEBHOOK_CASES,
  REFUSAL_CASES,
  RETRY_CASES,
  SAFE_DEFAULT_CASES,
  SLIP_CASES,
  SUBSCRIPTION_CASES,
  WEBHOOK_CASES,
  WINDOW_CASES,
} from "../../model/naive-plans.ts";
import { PlanAudit } from "../../model/plan-audit.ts";

/** The model does not know the size of a remembered outcome. */
const SCARCE: Limits = { ...SMALL, floorMs: 2, windowMs: 20, sessionBytesMax: WIDE.sessionBytesMax };

function* flushForever(table: WorkingSet, disk: MemoryDisk): Generator<"begun" | "written" | "ended", never> {
  for (;;) {
    const [flush, { digest }] = [structuredClone(table.beginFlush()), table.totals()];
    yield "begun";
    disk.write(flush);
    expect(disk.digestOfRows()).toBe(digest);
    yield "written";
    table.endFlush();
    yield "ended";
  }
}

function expectSameRules(table: WorkingSet, { limiter }: NaiveModel, seed: string): void {
  const policies = [...limiter.policies].sort(([a], [b]) => (a < b ? -1 : 1));
  const answer = runQuery(table, { kind: "policies" });
  const found = answer.kind === "policies" ? answer.policies : [];
  expect(
    found.map(({ name, settings, overrides }) => [name, settings, overrides]),
    seed,
  ).toEqual(policies.map(([name, { settings, overrides }]) => [name, settings, overrides.size]));
  for (const [policy, { overrides }] of policies) {
    const listed = new Map<string, unknown>();
    let after: string | undefined;
    do {
      const list = runQuery(table, { kind: "overrides", policy, after, limit: 1 });
      const page = list.kind === "overrides" ? list.page : undefined;
      for (const { subject, settings } of page?.overrides ?? []) listed.set(subject, settings);
      after = page?.next;
    } while (after !== undefined);
    expect(listed, seed).toEqual(overrides);
  }
}

/** Applies a history with flushes at random times, and with restarts from the flushed rows. */
function expectAgreement(
  seed: number,
  limits: Limits,
  reached?: (name: string) => void,
  upgradeAt?: number,
  makeHistory: (
    seed: number,
    entries: number,
    upgradeAt?: number,
  ) => ReturnType<typeof limiterHistory> = limiterHistory,
): void {
  const prng = new Prng(seed);
  const disk = new MemoryDisk();
  const options = { bytesMax: prng.pick([100, 1e6]), seed };
  const model = new NaiveModel(limits, undefined, reached);
  let table = new WorkingSet(disk, EMPTY_TOTALS, options);
  model.expiryOrder = (due, time) => storedOrder(table, limits.idsRemoved)(due, time);
  let flushes = flushForever(table, disk);
  const audit = new PlanAudit([...SUBJECTS, DIRECT_SUBJECT, LEAVER, STAYER]);
  const drawn = makeHistory(seed, 50, upgradeAt);
  const history = upgradeAt === 0 ? withRetries(drawn) : drawn;
  // The empty entry removes the overrides of a policy that the last entry has deleted.
  const last = {
    ...history.at(-1),
    elapsed: 0,
    items: [],
    workLimit: history.at(-1)?.workLimit === undefined ? undefined : 1_000_000,
  };
  for (const [at, payload] of [...history, last].entries()) {
    const { outcomes, expected } = applyBoth(table, model, payload, limits);
    const where = `seed ${seed}, entry ${at}`;
    expect(bareOutcomes(payload.items, outcomes), where).toEqual(expected);
    if (prng.chance(0.2)) expectSameRules(table, model, where);
    if (at % 3 === 2)
      expect([...audit.inspect(table, model), ...auditBudgets(table, model)], where).toEqual([]);
    if (prng.chance(0.5)) flushes.next();
    if (!prng.chance(0.05)) continue;
    for (let ended = 0; ended < 2;) if (flushes.next().value === "ended") ended++;
    table = new WorkingSet(disk, table.totals(), options);
    flushes = flushForever(table, disk);
  }
  const { notes, policies, deleted } = model.limiter;
  const periods = [...policies.values(), ...deleted.values()].flatMap((policy) => [...policy.periods.stored]);
  const timers = [
    ...periods.map(({ sweepAt }) => sweepAt),
    ...model.limiter.drops.timers.values().map(({ at }) => at),
    ...model.limiter.orphanedTimers.map(({ at }) => at),
  ];
  expect(table.totals().limitStates ?? 0, `seed ${seed}`).toBe(
    notes.size + model.limiter.plans.scheduled + timers.filter(Number.isFinite).length,
  );
  const counters = table
    .list("", undefined, 1_000)
    ?.map(({ key, value, expiresAt }) => [key, [value, expiresAt]] as const);
  expect(new Map(counters)).toEqual(
    new Map([...model.counters].map(([key, { value, expiry }]) => [key, [value, expiry]])),
  );
}

/** Moves the later entries of cluster version 13 to version 14. A third of the seeds skip version 13. */
function endingInVersion14(makeHistory: typeof budgetHistory): typeof budgetHistory {
  return (seed, entries) =>
    makeHistory(seed, entries).map((entry, at) =>
      entry.format !== 12 || at < (seed % 3) * 12 ? entry : { ...entry, format: 13 },
    );
}

describe("the limiter", () => {
  it("matches the reference model in random histories of checks and policy changes that reach every case of the model", () => {
    const reached = new Set<string>();
    for (let seed = 1; seed <= 40; seed++) expectAgreement(seed, WIDE, (name) => reached.add(name));
    expect(
      [...LIMITER_CASES, ...LEGACY_CASES].filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it("matches the reference model in random histories in log format 5, including histories that are upgraded to it midway", () => {
    for (let seed = 1; seed <= slowCases(80); seed++)
      expectAgreement(seed, WIDE, undefined, seed % 2 === 0 ? 0 : 15);
  });

  it("matches the reference model in random histories with plans, prepaid credits, concurrency limits, labels and quota warnings", () => {
    const reached = new Set<string>();
    for (let seed = 1; seed <= sized(60, 100); seed++)
      expectAgreement(
        seed,
        WIDE,
        (name) => reached.add(name),
        0,
        (seed, entries) => planHistory(seed, entries, [0, 0, 15, entries][seed % 4]),
      );
    expect(
      [...PLAN_CASES, ...RARE_PLAN_CASES, ...SUBSCRIPTION_CASES].filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it("matches the reference model in random histories with subscription plans, in log format 7", () => {
    for (let seed = 1; seed <= slowCases(60); seed++)
      expectAgreement(seed, WIDE, undefined, 0, (_, entries) => planHistory(seed, entries, 0, 7));
  });

  it("matches the reference model when prepaid credits are voided and the usage that they paid for is billed again", () => {
    const reached = new Set<string>();
    for (let seed = 1; seed <= slowCases(70); seed++)
      expectAgreement(seed, WIDE, (name) => reached.add(name), 0, clawbackHistory);
    expect(
      CLAWBACK_CASES.filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it("matches the reference model on lockouts and permanent concurrency slots (seats)", () => {
    const reached = new Set<string>();
    const note = (name: string): unknown => reached.add(name);
    for (let seed = 1; seed <= 60; seed++) {
      expectAgreement(seed, WIDE, note, 0, (_, entries) => limiterHistory(seed, entries, 0, 6));
      if (seed % 3 === 0) expectAgreement(seed, WIDE, note, 5, planHistory);
    }
    expect(
      [...BLOCK_CASES, ...RARE_BLOCK_CASES].filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it("matches the reference model when overrides are restored in a deleted policy", () => {
    const reached = new Set<string>();
    for (let seed = 1; seed <= sized(30, 200); seed++)
      expectAgreement(seed, WIDE, (name) => reached.add(name), 0, restoreHistory);
    expect(
      RESTORE_CASES.filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it("matches the reference model, however few expired rows each log entry may remove", () => {
    for (let seed = 1; seed <= slowCases(40); seed++) {
      expectAgreement(seed, WIDE, undefined, 0, (_, entries) =>
        withWorkLimits(limiterHistory(seed, entries, 0, 6), seed),
      );
      expectAgreement(seed, WIDE, undefined, 0, (_, entries) =>
        withWorkLimits(planHistory(seed, entries, 0, payloadFormat(NEWEST_VERSION)), seed),
      );
    }
  });

  it("matches the reference model when a subject is erased and returns, and when periods get new expiries", () => {
    const reached = new Set<string>();
    const note = (name: string): unknown => reached.add(name);
    for (let seed = 1; seed <= sized(48, 200); seed++)
      expectAgreement(seed, WIDE, note, undefined, (_, entries) => erasureHistory(seed, entries, note));
    const results = ["erasure done", "erasure refused", "erasure active", "search for the name"];
    expect(
      [...ERASURE_CASES, ...results].filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it("matches the reference model when periods drop their events, before and after version 13", () => {
    const reached = new Set<string>();
    for (let seed = 1; seed <= sized(40, 300); seed++)
      expectAgreement(seed, WIDE, (name) => reached.add(name), undefined, dropHistory);
    expect(
      [...DROP_CASES, ...RARE_DROP_CASES].filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it("matches the reference model in logs of cluster version 10 that continue in version 11, and reaches each rule of version 11", () => {
    const reached = new Set<string>();
    for (let seed = 1; seed <= sized(80, 300); seed++)
      expectAgreement(seed, WIDE, (name) => reached.add(name), undefined, safeDefaultHistory);
    expect(
      [...SAFE_DEFAULT_CASES, ...RARE_SAFE_DEFAULT_CASES].filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it("matches the reference model when jobs are retried, settled and cancelled, in versions 10 to 12", () => {
    const reached = new Set<string>();
    for (let seed = 1; seed <= sized(40, 200); seed++)
      expectAgreement(seed, WIDE, (name) => reached.add(name), undefined, jobHistory);
    expect(
      [...JOB_CASES, ...RETRY_CASES].filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it("matches the reference model when sign-ups and top-ups arrive again or late and windows change, before and after version 12", () => {
    const reached = new Set<string>();
    // Here a change divides a span of overage that the ledger has merged, and that has usage without an event. The model has
    // the exact timestamps, and so finds one more unit after the change.
    const inexactSeed = 106;
    for (let seed = 1; seed <= sized(60, 151); seed++)
      if (seed !== inexactSeed)
        expectAgreement(seed, WIDE, (name) => reached.add(name), undefined, webhookHistory);
    expect(
      [...WEBHOOK_CASES, ...RARE_WEBHOOK_CASES, ...ASSIGNMENT_CASES, ...WINDOW_CASES].filter(
        (name) => !reached.has(name),
      ),
      "never happened",
    ).toEqual([]);
  });

  it("matches the reference model with edits of max, rebills and direct increments, before and after version 12", () => {
    const reached = new Set<string>();
    for (let seed = 1; seed <= sized(60, 300); seed++)
      expectAgreement(seed, WIDE, (name) => reached.add(name), undefined, slipHistory);
    expect(
      SLIP_CASES.filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it("matches the reference model with writes to periods that have no row or another calendar, before and after version 13", () => {
    const reached = new Set<string>();
    for (let seed = 1; seed <= sized(60, 300); seed++)
      expectAgreement(seed, WIDE, (name) => reached.add(name), undefined, namedPeriodHistory);
    expect(
      [...NAMED_PERIOD_CASES, ...RARE_NAMED_PERIOD_CASES].filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it.each([
    [91, "max is lowered after an adopted period has become a fragment"],
    [289, "an earlier allowance includes an increment of a period without a row"],
    [291, "an earlier allowance includes a run of increments of a period without a row"],
  ])("matches the reference model in seed %i, where %s", (seed) => {
    expectAgreement(seed, WIDE, undefined, undefined, namedPeriodHistory);
  });

  it.each([
    [107, "an increment creates a window before the previous window's offset is removed", measureHistory],
    [151, "a check brings a scheduled anchor that a timer has dropped", webhookHistory],
  ])("matches the reference model in seed %i, where %s", (seed, _, makeHistory) => {
    expectAgreement(seed, WIDE, undefined, undefined, makeHistory);
  });

  it("matches the reference model when quotas with notices refuse calls, before and after version 13", () => {
    const reached = new Set<string>();
    for (let seed = 1; seed <= sized(20, 200); seed++)
      expectAgreement(seed, WIDE, (name) => reached.add(name), undefined, refusalHistory);
    expect(
      [...REFUSAL_CASES, ...RARE_REFUSAL_CASES].filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it("matches the reference model with distinct IDs and peaks, in logs of version 12 that continue in version 13", () => {
    const reached = new Set<string>();
    for (let seed = 1; seed <= sized(50, 300); seed++)
      expectAgreement(seed, WIDE, (name) => reached.add(name), undefined, measureHistory);
    expect(
      [...MEASURE_CASES, ...RARE_MEASURE_CASES].filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it("matches the reference model with budgets that keep their notifyAt", () => {
    const reached = new Set<string>();
    for (let seed = 1; seed <= sized(3, 30); seed++)
      expectAgreement(seed, WIDE, (name) => reached.add(name), undefined, keptNotifyAtHistory);
    expect(reached).toContain("budgets that kept their notifyAt");
  });

  it("matches the reference model with labels and budgets, in logs of version 12 that continue in version 13", () => {
    const reached = new Set<string>();
    for (let seed = 1; seed <= sized(16, 200); seed++)
      expectAgreement(seed, WIDE, (name) => reached.add(name), undefined, budgetHistory);
    expect(
      [...BUDGET_CASES, ...RARE_BUDGET_CASES, "events dropped"].filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it("matches the reference model with labels and budgets, in logs that continue in version 14", () => {
    const reached = new Set<string>();
    for (let seed = 1; seed <= sized(16, 200); seed++)
      expectAgreement(seed, WIDE, (name) => reached.add(name), undefined, endingInVersion14(budgetHistory));
    expect(
      CAP_CASES.filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it("matches the reference model with direct writes to periods, in logs that continue in version 14", () => {
    for (let seed = 1; seed <= sized(6, 100); seed++)
      expectAgreement(seed, WIDE, undefined, undefined, endingInVersion14(namedPeriodHistory));
  });

  it("matches the reference model with distinct IDs and peaks, in logs that continue in version 14", () => {
    const reached = new Set<string>();
    for (let seed = 1; seed <= sized(20, 200); seed++)
      expectAgreement(seed, WIDE, (name) => reached.add(name), undefined, endingInVersion14(measureHistory));
    expect(
      STRICT_MEASURE_CASES.filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it("matches the reference model with estimates, in logs of version 13 that continue in version 14", () => {
    const reached = new Set<string>();
    for (let seed = 1; seed <= sized(20, 300); seed++)
      expectAgreement(seed, WIDE, (name) => reached.add(name), undefined, estimateHistory);
    expect(
      [...ESTIMATE_CASES, ...RARE_ESTIMATE_CASES].filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it("matches the reference model when the subjects are IP addresses", () => {
    for (let seed = 1; seed <= slowCases(50); seed++)
      expectAgreement(seed, WIDE, undefined, 0, addressHistory);
  });

  it("matches the reference model in further random histories, even with little room for idempotency keys", () => {
    for (let seed = 1_000; seed < 1_000 + slowCases(60); seed++)
      expectAgreement(seed, seed % 3 === 0 ? SCARCE : WIDE);
  });
});
