/** Events, statements and the sums of holds, compared with the naive model on seeded histories. */

import { describe, expect, it } from "vitest";
import { Prng } from "../../../../src/base/index.ts";
import { readFewHolds } from "../../../../src/state-machine/features/counters/queries.ts";
import {
  EMPTY_TOTALS,
  type ListedEvent,
  type Payload,
  packOutcomes,
  readStatement,
  unpackOutcomes,
  WorkingSet,
} from "../../../../src/state-machine/index.ts";
import { slowCases } from "../../../support/cases.ts";
import { expectEqual } from "../../../support/equal.ts";
import { WIDE } from "../../generators/commands.ts";
import { dropHistory } from "../../generators/drop-commands.ts";
import { EVENT_IDS, eventHistory } from "../../generators/event-commands.ts";
import { limiterHistory, usageHistory } from "../../generators/limiter-commands.ts";
import { MemoryDisk } from "../../kits/memory-disk.ts";
import { applyBoth } from "../../model/apply-both.ts";
import { storedOrder } from "../../model/expiry-order.ts";
import { withWorkLimits } from "../../model/expiry-trace.ts";
import {
  ADD_EVENT_CASES,
  type Counter,
  findId,
  LIMIT_EVENT_CASES,
  SAFE_HOLD_CASES,
  sumHolds,
} from "../../model/naive-events.ts";
import { bareOutcomes, NaiveModel } from "../../model/naive-model.ts";
import { EXPIRY_CASES, PERIOD_CASES } from "../../model/naive-periods.ts";

function readAll(table: WorkingSet, key: string, isNewestFirst: boolean): ListedEvent[] {
  const events: ListedEvent[] = [];
  for (let more = true; more;) {
    const after = events.at(-1)?.position;
    const page = readStatement(table, { kind: "statement", key, after, isNewestFirst, limit: 2 });
    events.push(...page.events);
    more = page.more;
  }
  return events;
}

function expectSameCounter(table: WorkingSet, key: string, counter: Counter, where: string): void {
  const { value, events = [], holds = [], dropped = 0 } = counter;
  const listed = events.slice(dropped);
  expectEqual([readAll(table, key, false), readAll(table, key, true)], [listed, listed.toReversed()], where);
  const recorded = { count: events.length, amount: events.reduce((sum, { by }) => sum + by, 0n) };
  for (const id of EVENT_IDS) {
    const found = readStatement(table, { kind: "statement", key, id, isNewestFirst: false, limit: 1 });
    const { isKnown, hold, line } = findId(counter, id);
    const expected = [
      value,
      sumHolds(counter),
      recorded,
      line,
      hold ? "held" : isKnown ? "recorded" : dropped > 0 ? "unknown" : "free",
    ];
    expectEqual(
      [found.row?.value, found.row?.held ?? 0n, found.recorded, found.events[0], found.state],
      expected,
      where,
    );
  }
  const later = holds.flatMap(({ hold }) => (hold && hold.id > "m" ? [hold.id] : [])).sort();
  const page = readFewHolds(table, { key, after: "m", limit: 1 });
  expectEqual(
    [page?.held, page?.count, page?.holds.map(({ id }) => id), page?.more],
    [sumHolds(counter), holds.length, later.slice(0, 1), later.length > 1],
    where,
  );
}

function expectSameState(
  table: WorkingSet,
  { counters, unremoved, limiter }: NaiveModel,
  where: string,
): void {
  for (const [key, counter] of counters) expectSameCounter(table, key, counter, `${where}, ${key}`);
  const { counters: size, heldCounters = 0, closingPolicies = 0 } = table.totals();
  const holding = [...counters.values()].filter(({ holds = [] }) => holds.length > 0);
  const closing = [...limiter.policies.values()].filter(({ settings }) => settings.lateMs !== undefined);
  expectEqual([size, closingPolicies], [counters.size + unremoved.size, closing.length], where);
  if (unremoved.size === 0) expectEqual(heldCounters, holding.length, where);
}

/** Applies a history while flushes begin, reach the disk and end at random times. */
function expectAgreement(seed: number, history: readonly Payload[], reached: Set<string> = new Set()): void {
  const prng = new Prng(seed);
  const disk = new MemoryDisk();
  const limits = { ...WIDE, idsRemoved: prng.pick([1, 250]) };
  const table = new WorkingSet(disk, EMPTY_TOTALS, { bytesMax: prng.pick([100, 1e6]), seed });
  const model = new NaiveModel(limits, undefined, (name) => reached.add(name));
  model.reachedInEvents = (name) => reached.add(name);
  model.expiryOrder = storedOrder(table, limits.idsRemoved);
  let steps: (() => void)[] = [];
  for (const [at, payload] of history.entries()) {
    const where = `seed ${seed}, entry ${at}`;
    const { outcomes, expected } = applyBoth(table, model, payload, limits);
    const received = unpackOutcomes(packOutcomes(outcomes), payload.items);
    expectEqual(bareOutcomes(payload.items, received), expected, where);
    if ((payload.format ?? 1) >= 4 && (history[at - 1]?.format !== payload.format || prng.chance(0.25)))
      expectSameState(table, model, where);
    if (prng.chance(0.5)) continue;
    if (steps.length > 0) steps.shift()?.();
    else {
      const [flush, { digest }] = [table.beginFlush(), table.totals()];
      const end = (): void => {
        table.endFlush();
        expectEqual(disk.digestOfRows(), digest, where);
      };
      steps = [() => disk.write(flush), end];
    }
  }
}

describe("random histories of usage events", () => {
  it("recorded by increments give the same results as the reference model, and reach every case of the model", () => {
    const reached = new Set<string>();
    for (let seed = 1; seed <= 60; seed++) expectAgreement(seed, eventHistory(seed), reached);
    for (let seed = 61; seed <= 120; seed++) expectAgreement(seed, eventHistory(seed, 40, 6), reached);
    for (let seed = 121; seed <= 160; seed++)
      expectAgreement(seed, withWorkLimits(eventHistory(seed, 40, 6), seed), reached);
    expect(
      ADD_EVENT_CASES.filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it("give the same results as the reference model with the rules for holds of cluster version 14", () => {
    const reached = new Set<string>();
    for (let seed = 1; seed <= slowCases(60); seed++)
      expectAgreement(seed, withWorkLimits(eventHistory(seed, 40, 13), seed), reached);
    expect(
      SAFE_HOLD_CASES.filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it("recorded by limit checks give the same results as the reference model, and reach every case of the model", () => {
    const reached = new Set<string>();
    for (let seed = 1; seed <= 40; seed++) expectAgreement(seed, usageHistory(seed), reached);
    expect(
      LIMIT_EVENT_CASES.filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it("with keepEvents give the same statements as the reference model", () => {
    for (let seed = 1_001; seed <= 1_000 + slowCases(20); seed++)
      expectAgreement(seed, dropHistory(seed, 50));
  });

  it("with billing periods that close and expire give the same results as the reference model, even across an upgrade", () => {
    const reached = new Set<string>();
    for (let seed = 1; seed <= slowCases(60); seed++)
      expectAgreement(seed, usageHistory(seed, 50, seed % 2 === 0 ? 0 : 15), reached);
    // Few events have a bucket.
    for (let seed = 1; seed <= 10; seed++) expectAgreement(seed, limiterHistory(seed, 50, 0), reached);
    expect(
      [...LIMIT_EVENT_CASES, ...PERIOD_CASES, ...EXPIRY_CASES].filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it("give the same results as the reference model when the log entries have format version 6", () => {
    for (let seed = 1; seed <= slowCases(60); seed++)
      expectAgreement(seed, usageHistory(seed, 50, seed % 2 === 0 ? 0 : 15, 6), new Set());
  });

  it("give the same results as the reference model, however few expired rows each log entry may remove", () => {
    for (let seed = 1; seed <= slowCases(40); seed++) {
      expectAgreement(seed, withWorkLimits(eventHistory(seed, 40, 6), seed, 10));
      expectAgreement(seed, withWorkLimits(usageHistory(seed, 50, 0, 6), seed));
    }
  });

  it("give the same results as the reference model for additional seeds, on both increments and limit checks", () => {
    for (let seed = 1_000; seed < 1_000 + slowCases(40); seed++) {
      expectAgreement(seed, eventHistory(seed));
      expectAgreement(seed, usageHistory(seed));
      expectAgreement(seed, usageHistory(seed, 50, seed % 30));
    }
  });
});
