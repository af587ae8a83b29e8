/** Shorthand for commands, and generators of them. */

import { isDeepStrictEqual } from "node:util";
import * as fc from "fast-check";
import { INT64_MAX, INT64_MIN } from "../../../src/base/index.ts";
import {
  type Add,
  applyPayload,
  type Batch,
  type Change,
  type Command,
  decodePayload,
  type ExpectedRevision,
  type Expiry,
  type IdempotencyToken,
  type Item,
  type ItemOutcome,
  isListed,
  type Limits,
  type List,
  type Operation,
  type Outcome,
  outcomeOf,
  type Payload,
  type Period,
  type SetExpiry,
  type SetSetting,
  type SetValue,
  type Ticket,
  type WorkingSet,
} from "../../../src/state-machine/index.ts";
import type { MemoryTable } from "../kits/memory-table.ts";

/** Limits that tests reach. */
export const SMALL: Limits = {
  windowMs: 100,
  floorMs: 20,
  capacity: 3,
  sessionsMax: 2,
  sessionPendingMax: 3,
  sessionBytesMax: 100,
  idsRemoved: 1,
  expiredRemoved: 1_000,
};

/** Limits that tests never reach. */
export const WIDE: Limits = {
  ...SMALL,
  windowMs: 1e9,
  capacity: 1e9,
  sessionsMax: 1e9,
  sessionPendingMax: 1e9,
  sessionBytesMax: 1e9,
};

export function add(key: string, by: bigint = 1n, rest: Partial<Add> = {}): Add {
  return { kind: "add", key, by, ...rest };
}

export function set(key: string, value: bigint, ifRevision?: number | "any"): Change {
  return ifRevision === undefined ? { kind: "set", key, value } : { kind: "set", key, value, ifRevision };
}

export function expire(key: string, expiry: Expiry | undefined, ifRevision?: ExpectedRevision): SetExpiry {
  return { kind: "expire", key, expiry, ...(ifRevision === undefined ? {} : { ifRevision }) };
}

export function remove(key: string, ifRevision?: number | "any"): Change {
  return ifRevision === undefined ? { kind: "delete", key } : { kind: "delete", key, ifRevision };
}

export function batch(...changes: Change[]): Operation {
  return { kind: "batch", changes };
}

export function setting(
  name: string,
  value: string | undefined,
  rest: Pick<SetSetting, "ifAbsent" | "ifValue"> = {},
): SetSetting {
  return { kind: "setting", name, value, ...rest };
}

export const OPEN: Operation = { kind: "openSession" };

export function keyed(key: string): IdempotencyToken {
  return { kind: "key", key };
}

export function place(session: number, seq: number, firstUnanswered: number = 0): IdempotencyToken {
  return { kind: "session", session, seq, firstUnanswered };
}

export function command(operation: Operation, once?: IdempotencyToken): Command {
  return once === undefined ? { operation } : { operation, idempotency: once };
}

export function asRetry<T extends Command>(first: T): T {
  return first.idempotency ? { ...first, idempotency: { ...first.idempotency, isRetry: true } } : first;
}

/** Marks every third item of a history as a retry. */
export function withRetries(history: readonly Payload[]): Payload[] {
  let count = 0;
  const mark = (one: Item): Item =>
    one.kind === "command" && ++count % 3 === 0 ? { ...one, command: asRetry(one.command) } : one;
  return history.map((payload) => ({ ...payload, items: payload.items.map(mark) }));
}

export function item(operation: Operation, once?: IdempotencyToken): Item {
  return { kind: "command", command: command(operation, once) };
}

/** The ticket of a command that is not in a run. */
export function ticketAt(at: number): Ticket {
  return { item: at, offset: 0 };
}

/** Applies one command in an entry of its own. */
export function apply(
  table: WorkingSet,
  operation: Operation,
  rest: { readonly once?: IdempotencyToken; readonly elapsed?: number; readonly limits?: Limits } = {},
): Outcome {
  const payload = { elapsed: rest.elapsed ?? 0, periods: periodsAt(0), items: [item(operation, rest.once)] };
  return outcomeOf(applyPayload(table, payload, rest.limits ?? SMALL), ticketAt(0));
}

export function pass(table: WorkingSet, elapsed: number, limits: Limits = SMALL): ItemOutcome[] {
  return applyPayload(table, { elapsed, items: [] }, limits);
}

/** Decodes a payload that must have no invalid item. */
export function decodeValid(bytes: Uint8Array): Payload {
  const payload = decodePayload(bytes);
  const items = payload.items.map((one) => {
    if (one.kind === "invalid") throw new Error(`the log has an invalid command: ${one.reason}`);
    return one;
  });
  return { ...payload, items };
}

/** The contents of a table as plain data in a fixed order. */
export function seen(table: MemoryTable): unknown {
  const counters = [...table.counters()].sort((a, b) => (a.key < b.key ? -1 : 1));
  return { counters, totals: table.totals(), rows: table.digestOfRows() };
}

const value64: fc.Arbitrary<bigint> = fc.oneof(
  { weight: 6, arbitrary: fc.bigInt({ min: -3n, max: 3n }) },
  { weight: 1, arbitrary: fc.constantFrom(INT64_MAX, INT64_MIN, INT64_MAX - 1n, INT64_MIN + 1n) },
  { weight: 1, arbitrary: fc.bigInt({ min: INT64_MIN, max: INT64_MAX }) },
);

const key = fc.constantFrom("a", "b", "c");
const revision = half(
  fc.oneof({ weight: 4, arbitrary: fc.nat(12) }, { weight: 1, arbitrary: fc.constant("any" as const) }),
);

/** A plain add, which may become part of a run. */
export const anyPlainAdd: fc.Arbitrary<Add> = fc
  .tuple(key, fc.constantFrom(1n, 1n, 1n, 2n, -1n, INT64_MAX, INT64_MIN, 2n ** 62n))
  .map(([k, by]) => add(k, by));

function half<T>(arbitrary: fc.Arbitrary<T>): fc.Arbitrary<T | undefined> {
  return fc.option(arbitrary, { nil: undefined, freq: 2 });
}

/** Of payloads whose times lie close together. */
const anyExpiry: fc.Arbitrary<Expiry> = fc.oneof(
  fc.nat(200).map((at) => ({ at })),
  fc.nat(60).map((afterMs) => ({ afterMs })),
);

/** Of all histories: one that is over at 80, and one that is over at 90. */
const PERIODS: readonly (readonly [string, Period, Period])[] = [
  ["day utc", { name: "1", until: 80 }, { name: "2", until: 500 }],
  ["day asia/tokyo", { name: "1", until: 90 }, { name: "2", until: 500 }],
];

export function periodsAt(time: number): ReadonlyMap<string, Period> {
  return new Map(PERIODS.map(([per, first, second]) => [per, time < first.until ? first : second]));
}

const anyAdd: fc.Arbitrary<Add> = fc
  .tuple(
    key,
    value64,
    half(value64),
    half(value64),
    half(fc.constantFrom("m", "n", "o")),
    fc.boolean(),
    fc.tuple(
      half(anyExpiry),
      fc.boolean(),
      fc.option(fc.constantFrom("day utc", "day asia/tokyo"), { nil: undefined }),
    ),
  )
  .map(([k, by, min, max, once, saturate, [expiry, renews, per]]) =>
    add(k, by, {
      ...(per === undefined ? {} : { per }),
      ...(expiry === undefined
        ? {}
        : {
            expiry: {
              ...expiry,
              ...(renews ? { renews } : {}),
              // Two of three members that could be held are.
              ...(once === undefined || once === "o" ? {} : { holds: true as const }),
            },
          }),
      ...(saturate && (min ?? max) !== undefined ? { saturate } : {}),
      ...(min === undefined ? {} : { min }),
      ...(max === undefined ? {} : { max }),
      ...(once === undefined ? {} : { once }),
    }),
  );

export const anyChange: fc.Arbitrary<Change> = fc.oneof(
  { weight: 4, arbitrary: anyPlainAdd },
  { weight: 4, arbitrary: anyAdd },
  { weight: 2, arbitrary: fc.tuple(key, value64, revision).map(([k, v, r]) => set(k, v, r)) },
  { weight: 1, arbitrary: fc.tuple(key, revision).map(([k, r]) => remove(k, r)) },
  {
    weight: 1,
    arbitrary: fc.tuple(key, value64, revision, half(anyExpiry)).map(([k, v, r, expiry]): Change => {
      const rest = expiry === undefined ? { keepExpiry: true as const } : { expiry };
      return { ...set(k, v, r), ...rest } as SetValue;
    }),
  },
  {
    weight: 1,
    arbitrary: fc
      .tuple(
        key,
        half(anyExpiry),
        revision,
        half(fc.constantFrom("none", "some", "later", "earlier", "sooner")),
      )
      .map(([k, expiry, r, ifExpiry]) => ({
        ...expire(k, expiry, r),
        ...(ifExpiry === undefined ? {} : { ifExpiry }),
      })),
  },
  {
    weight: 1,
    arbitrary: anyAdd.map(({ once: _, expiry, ...rest }): Add => {
      const { holds: __, ...lasting } = expiry ?? { afterMs: 0 };
      return { ...rest, strict: true, ...(expiry === undefined ? {} : { expiry: lasting }) };
    }),
  },
  {
    weight: 1,
    arbitrary: fc
      .tuple(key, fc.constantFrom("m", "n", "o"), fc.boolean())
      .map(([k, id, confirms]): Change => ({ kind: "resolveHold", key: k, id, confirms })),
  },
);

/** Some are too long. */
const anySetting: fc.Arbitrary<SetSetting> = fc
  .tuple(
    fc.constantFrom("s", "t", "u", "u".repeat(256)),
    half(fc.constantFrom("1", "2", "", "v".repeat(4_097))),
    fc.boolean(),
  )
  .map(([name, value, ifAbsent]) => setting(name, value, ifAbsent ? { ifAbsent } : {}));

export const anyOperation: fc.Arbitrary<Operation> = fc.oneof(
  { weight: 6, arbitrary: anyChange },
  {
    weight: 2,
    arbitrary: fc
      .tuple(fc.array(anyChange, { minLength: 1, maxLength: 5 }), fc.boolean())
      .map(([list, once]) => (once ? saidOnce(list) : batch(...list))),
  },
  {
    weight: 2,
    arbitrary: fc
      .tuple(fc.array(anyPlainAdd, { minLength: 1, maxLength: 8 }), fc.boolean())
      .map(([list, once]) => (once ? saidOnce(list) : batch(...list))),
  },
  { weight: 1, arbitrary: fc.constant(OPEN) },
  { weight: 1, arbitrary: anySetting },
);

const anyWatched = fc.record({ key, revision: fc.nat(12) });

/** Half of them watch a counter, which rarely has that revision. */
const anyList: fc.Arbitrary<List> = fc
  .tuple(
    fc.array(
      fc.oneof(
        { weight: 4, arbitrary: anyChange },
        { weight: 2, arbitrary: key.map((k) => ({ kind: "read" as const, key: k })) },
        {
          weight: 1,
          arbitrary: fc.array(anyChange, { minLength: 1, maxLength: 3 }).map((list) => saidOnce(list)),
        },
      ),
      { maxLength: 5 },
    ),
    half(fc.array(anyWatched, { minLength: 1, maxLength: 2 })),
  )
  .map(([operations, watched]) => ({
    kind: "list",
    operations,
    ...(watched === undefined ? {} : { watched }),
  }));

const anyOnce: fc.Arbitrary<IdempotencyToken> = fc.oneof(
  fc.constantFrom("k1", "k2", "k3", "k4", "k5").map(keyed),
  fc.tuple(fc.integer({ min: 1, max: 4 }), fc.nat(6), fc.nat(4)).map(([s, n, first]) => place(s, n, first)),
);

export const anyCommand: fc.Arbitrary<Command> = fc
  .tuple(
    fc.oneof({ weight: 6, arbitrary: anyOperation }, { weight: 1, arbitrary: anyList }),
    fc.option(anyOnce, { nil: undefined, freq: 3 }),
  )
  .map(([operation, once]) => command(operation, once));

const anyRun: fc.Arbitrary<Item> = fc
  .tuple(anyPlainAdd, fc.integer({ min: 1, max: 5 }))
  .map(([one, count]) => ({ kind: "run" as const, key: one.key, by: one.by, count }));

export const anyItem: fc.Arbitrary<Item> = fc.oneof(
  { weight: 3, arbitrary: anyCommand.map((one): Item => ({ kind: "command", command: one })) },
  { weight: 1, arbitrary: anyRun },
);

/** Entries of the first format have no time, and so no periods. */
function withoutPeriod(one: Item): Item {
  if (one.kind === "run" || one.command.operation.kind === "openSession") return one;
  const { operation, idempotency: once } = one.command;
  if (operation.kind === "list" || operation.kind === "read") return item(OPEN, once);
  if (!isListed(operation)) return one;
  const strip = (change: Change): Change => {
    if (change.kind !== "add") return change;
    const { per: _, ...rest } = change;
    return rest;
  };
  if (operation.kind !== "batch") return item(strip(operation), once);
  const { changes, order } = operation;
  const all = order === undefined ? changes : [...order].map((at) => changes[at] as Change);
  const stripped = all.map(strip);
  return item(order === undefined ? { kind: "batch", changes: stripped } : saidOnce(stripped), once);
}

/** Payloads in order. Half of the items come from a small set, so that there are retries and reused keys. */
export const anyHistory: fc.Arbitrary<readonly (Payload & { items: Item[] })[]> = fc
  .array(anyItem, { minLength: 1, maxLength: 6, size: "max" })
  .chain((few) =>
    fc.array(
      fc
        .record({
          later: fc.option(fc.record({ format: fc.constant(2 as const), time: fc.nat(200) }), {
            nil: undefined,
          }),
          elapsed: fc.oneof(fc.nat(3), fc.nat(60)),
          items: fc.array(fc.oneof(anyItem, fc.constantFrom(...few)), { maxLength: 6, size: "max" }),
        })
        .map(({ later, elapsed, items }) =>
          later === undefined
            ? { elapsed, items: items.map(withoutPeriod) }
            : { ...later, periods: periodsAt(later.time), elapsed, items },
        ),
      { maxLength: 12, size: "max" },
    ),
  );

/** The same batch, with repeated changes written once. */
export function saidOnce(changes: readonly Change[]): Batch {
  const distinct: Change[] = [];
  const order = changes.map((change) => {
    const known = distinct.findIndex((one) => isDeepStrictEqual(one, change));
    return known >= 0 ? known : distinct.push(change) - 1;
  });
  if (distinct.length === changes.length) return { kind: "batch", changes };
  return { kind: "batch", changes: distinct, order: Uint16Array.from(order) };
}
