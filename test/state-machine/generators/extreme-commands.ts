/** Generators of commands whose fields lie at the limits of their ranges and encodings, on both sides. */

import * as fc from "fast-check";
import { DURATION_MS_MAX, INT64_MAX, INT64_MIN, TIMESTAMP_MS_MAX } from "../../../src/base/index.ts";
import {
  type Change,
  type Command,
  EXPIRY_MS_MAX,
  type Operation,
  type Outcome,
  type Payload,
  type RefusalCode,
} from "../../../src/state-machine/index.ts";

/** A record that always has the fields of `required`, and has each field of `optional` half of the time. */
export function record<T = object>(required: object, optional: object = {}): fc.Arbitrary<T> {
  const halves = Object.entries(optional).map(([name, one]) => [
    name,
    fc.option(one, { nil: undefined, freq: 2 }),
  ]);
  return fc
    .record({ ...required, ...Object.fromEntries(halves) })
    .map((all) => Object.fromEntries(Object.entries(all).filter(([, one]) => one !== undefined)) as T);
}

function mostly<T>(usual: fc.Arbitrary<T>, rare: fc.Arbitrary<T>): fc.Arbitrary<T> {
  return fc.oneof({ weight: 12, arbitrary: usual }, { weight: 1, arbitrary: rare });
}

const kind = fc.constant;
const yes = fc.constant(true);

/** Both sides of each power of two at which MessagePack or JavaScript changes the representation of an integer. */
const EDGES = [0n, 5n, 7n, 8n, 15n, 16n, 30n, 31n, 32n, 53n].flatMap((bits) =>
  [-1n, 0n, 1n].map((offset) => 2n ** bits + offset),
);

const extremeInt64: fc.Arbitrary<bigint> = mostly(
  fc.constantFrom(...EDGES, ...EDGES.map((edge) => -edge), INT64_MAX, INT64_MIN),
  fc.constantFrom(INT64_MAX + 1n, 2n ** 64n - 1n),
);

const extremeCount: fc.Arbitrary<number> = mostly(
  fc.constantFrom(...EDGES.map(Number), EXPIRY_MS_MAX),
  fc.constantFrom(-0, -1, -2, 0.5, EXPIRY_MS_MAX + 1, Number.NaN, Number.POSITIVE_INFINITY),
);

const extremeText: fc.Arbitrary<string> = fc
  .tuple(
    mostly(
      fc.constantFrom("", "", "", "=", "é", "\ufeff", "😀"),
      fc.constantFrom("\ud800", "\u007f", "\u0080"),
    ),
    mostly(fc.constantFrom(1, 12, 13, 30, 31, 32, 63, 64, 65, 254, 255, 256), fc.constantFrom(0, 513)),
  )
  .map(([start, length]) => start + "counter:0123456789".repeat(30).slice(0, length));

const key = extremeText;
const per = fc.constantFrom("day utc", "hour asia/tokyo");
const ifRevision = fc.oneof(extremeCount, fc.constant("any"));

function expiry(optional: object = {}): fc.Arbitrary<unknown> {
  return fc.oneof(record({ at: extremeCount }, optional), record({ afterMs: extremeCount }, optional));
}

const add = record<Change>(
  { kind: kind("add"), key, by: extremeInt64 },
  {
    min: extremeInt64,
    max: extremeInt64,
    saturate: yes,
    once: extremeText,
    expiry: expiry({ renews: yes, holds: yes }),
    per,
    strict: yes,
  },
);

const change = fc.oneof(
  { weight: 5, arbitrary: add },
  record<Change>(
    { kind: kind("set"), key, value: extremeInt64 },
    { ifRevision, expiry: expiry(), keepExpiry: yes },
  ),
  record<Change>({ kind: kind("delete"), key }, { ifRevision }),
  record<Change>(
    { kind: kind("expire"), key },
    { expiry: expiry(), ifRevision, ifExpiry: fc.constantFrom("none", "sooner") },
  ),
  record<Change>({ kind: kind("resolveHold"), key, id: extremeText, confirms: fc.boolean() }),
);

const period = record({ name: extremeText, until: extremeCount });
const periodOptions = { per, at: extremeCount, resolved: fc.array(period, { maxLength: 5 }) };
const holdFields = { key, id: extremeText };

/** A change with the fields of payload format 3, which releases before 0.3.0 cannot encode. */
const billingChange = fc.oneof(
  record<Change>({ kind: kind("add"), key, by: extremeInt64 }, { expiry: expiry(), ...periodOptions }),
  record<Change>(
    { kind: kind("resolveHold"), ...holdFields, confirms: fc.boolean() },
    { by: extremeInt64, ...periodOptions },
  ),
  record<Change>(
    { kind: kind("resizeHold"), ...holdFields, by: extremeInt64 },
    { min: extremeInt64, max: extremeInt64, expiry: expiry(), ...periodOptions },
  ),
);

const order = fc
  .constantFrom([0], [0, 0], [0, 1, 0], [1, 0, 0], [0, 256])
  .map((one) => Uint16Array.from(one));
const batch = record<Operation>(
  { kind: kind("batch"), changes: fc.array(change, { maxLength: 2 }) },
  { order },
);
const listed = fc.oneof(
  { weight: 4, arbitrary: change },
  batch,
  record<Operation>({ kind: kind("read"), key }),
);

export const extremeOperation: fc.Arbitrary<Operation> = fc.oneof(
  { weight: 10, arbitrary: listed },
  record<Operation>(
    { kind: kind("list"), operations: fc.array(listed, { maxLength: 3 }) },
    { watched: fc.array(record({ key, revision: extremeCount }), { maxLength: 2 }) },
  ),
  record<Operation>({ kind: kind("setting"), name: extremeText }, { value: extremeText, ifAbsent: yes }),
  record<Operation>({ kind: kind("openSession") }),
);

const idempotency = fc.oneof(
  record({ kind: kind("key"), key }),
  record({ kind: kind("session"), session: extremeCount, seq: extremeCount, firstUnanswered: extremeCount }),
);

export const extremeCommand: fc.Arbitrary<Command> = record({ operation: extremeOperation }, { idempotency });

/** A command with the fields of payload format 4. */
export const extremePeriodCommand: fc.Arbitrary<Command> = record(
  {
    operation: fc.oneof(
      record(
        { kind: kind("add"), key, by: extremeInt64, counterExpiry: expiry() },
        { once: extremeText, expiry: expiry({ renews: yes, holds: yes }), ...periodOptions },
      ),
      record(
        { kind: kind("set"), key, value: extremeInt64 },
        { ifRevision, expiry: expiry(), refusesPast: yes, withoutHolds: yes, ...periodOptions },
      ),
      record(
        { kind: kind("add"), key, by: extremeInt64, event: record({}, { at: extremeCount, allocates: yes }) },
        { once: extremeText, expiry: expiry({ holds: yes }), ...periodOptions },
      ),
      record({ kind: kind("expire"), key }, { ifRevision, expiry: expiry(), ...periodOptions }),
      record({ kind: kind("delete"), key }, { ifRevision, ...periodOptions }),
    ),
  },
  { idempotency },
);

export const extremeBillingCommand: fc.Arbitrary<Command> = record(
  {
    operation: fc.oneof(
      billingChange,
      record({ kind: kind("batch"), changes: fc.array(billingChange, { maxLength: 2 }) }),
    ),
  },
  { idempotency, tenant: extremeText },
);

const duration = mostly(fc.constantFrom(1, 1_000, DURATION_MS_MAX), extremeCount);
const size = mostly(fc.constantFrom(0n, 1n, 7n, 2n ** 53n, INT64_MAX), extremeInt64);
const policy = mostly(fc.constant("p"), extremeText);
const subject = mostly(fc.constant("s"), extremeText);
const calendar = { zone: extremeText, anchor: extremeText };
const windowRule = fc.oneof(
  record({ max: size, algorithm: fc.constantFrom("fixed", "sliding"), windowMs: duration }),
  record({ max: size, algorithm: kind("bucket"), windowMs: duration }, { burst: size }),
);
const periodRule = record({ max: size, algorithm: kind("fixed") }, { keepMs: duration });
const start = mostly(fc.constant(0), extremeCount);
const end = mostly(fc.constant(EXPIRY_MS_MAX), extremeCount);
const serial = mostly(fc.constant(1), extremeCount);
const candidate = record({
  name: extremeText,
  from: start,
  until: end,
  calendar: serial,
  mayCollide: fc.boolean(),
});
const periods = record({
  serial,
  from: start,
  until: end,
  candidates: fc.array(candidate, { maxLength: 2 }),
});
const checked = fc.oneof(
  { weight: 2, arbitrary: record({ policy, subject, cost: extremeInt64 }) },
  record({ policy, subject, cost: extremeInt64, periods }, { at: extremeCount }),
  record({ key: subject, rule: windowRule, cost: extremeInt64 }),
  record({ key: subject, rule: periodRule, cost: extremeInt64, per, periods }, { at: extremeCount }),
);
const policySettings = fc
  .tuple(
    fc.oneof(
      { weight: 2, arbitrary: fc.tuple(windowRule) },
      fc.tuple(periodRule, record({ unit: kind("month") }, { ...calendar, lateMs: duration })),
    ),
    record({ enforce: fc.boolean() }),
  )
  .map(([parts, enforce]) => Object.assign({}, ...parts, enforce));
const overrideSettings = fc.oneof(
  record({}, { max: size, enforce: fc.boolean(), fullSubject: extremeText }),
  record({}, { burst: size, ...calendar }),
);
const eventLimit = record(
  { policy, subject, cost: extremeInt64, event: subject },
  { periods, at: extremeCount },
);
const resetLimit = record({ policy, subject, cost: fc.constant(0n) }, { periods });

/** A limit check, or a change of a policy or an override. Most of them concern the same policy and subject. */
export const extremeLimiterCommand: fc.Arbitrary<Command> = record(
  {
    operation: fc.oneof(
      { weight: 6, arbitrary: record({ kind: kind("limit"), limits: fc.array(checked, { maxLength: 2 }) }) },
      record({ kind: kind("limit"), limits: fc.tuple(resetLimit), resets: yes }),
      record({ kind: kind("limit"), limits: fc.tuple(eventLimit) }, { hold: expiry(), isUsage: yes }),
      record({ kind: kind("policy"), name: policy, mayCreate: yes, settings: policySettings }),
      record({ kind: kind("policy"), name: policy, mayCreate: fc.boolean() }, { settings: policySettings }),
      record({ kind: kind("override"), policy, subject }, { settings: overrideSettings }),
    ),
  },
  { idempotency: record({ kind: kind("key"), key }) },
);

const periodName = mostly(fc.constantFrom("a", "b", "n".repeat(24)), extremeText);
const counterName = fc.oneof(periodName, fc.constantFrom("a~1", `${"n".repeat(24)}~${"9".repeat(16)}`));
const instant = mostly(fc.constantFrom(0, 1, 2, 3, 2 ** 32, TIMESTAMP_MS_MAX, EXPIRY_MS_MAX), extremeCount);
const bounds = fc
  .tuple(fc.oneof(start, start, instant), instant, fc.oneof(end, instant))
  .map((times) => times.sort((a, b) => a - b));
const inferred = fc
  .tuple(counterName, bounds)
  .map(([name, [searchFrom, from, until]]) => ({ name, from, until, searchFrom }));
const proposal = fc
  .tuple(
    bounds,
    record({
      serial,
      name: periodName,
      mayCollide: fc.boolean(),
      nearby: fc.array(counterName, { maxLength: 2 }),
      legacyEnds: fc.array(instant, { maxLength: 1 }),
      inferred: fc.array(inferred, { maxLength: 1 }),
    }),
  )
  .map(([[from, until, nominalUntil], rest]) => ({ ...rest, from, until, nominalUntil }));
const proposing = { policy, subject, cost: extremeInt64, proposal };
const proposedEvent = fc.oneof(
  record({ ...proposing, event: subject }, { at: instant }),
  record({ ...proposing, event: subject, ifClosed: kind("current"), running: proposal }, { at: instant }),
);

const label = mostly(fc.constantFrom("a", "z".repeat(96)), extremeText);
const overrideFields = { max: size, burst: size, enforce: fc.boolean(), zone: label, anchor: label };
const policyFields = {
  ...overrideFields,
  window: duration,
  expires: duration,
  lateEvents: duration,
  subjects: fc.constantFrom("ip", "none"),
  per: fc.constantFrom("month", "day", "never"),
  algorithm: fc.constantFrom("fixed", "bucket", "none"),
};

/** Most patches have one field, because larger ones rarely fit their policy. */
function patchWith(fields: Record<string, fc.Arbitrary<unknown>>): fc.Arbitrary<unknown> {
  const single = Object.entries(fields).map(([name, value]) => fc.record({ [name]: fc.option(value) }));
  return fc.oneof(...single, record(fields));
}

/** Like {@link extremeLimiterCommand}, with the operations of payload format 5, and direct changes to a period's counter. */
export const extremeProposingCommand: fc.Arbitrary<Command> = record(
  {
    operation: fc.oneof(
      {
        weight: 3,
        arbitrary: record({ kind: kind("limit"), limits: fc.tuple(record(proposing, { at: instant })) }),
      },
      {
        weight: 3,
        arbitrary: record({ kind: kind("limit"), limits: fc.tuple(proposedEvent) }, { hold: expiry() }),
      },
      {
        weight: 3,
        arbitrary: record({
          kind: kind("limit"),
          limits: fc.array(proposedEvent, { minLength: 1, maxLength: 2 }),
          isUsage: yes,
        }),
      },
      record(
        { kind: kind("policy"), name: policy, mayCreate: yes, adopts: yes },
        { settings: policySettings },
      ),
      record({ kind: kind("policy"), name: policy, mayCreate: yes, patch: patchWith(policyFields) }),
      record(
        { kind: kind("override"), policy, subject, patch: patchWith(overrideFields) },
        { settings: overrideSettings, newPeriod: instant },
      ),
      record({
        kind: kind("override"),
        policy,
        subject,
        settings: record({ anchor: label }, { max: size }),
        newPeriod: instant,
      }),
      record(
        { kind: kind("set"), key: counterName.map((name) => `p:s:${name}`), value: extremeInt64 },
        { expiry: expiry() },
      ),
    ),
  },
  { idempotency: record({ kind: kind("key"), key }) },
);

const planName = fc.constantFrom("a", "a", "n".repeat(64));
const policies = fc.constant(["p", "jobs"]);
const planLimits = fc
  .tuple(fc.oneof(policy, kind("jobs")), record({}, { max: size, maxOverage: size, enforce: fc.boolean() }))
  .map((limit) => new Map([limit]));
const assignmentPatch = record(
  {},
  {
    plan: fc.option(planName),
    next: fc.option(record({ from: instant }, { plan: planName, anchor: label, newPeriod: yes })),
    zone: fc.option(label),
    anchor: fc.option(label),
  },
);
const anchors = fc
  .array(record({ policy, start: instant, from: instant, until: instant }, { alignedWith: fc.nat(4) }), {
    maxLength: 2,
  })
  .map((all) => all.map((one) => ({ alignedWith: undefined, ...one })));
const grant = { kind: kind("grant"), policy, subject, id: periodName };
const slot = { policy: kind("jobs"), subject, cost: size };
const call = fc.tuple(
  record({ ...slot, event: periodName }),
  record({ ...proposing, event: periodName }, { label: extremeText }),
);
const thresholds = fc.constantFrom([1], [1, 100, 1_000], [0], [2, 1], []);

const quotaKey = kind("p:s:a");
const directAdd = { kind: kind("add"), key: quotaKey, by: extremeInt64, once: kind("h") };
const directSettlement = fc.tuple(
  record({ ...directAdd, expiry: kind({ afterMs: 9, holds: true }) }, { event: record({ at: instant }) }),
  fc.oneof(
    record(directAdd, { event: kind({}) }),
    record({ kind: kind("resizeHold"), key: quotaKey, id: kind("h"), by: extremeInt64 }),
  ),
);

/** Plans, grants, labels and notices for the policy `p`, and the slots of the policy `jobs`. */
export const extremePlanCommand: fc.Arbitrary<Command> = record(
  {
    operation: fc.oneof(
      record({ kind: kind("plan"), policies, name: planName }, { limits: planLimits }),
      record(
        { kind: kind("assignment"), policies, subject, patch: assignmentPatch },
        { newPeriod: instant, asOf: instant, anchors },
      ),
      record({ ...grant, amount: size }, { expiry: expiry() }),
      record(grant, { amount: extremeInt64 }),
      record({
        kind: kind("policy"),
        name: policy,
        mayCreate: yes,
        patch: record({ max: size }, { notifyAt: thresholds, maxOverage: size, notifyBelow: size }),
      }),
      record({
        kind: kind("limit"),
        limits: fc.array(record({ ...proposing, at: instant }), { minLength: 2, maxLength: 2 }),
      }),
      record(
        { kind: kind("limit"), limits: fc.tuple(record(slot, { event: periodName })) },
        { hold: expiry() },
      ),
      record(
        { kind: kind("limit"), limits: call },
        { hold: expiry(), change: fc.constantFrom("renew", "release") },
      ),
      record({
        kind: kind("add"),
        key: kind("jobs:s:slots"),
        by: extremeInt64,
        once: periodName,
        expiry: kind({ afterMs: 9, holds: true }),
      }),
      record({ kind: kind("set"), key: kind("jobs:s:slots"), value: extremeInt64 }),
      record({ kind: kind("batch"), changes: directSettlement }),
    ),
  },
  { idempotency: record({ kind: kind("key"), key }) },
);

const namedLabel = mostly(
  fc.constantFrom("a=1", "a=1", "a=2", `${"z".repeat(32)}=${"é".repeat(32)}`),
  fc
    .tuple(fc.constantFrom("a=", "a", "A=", `${"z".repeat(33)}=`), extremeText)
    .map((parts) => parts.join("")),
);
const longLabels = [..."abcdef"].map((letter) => `${letter.repeat(32)}=${"😀".repeat(16)}`);
const namedLabels = mostly<readonly string[]>(
  fc.oneof(
    fc.tuple(namedLabel),
    fc.tuple(namedLabel),
    fc.constantFrom(["a="], ["a=1", "b=="], longLabels.slice(1)),
  ),
  fc.constantFrom([], ["b=1", "a=1"], ["a=1", "a=2"], longLabels),
);
const labelNames = mostly<readonly string[]>(
  fc.constantFrom(
    ["a"],
    ["a"],
    ["z".repeat(32), "a"],
    [..."abcde"].map((letter) => letter.repeat(32)),
  ),
  fc.constantFrom([], ["a", "a"], ["total"], ["A"], [..."abcdef"]),
);
const usualProposal = fc.constant({
  ...{ serial: 1, name: "a", from: 0, until: EXPIRY_MS_MAX, nominalUntil: EXPIRY_MS_MAX },
  ...{ mayCollide: false, nearby: [], legacyEnds: [], inferred: [] },
});
const labelled = { ...proposing, proposal: mostly<unknown>(usualProposal, proposal), labels: namedLabels };
const labelledEvent = record({ ...labelled, event: fc.constantFrom("h", "h", "i", "j", "k") });

/** Budgets, lists of names and labelled calls, mostly for the policy `p` and the subject `s`. */
export const extremeBudgetCommand: fc.Arbitrary<Command> = record(
  {
    operation: fc.oneof(
      {
        weight: 3,
        arbitrary: record({
          kind: kind("budget"),
          policy,
          subject,
          name: fc.oneof(kind("total"), namedLabel),
          settings: mostly<unknown>(record({ max: size }, { notifyAt: thresholds }), kind(undefined)),
        }),
      },
      record({
        kind: kind("policy"),
        name: policy,
        mayCreate: yes,
        patch: patchWith({ labels: labelNames }),
      }),
      record({ kind: kind("limit"), limits: fc.tuple(record(labelled)) }),
      {
        weight: 2,
        arbitrary: record({ kind: kind("limit"), limits: fc.tuple(labelledEvent) }, { hold: expiry() }),
      },
      record({
        kind: kind("limit"),
        limits: fc.array(labelledEvent, { minLength: 1, maxLength: 3 }),
        isUsage: yes,
      }),
      record({ kind: kind("resizeHold"), key: quotaKey, id: kind("h"), by: extremeInt64 }),
      record({ kind: kind("resolveHold"), key: quotaKey, id: kind("h"), confirms: fc.boolean() }),
      record(directAdd, { event: kind({}) }),
    ),
  },
  { idempotency: record({ kind: kind("key"), key }) },
);

const rateCall = { policy, subject, cost: size, event: fc.constantFrom("h", "h", "i") };
const ending = fc.oneof(
  record({ ...rateCall, intent: kind("settle") }),
  record({ ...rateCall, cost: mostly(kind(0n), size), intent: kind("cancel") }),
  record(rateCall, { intent: kind("estimate"), reserved: size }),
);

/** Estimates and their ends, mostly for the policy `p` and the subject `s`. */
export const extremeEstimateCommand: fc.Arbitrary<Command> = record(
  {
    operation: fc.oneof(
      {
        weight: 3,
        arbitrary: record({
          kind: kind("limit"),
          limits: fc.tuple(record({ ...rateCall, intent: mostly(kind("estimate"), kind("settle")) })),
          hold: expiry(),
        }),
      },
      {
        weight: 3,
        arbitrary: record({
          kind: kind("limit"),
          limits: fc.array(ending, { minLength: 1, maxLength: 3 }),
          isUsage: yes,
        }),
      },
      record({
        kind: kind("limit"),
        limits: fc.tuple(record(rateCall)),
        change: kind("renew"),
        hold: expiry(),
      }),
      record({ kind: kind("limit"), limits: fc.tuple(record({ policy, subject, cost: extremeInt64 })) }),
      record({
        kind: kind("override"),
        policy,
        subject,
        settings: record({ max: size }, { enforce: fc.boolean() }),
      }),
      record({ kind: kind("resizeHold"), key: kind("p:s:estimates"), id: kind("h"), by: extremeInt64 }),
      record({ kind: kind("add"), key: kind("p:s:estimates"), by: extremeInt64 }, { once: kind("h") }),
    ),
  },
  { idempotency: record({ kind: kind("key"), key }) },
);

/** Mostly a few items, and sometimes one more than an operation may list. */
function listOf<T>(one: fc.Arbitrary<T>): fc.Arbitrary<T[]> {
  const long = fc.tuple(one, fc.constantFrom(200, 201)).map(([value, length]) => Array(length).fill(value));
  return mostly(fc.array(one, { maxLength: 2 }), long);
}

const ownKey = counterName.map((name) => `p:s:${name}`);
const ownSet = fc.tuple(fc.nat(2), counterName).map(([lineage, name]) => `p:${lineage}:s:${name}`);
const ownState = fc.oneof(
  ownKey.map((one) => `${one}\u0001offset`),
  ownSet.map((one) => `\u0002${one}`),
  kind("p:s\u0001block"),
);
const foreign = fc.constantFrom("p:t:a", "p:1:t:a", "p:1", ":notices", "\u0002p:1:t:a", "");
const noItems = kind([]);

/** Steps of an erasure, and new expiries, mostly for the policy `p` and the subject `s`. */
export const extremeErasureCommand: fc.Arbitrary<Command> = record(
  {
    operation: fc.oneof(
      record(
        {
          kind: kind("erase"),
          subject,
          policy,
          counters: listOf(mostly(ownKey, foreign)),
          states: listOf(mostly(ownState, foreign)),
          sets: listOf(mostly(ownSet, foreign)),
          notices: listOf(extremeCount),
        },
        { revision: extremeCount },
      ),
      record(
        { kind: kind("erase"), subject, counters: noItems, states: noItems, sets: noItems, notices: noItems },
        { policy: kind("jobs"), revision: extremeCount },
      ),
      record({
        kind: kind("applyExpiry"),
        policy,
        periods: listOf(
          record({ subject, name: counterName }, { inferred: inferred.map(({ name: _, ...rest }) => rest) }),
        ),
      }),
    ),
  },
  { idempotency: record({ kind: kind("key"), key }) },
);

const item = fc.oneof(
  { weight: 3, arbitrary: record({ kind: kind("command"), command: extremeCommand }) },
  record({ kind: kind("run"), key, by: extremeInt64, count: extremeCount }),
);

export const extremePayload: fc.Arbitrary<Payload> = record(
  { elapsed: extremeCount, items: fc.array(item, { maxLength: 3 }) },
  {
    format: fc.constantFrom(2, 3),
    time: extremeCount,
    periods: fc.constant(new Map([["day utc", { name: "2026-12-24", until: 1_798_156_800_000 }]])),
  },
);

const limit = record({ value: extremeInt64 }, { expiry: record({ at: extremeCount, inMs: extremeCount }) });

/** Before payload format 4, only a saturating add reports `applied`. */
function asReleased(change: Change, result: { readonly applied?: bigint }): object {
  const { applied: _, ...rest } = result;
  return "saturate" in change ? result : rest;
}

function outcomesWith(
  anyChange: fc.Arbitrary<Change>,
  codes: readonly RefusalCode[],
  resultFields: object = {},
): fc.Arbitrary<readonly [Outcome, Operation]> {
  const result = record(
    { key, value: extremeInt64, revision: extremeCount, changed: fc.boolean() },
    { applied: extremeInt64, expiresAt: extremeCount, ...resultFields },
  );
  const refusal = record<Outcome>(
    { kind: kind("refused"), code: fc.constantFrom(...codes), detail: extremeText, position: extremeCount },
    { limit },
  );
  const batchOutcome = fc.array(fc.tuple(anyChange, result), { maxLength: 7 }).chain((pairs) => {
    const done = record<Outcome>(
      { kind: kind("done"), results: fc.constant(pairs.map(([change, one]) => asReleased(change, one))) },
      { session: extremeCount },
    );
    return fc.tuple(
      fc.oneof({ weight: 3, arbitrary: done }, refusal),
      fc.constant({ kind: "batch", changes: pairs.map(([one]) => one) } as const),
    );
  });
  return fc.oneof(
    batchOutcome,
    fc
      .tuple(fc.array(batchOutcome, { maxLength: 2 }), extremeCount)
      .map(([pairs, time]): [Outcome, Operation] => [
        { kind: "done", results: [], parts: pairs.map(([one]) => one), time, replayed: false },
        { kind: "list", operations: pairs.map(([, one]) => one) },
      ]),
  );
}

/** An outcome with its operation, which is a batch or a list of batches. */
export const extremeOutcome: fc.Arbitrary<readonly [Outcome, Operation]> = outcomesWith(change, [
  "LIMIT_REACHED",
  "HOLD_NOT_FOUND",
]);

/** Like {@link extremeOutcome}, with the holds and all refusal codes of payload format 3. */
export const extremeBillingOutcome: fc.Arbitrary<readonly [Outcome, Operation]> = outcomesWith(
  fc.oneof(change, billingChange),
  [
    "COUNTER_OVERFLOW",
    "LIMIT_REACHED",
    "REVISION_MISMATCH",
    "COUNTER_NOT_FOUND",
    "HOLD_NOT_FOUND",
    "HOLD_TOO_SMALL",
    "EXPIRY_PASSED",
    "EVENT_TOO_LATE",
    "CLOCK_SKEW",
    "SETTINGS_LIMIT",
    "IDEMPOTENCY_KEY_REUSED",
    "IDEMPOTENCY_CAPACITY",
    "SESSION_EXPIRED",
    "INVALID_BODY",
  ],
  { hold: record({ by: extremeInt64, expiresAt: extremeCount }) },
);
