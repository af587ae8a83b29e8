/** Limit checks and changes of rules whose fields lie at the limits of their ranges. */

import * as fc from "fast-check";
import { expect, it } from "vitest";
import { DURATION_MS_MAX, INT64_MAX, TIMESTAMP_MS_MAX } from "../../../../src/base/index.ts";
import { definitionOf } from "../../../../src/state-machine/entries/operations/all.ts";
import {
  applyPayload,
  type Command,
  calendarSerial,
  commandProblem,
  decodePayload,
  decodeRuleResult,
  EXPIRY_MS_MAX,
  encodePayload,
  FOREVER,
  type Item,
  LIMITS,
  type Operation,
  type Outcome,
  type Payload,
  packOutcomes,
  unpackOutcomes,
} from "../../../../src/state-machine/index.ts";
import { RULES } from "../../../../src/state-machine/storage/rules/rule-rows.ts";
import { cases, least, ownSeed } from "../../../support/cases.ts";
import {
  extremeBudgetCommand,
  extremeErasureCommand,
  extremeEstimateCommand,
  extremeLimiterCommand,
  extremePlanCommand,
  extremeProposingCommand,
} from "../../generators/extreme-commands.ts";
import {
  check,
  putOverride,
  putPolicy,
  resetSubject,
  START_MS,
  WINDOW_ALGORITHMS,
} from "../../generators/limiter-commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";
import { packOperation, unpackOperation } from "../../kits/operation-bytes.ts";

const SEED = ownSeed(20_261_226);
const time = fc.constantFrom(1, 2, START_MS, TIMESTAMP_MS_MAX);

function expectEncodable(operation: Operation): void {
  const bytes = packOperation(operation);
  expect(bytes.length).toBeLessThanOrEqual(definitionOf(operation).bytes(operation));
  expect(packOperation(unpackOperation(bytes))).toEqual(bytes);
}

/** Applies a command and its retry, if it may enter the log. Returns the number of its verdicts. */
function applyTwice(table: MemoryTable, command: Command, head: Omit<Payload, "items" | "elapsed">): number {
  if (commandProblem(command) !== undefined) return 0;
  const { operation } = command;
  expectEncodable(operation);
  const once: Item = { kind: "command", command };
  const items = [once, once];
  const workLimit = (head.format ?? 1) >= 7 ? 50 : undefined;
  const outcomes = applyPayload(
    table,
    decodePayload(encodePayload({ ...head, workLimit, elapsed: 0, items })),
    LIMITS,
  );
  expect(unpackOutcomes(packOutcomes(outcomes), items)).toEqual(outcomes);
  const [first, second] = outcomes.map((one) => (one as { outcome: Outcome }).outcome);
  if (second?.replayed) expect(second).toEqual({ ...first, replayed: true });
  if (first?.kind !== "done") return 0;
  if (first.encoded !== undefined && !first.replayed && operation.kind === "policy")
    expect(decodeRuleResult(operation, first.encoded).after).toEqual(
      table.clone().rows(RULES).policy(operation.name)?.settings,
    );
  return (first.parts ?? [first]).filter((one) => one.kind === "done" && one.verdicts !== undefined).length;
}

/** A proposal with any other serial is refused before it is used. */
function withCurrentSerial(table: MemoryTable, command: Command): Command {
  const { operation } = command;
  const rules = table.rows(RULES);
  const policy = rules.policy("p");
  if (operation.kind !== "limit" || policy === undefined) return command;
  const serial = calendarSerial(policy, rules.override(policy, "s"));
  const limits = operation.limits.map((one) => ({
    ...one,
    proposal: one.proposal && { ...one.proposal, serial },
  }));
  return { ...command, operation: { ...operation, limits } };
}

it("applies, replays and encodes valid limiter commands with extreme values without throwing", async () => {
  let checks = 0;
  const history = fc.array(fc.tuple(extremeLimiterCommand, time), { maxLength: 30, size: "max" });
  const property = fc.property(history, fc.nat(20), (steps, upgradeAt) => {
    const table = new MemoryTable();
    for (const [at, [command, time]] of steps.entries())
      checks += applyTwice(table, command, { format: at < upgradeAt ? 4 : 5, time });
    expect(table.digestOfRows()).toBe(table.totals().digest);
  });
  await fc.assert(property, { seed: SEED, numRuns: cases(600) });
  expect(checks).toBeGreaterThan(least(300));
});

it("never throws for extreme period bounds or policy patches, while the clock jumps and is reset", async () => {
  let checks = 0;
  const history = fc.array(
    fc.tuple(extremeProposingCommand, fc.constantFrom(1, 1, 2, 3, 2 ** 32, TIMESTAMP_MS_MAX), time),
    { maxLength: 40, size: "max" },
  );
  const closing = fc.constantFrom({}, { keepMs: 1 }, { lateMs: 1 }, { lateMs: 1, keepMs: 2 ** 33 });
  const property = fc.property(history, closing, fc.constantFrom(4, 5), (steps, fields, format) => {
    const table = new MemoryTable();
    applyTwice(
      table,
      { operation: putPolicy("p", { max: INT64_MAX, unit: "month", ...fields }) },
      { format, time: 1 },
    );
    for (const [command, time, resetTo] of steps)
      checks += applyTwice(table, withCurrentSerial(table, command), { format: 5, time, resetTo });
    expect(table.digestOfRows()).toBe(table.totals().digest);
  });
  await fc.assert(property, { seed: SEED, numRuns: cases(300) });
  expect(checks).toBeGreaterThan(least(200));
});

it("never throws for extreme plans, grants, slots or labels, and reaches the same state with cold caches", async () => {
  let checks = 0;
  const commands = fc.oneof(extremePlanCommand, extremePlanCommand, extremeProposingCommand);
  const history = fc.array(fc.tuple(commands, fc.constantFrom(1, 1, 2, 3, 2 ** 32), time), {
    maxLength: 60,
    size: "max",
  });
  const property = fc.property(
    history,
    fc.boolean(),
    fc.constantFrom(undefined, 1),
    fc.constantFrom(5, 6, 7),
    (steps, enforce, keepMs, format) => {
      const table = new MemoryTable();
      for (const operation of [
        putPolicy("p", { max: 1n, unit: "month", notifyAt: [100], enforce, keepMs }),
        putPolicy("jobs", { max: INT64_MAX, algorithm: "concurrent", enforce }),
      ])
        applyTwice(table, { operation }, { format: 5, time: 1 });
      for (const [drawn, time, resetTo] of steps) {
        const [command, restarted] = [withCurrentSerial(table, drawn), table.clone()];
        checks += applyTwice(table, command, { format, time, resetTo });
        applyTwice(restarted, command, { format, time, resetTo });
        expect(restarted.digestOfRows()).toBe(table.totals().digest);
      }
    },
  );
  await fc.assert(property, { seed: SEED, numRuns: cases(200) });
  expect(checks).toBeGreaterThan(least(200));
});

it("never throws for extreme erasures or new expiries among other commands, and reaches the same state with cold caches", async () => {
  let checks = 0;
  const commands = fc.oneof(extremeErasureCommand, extremePlanCommand, extremeProposingCommand);
  const history = fc.array(fc.tuple(commands, fc.constantFrom(1, 1, 2, 3, 2 ** 32), time), {
    maxLength: 60,
    size: "max",
  });
  const property = fc.property(history, fc.constantFrom(undefined, 1), (steps, keepMs) => {
    const table = new MemoryTable();
    const operation = putPolicy("p", { max: 1n, unit: "month", notifyAt: [100], enforce: false, keepMs });
    applyTwice(table, { operation }, { format: 5, time: 1 });
    for (const [drawn, time, resetTo] of steps) {
      const [command, restarted] = [withCurrentSerial(table, drawn), table.clone()];
      checks += applyTwice(table, command, { format: 9, time, resetTo });
      applyTwice(restarted, command, { format: 9, time, resetTo });
      expect(restarted.digestOfRows()).toBe(table.totals().digest);
    }
  });
  await fc.assert(property, { seed: SEED, numRuns: cases(150) });
  expect(checks).toBeGreaterThan(least(40));
});

it("never throws for extreme labels or budgets, and reaches the same state with cold caches", async () => {
  let checks = 0;
  const commands = fc.oneof(
    { weight: 12, arbitrary: extremeBudgetCommand },
    extremeErasureCommand,
    extremePlanCommand,
  );
  const history = fc.array(fc.tuple(commands, fc.constantFrom(1, 1, 2, 3, 2 ** 32)), {
    maxLength: 60,
    size: "max",
  });
  const property = fc.property(history, fc.boolean(), (steps, enforce) => {
    const table = new MemoryTable();
    const operation = putPolicy("p", { max: INT64_MAX, unit: "month", enforce, labels: ["a"] });
    applyTwice(table, { operation }, { format: 13, time: 1 });
    for (const [drawn, time] of steps) {
      const command = withCurrentSerial(table, drawn);
      const restarted = table.clone();
      checks += applyTwice(table, command, { format: 13, time });
      applyTwice(restarted, command, { format: 13, time });
      expect(restarted.digestOfRows()).toBe(table.totals().digest);
    }
  });
  await fc.assert(property, { seed: SEED, numRuns: cases(150) });
  expect(checks).toBeGreaterThan(least(100));
});

it("never throws for extreme lockout durations or permanent concurrency slots", async () => {
  const amount = fc.constantFrom(0n, 1n, INT64_MAX);
  const policy = fc
    .record({
      max: amount,
      algorithm: fc.constantFrom(...WINDOW_ALGORITHMS),
      windowMs: fc.constantFrom(1, DURATION_MS_MAX),
      blockMs: fc.constantFrom(1, DURATION_MS_MAX),
    })
    .map((settings) => putPolicy("p", settings));
  const operation = fc.oneof(
    policy,
    fc.constant(resetSubject("p", "s")),
    fc.oneof(amount, fc.constant(-INT64_MAX)).map((cost) => check({ policy: "p", subject: "s", cost })),
    fc.tuple(amount, fc.constantFrom("a", "b")).map(([cost, event]) => ({
      ...check({ policy: "jobs", subject: "s", cost, event }),
      hold: { at: FOREVER },
    })),
  );
  const commands = fc.oneof(
    operation.map((one): Command => ({ operation: one })),
    extremePlanCommand,
  );
  let checks = 0;
  const property = fc.property(
    policy,
    fc.array(fc.tuple(commands, time), { maxLength: 40, size: "max" }),
    (first, steps) => {
      const table = new MemoryTable();
      for (const one of [first, putPolicy("jobs", { max: INT64_MAX, algorithm: "concurrent" })])
        applyTwice(table, { operation: one }, { format: 6, time: 1 });
      for (const [command, time] of steps)
        checks += applyTwice(table, command, { format: 6, time, resetTo: time });
    },
  );
  await fc.assert(property, { seed: SEED, numRuns: cases(100) });
  expect(checks).toBeGreaterThan(least(100));
});

it("does not underestimate the encoded size of the largest limit check, override and policy patch", () => {
  const [policy, label, name] = ["p".repeat(64), "z".repeat(96), "n".repeat(24)];
  const bounds = { name: `${name}~${"9".repeat(16)}`, from: 2 ** 40, until: EXPIRY_MS_MAX };
  const many = <Value>(value: Value): Value[] => Array.from({ length: 1_024 }, () => value);
  const proposal = {
    ...bounds,
    name,
    serial: 2 ** 40,
    nominalUntil: EXPIRY_MS_MAX,
    mayCollide: true,
    nearby: many(bounds.name),
    legacyEnds: many(EXPIRY_MS_MAX),
    inferred: many({ ...bounds, searchFrom: 2 ** 40 }),
  };
  expectEncodable(
    check({ policy, subject: "", cost: INT64_MAX, proposal, ifClosed: "current", running: proposal }),
  );
  const patch = { max: INT64_MAX, burst: INT64_MAX, enforce: true, zone: label, anchor: label };
  expectEncodable({ ...putOverride(policy, "", patch), patch, newPeriod: EXPIRY_MS_MAX });
  const durations = { window: 2 ** 40, expires: 2 ** 40, lateEvents: 2 ** 40 };
  expectEncodable({
    ...putPolicy(policy, undefined),
    patch: { ...patch, ...durations, per: "minute", algorithm: "sliding" },
  });
});

it("never throws for extreme estimates, and reaches the same state with cold caches", async () => {
  let checks = 0;
  const history = fc.array(fc.tuple(extremeEstimateCommand, fc.constantFrom(1, 1, 2, 3, START_MS)), {
    maxLength: 30,
    size: "max",
  });
  const rule = fc.record({
    algorithm: fc.constantFrom(...WINDOW_ALGORITHMS),
    max: fc.constantFrom(1n, INT64_MAX, INT64_MAX),
    windowMs: fc.constantFrom(1, DURATION_MS_MAX),
    enforce: fc.boolean(),
  });
  const property = fc.property(history, rule, (steps, settings) => {
    const table = new MemoryTable();
    applyTwice(table, { operation: putPolicy("p", settings) }, { format: 13, time: 1 });
    for (const [command, time] of steps) {
      const restarted = table.clone();
      checks += applyTwice(table, command, { format: 13, time });
      applyTwice(restarted, command, { format: 13, time });
      expect(restarted.digestOfRows()).toBe(table.totals().digest);
    }
  });
  await fc.assert(property, { seed: SEED, numRuns: cases(150) });
  expect(checks).toBeGreaterThan(least(100));
});
