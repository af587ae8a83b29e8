/** Generators of the commands of payload format 3: events, anchored periods, changes to holds, and tenants. */

import * as fc from "fast-check";
import { INT64_MAX, INT64_MIN } from "../../../src/base/index.ts";
import type {
  Add,
  Change,
  Command,
  Expiry,
  Item,
  Operation,
  Payload,
  Period,
  PeriodChoice,
} from "../../../src/state-machine/index.ts";
import { anyHistory, anyItem, keyed, OPEN, place, remove, saidOnce, set } from "./commands.ts";
import { eventHistory } from "./event-commands.ts";
import { record } from "./extreme-commands.ts";
import { anyLimiterHistory, limiterHistory, usageHistory } from "./limiter-commands.ts";
import { fitsSecondFormat } from "./old-formats.ts";
import { planHistory } from "./plan-commands.ts";

const PERIOD_MS = 40;
/** Histories start at this time, so that the first entry has a past. */
const START_MS = 3 * PERIOD_MS;
const ANCHORED = "month utc 31T00:00";

function periodAround(time: number, lengthMs: number = PERIOD_MS): Period {
  const number = Math.floor(time / lengthMs);
  return { name: `${lengthMs}-${number}`, until: (number + 1) * lengthMs };
}

/** The periods that a leader adds to an entry. */
export function leaderPeriods(time: number): ReadonlyMap<string, Period> {
  return new Map([
    ["day utc", periodAround(time)],
    ["previous day utc", periodAround(time - PERIOD_MS)],
    ["day asia/tokyo", periodAround(time, 3 * PERIOD_MS)],
    ["previous day asia/tokyo", periodAround(time - 3 * PERIOD_MS, 3 * PERIOD_MS)],
  ]);
}

/** The periods that a front end resolves for an anchor when its clock shows `time`. */
function anchoredPeriods(time: number, count: number): readonly Period[] {
  return Array.from({ length: count }, (_, at) => periodAround(time + (at - 1) * PERIOD_MS));
}

const kind = fc.constant;
const yes = fc.constant(true);
const key = fc.constant("a");
const id = fc.constantFrom("m", "m", "n");
const amount = fc.oneof(
  { weight: 15, arbitrary: fc.constantFrom(-3n, -1n, 0n, 1n, 1n, 2n, 2n, 3n, 4n) },
  { weight: 1, arbitrary: fc.constantFrom(INT64_MAX, INT64_MIN) },
);
const limits = { min: fc.constantFrom(-2n, 0n), max: fc.constantFrom(0n, 2n, 5n) };
/** Multiples of 10, like the times of entries, so that an expiry often equals the time. */
const timestamp = fc.nat(20).map((tens) => START_MS + 10 * (tens - 4));
const expiry: fc.Arbitrary<Expiry> = fc.oneof(
  { weight: 1, arbitrary: timestamp.map((at) => ({ at })) },
  { weight: 2, arbitrary: fc.constantFrom(10, 30, 60, 200).map((afterMs) => ({ afterMs })) },
);

const PERIOD_CHOICES: readonly fc.Arbitrary<PeriodChoice>[] = [
  fc.constant({}),
  fc.constant({ per: "day utc" }),
  fc.constant({ per: "day asia/tokyo" }),
  fc.constant({ per: ANCHORED, resolved: anchoredPeriods(START_MS, 2) }),
  timestamp.map((at) => ({ per: "day utc", at, resolved: [periodAround(at)] })),
];
const anyPeriod = fc.oneof(...PERIOD_CHOICES);

function merged<T>(...parts: readonly fc.Arbitrary<object>[]): fc.Arbitrary<T> {
  return fc.tuple(...parts).map((all) => Object.assign({}, ...all));
}

function changeIn(period: fc.Arbitrary<PeriodChoice>): fc.Arbitrary<Change> {
  const renewable = merged<Expiry>(expiry, record({}, { renews: yes }));
  const holding = merged<Expiry>(renewable, fc.constant({ holds: true }));
  const add = { kind: kind("add"), key, by: amount };
  const changes: readonly (readonly [number, fc.Arbitrary<object>])[] = [
    [6, record({ ...add, once: id, expiry: holding }, { max: fc.constant(5n) })],
    [4, record({ ...add, expiry: renewable }, { ...limits, once: id })],
    [1, record({ ...add, ...limits, saturate: yes, once: id, expiry: fc.oneof(renewable, holding) })],
    [1, record({ ...add, expiry: renewable, strict: yes }, limits)],
    [3, record({ kind: kind("resolveHold"), key, id, confirms: yes }, { by: amount })],
    [1, record({ kind: kind("resolveHold"), key, id, confirms: fc.constant(false) })],
    [4, record({ kind: kind("resizeHold"), key, id, by: amount }, { ...limits, expiry })],
  ];
  const inPeriod = merged<Change>(
    fc.oneof(...changes.map(([weight, arbitrary]) => ({ weight, arbitrary }))),
    period,
  );
  const other = fc.constantFrom(remove("a"), set("a", INT64_MAX), set("a", INT64_MIN));
  return fc.oneof({ weight: 20, arbitrary: inPeriod }, { weight: 1, arbitrary: other });
}

/** Batches of these adds exceed several limits, which reset at different times. */
const quota = merged<Add>(
  record({ kind: kind("add"), key, by: fc.constant(1n), max: fc.constantFrom(0n, 1n) }, { expiry }),
  anyPeriod,
);

const idempotency = fc.oneof(
  fc.constantFrom("k1", "k2", "k3").map(keyed),
  fc.tuple(fc.integer({ min: 1, max: 2 }), fc.nat(2)).map(([session, seq]) => place(session, seq)),
);
const tenant = fc.constantFrom("acme", "globex");

function commandIn(period: fc.Arbitrary<PeriodChoice>): fc.Arbitrary<Command> {
  const change = changeIn(period);
  const batch = fc.array(fc.oneof(change, quota), { minLength: 2, maxLength: 4 }).map(saidOnce);
  const operation = fc.oneof(
    { weight: 12, arbitrary: change },
    { weight: 3, arbitrary: batch },
    record<Operation>({
      kind: kind("list"),
      operations: fc.array(fc.oneof(change, batch), { maxLength: 3 }),
    }),
  );
  return fc.oneof(
    { weight: 6, arbitrary: record<Command>({ operation }) },
    { weight: 3, arbitrary: record<Command>({ operation, idempotency }, { tenant }) },
    record<Command>({ operation: fc.constant(OPEN) }, { tenant }),
  );
}

function itemIn(period: fc.Arbitrary<PeriodChoice>): fc.Arbitrary<Item> {
  return commandIn(period).map((command) => ({ kind: "command", command }));
}

export const anyBillingCommand: fc.Arbitrary<Command> = commandIn(anyPeriod);
export const anyBillingItem: fc.Arbitrary<Item> = itemIn(anyPeriod);

/** The item with its anchored periods resolved again, as each retry of a request has them. */
function resolvedAgain(item: Item, resolved: readonly Period[]): Item {
  const again = <T extends Operation>(one: T): T => {
    if (one.kind === "batch") return { ...one, changes: one.changes.map(again) };
    if (one.kind === "list") return { ...one, operations: one.operations.map(again) };
    return "per" in one && one.per === ANCHORED ? { ...one, resolved } : one;
  };
  return item.kind === "run"
    ? item
    : { ...item, command: { ...item.command, operation: again(item.command.operation) } };
}

/** Most items of a history choose their period in the same way, so that they meet at one counter. */
function historyIn(period: fc.Arbitrary<PeriodChoice>): fc.Arbitrary<(Payload & { items: Item[] })[]> {
  const item = fc.oneof({ weight: 8, arbitrary: itemIn(period) }, anyBillingItem, anyItem);
  const entry = fc.record({
    elapsed: fc.constantFrom(0, 10, 10, 20, 30),
    skewMs: fc.constantFrom(0, 0, 0, 0, -PERIOD_MS, PERIOD_MS),
    resolvedCount: fc.integer({ min: 2, max: 4 }),
    // A number stands for one of the history's repeated items.
    items: fc.array(fc.oneof({ weight: 2, arbitrary: item }, fc.nat(3)), { maxLength: 5, size: "max" }),
  });
  return fc
    .tuple(fc.tuple(item, item, item, item), fc.array(entry, { maxLength: 12, size: "max" }), fc.nat(3))
    .map(([repeated, entries, upgradeAt]) => {
      let time = START_MS;
      return entries.map(({ elapsed, skewMs, resolvedCount, items: drawn }, index) => {
        time += elapsed;
        const resolved = anchoredPeriods(time + skewMs, resolvedCount);
        const items = drawn.map((one) =>
          resolvedAgain(typeof one === "number" ? (repeated[one] as Item) : one, resolved),
        );
        const entry = { elapsed, time, periods: leaderPeriods(time) };
        return index < upgradeAt
          ? { ...entry, format: 2, items: items.filter(fitsSecondFormat) }
          : { ...entry, format: index < 2 * upgradeAt ? 3 : 4, items };
      });
    });
}

/** Payloads in order, which cross several period boundaries. The first few are from before the upgrade to format 3. */
export const anyBillingHistory: typeof anyHistory = fc.oneof(...PERIOD_CHOICES.map(historyIn));

/** Limits and events that continue in payload format 5, or plans. */
const anyUpgradedHistory = fc
  .tuple(fc.noShrink(fc.noBias(fc.nat())), fc.noBias(fc.nat(16)), fc.nat(4))
  .map(([seed, ...rest]) =>
    seed % 3 === 0
      ? planHistory(seed, rest[0])
      : (seed % 2 === 0 ? limiterHistory : usageHistory)(seed, ...rest),
  );

export const anyHistoryOfAnyFormat: typeof anyHistory = fc.oneof(
  anyHistory,
  anyBillingHistory,
  fc.oneof(
    anyLimiterHistory,
    anyUpgradedHistory,
    fc.tuple(fc.noShrink(fc.noBias(fc.nat())), fc.noBias(fc.nat(16))).map((drawn) => eventHistory(...drawn)),
  ),
);
