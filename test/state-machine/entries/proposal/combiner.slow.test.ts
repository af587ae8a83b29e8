import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { INT64_MAX } from "../../../../src/base/index.ts";
import {
  applyPayload,
  Combiner,
  type Command,
  changesOf,
  decodePayload,
  encodeBundle,
  encodePayload,
  joinBundles,
  type List,
  type Outcome,
  outcomeOf,
  type Payload,
  packOutcomes,
  splitOutcomes,
  type Ticket,
  unpackOutcomes,
} from "../../../../src/state-machine/index.ts";
import { cases } from "../../../support/cases.ts";
import { anyBillingCommand, leaderPeriods } from "../../generators/billing-commands.ts";
import {
  add,
  anyCommand,
  anyPlainAdd,
  batch,
  command,
  keyed,
  OPEN,
  remove,
  SMALL,
  saidOnce,
  set,
  ticketAt,
} from "../../generators/commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

function combine(commands: readonly Command[]): { tickets: Ticket[]; payload: Payload; bytes: number } {
  const combiner = new Combiner();
  const tickets = commands.map((one) => combiner.add(one));
  const { bytes } = combiner;
  return { tickets, payload: { elapsed: 1, items: combiner.take().items }, bytes };
}

/** Commands for a period need an entry that names it. */
const IN_TIME = { format: 3, time: 150, periods: leaderPeriods(150) } as const;

/** Each command as an item of its own, in this order, in one entry. */
function applyApart(table: MemoryTable, commands: readonly Command[]): Outcome[] {
  const items = commands.map((one) => ({ kind: "command" as const, command: one }));
  const outcomes = applyPayload(table, { ...IN_TIME, elapsed: 1, items }, SMALL);
  return commands.map((_, at) => outcomeOf(outcomes, ticketAt(at)));
}

function keysOf({ operation }: Command): readonly string[] {
  return changesOf(operation).map((change) => change.key);
}

/** The commands in the order in which the payload has them. */
function inPayloadOrder(commands: readonly Command[], tickets: readonly Ticket[]): number[] {
  const ticket = (at: number): Ticket => tickets[at] as Ticket;
  return commands
    .map((_, at) => at)
    .sort((a, b) => ticket(a).item - ticket(b).item || ticket(a).offset - ticket(b).offset);
}

function withoutRevisions(outcome: Outcome): unknown {
  if (outcome.kind === "refused") return outcome;
  const results = outcome.results.map(({ revision: _, ...rest }) => rest);
  return { ...outcome, results, parts: outcome.parts?.map(withoutRevisions) };
}

const mixed = fc.array(
  fc.oneof(
    anyPlainAdd.map((one) => command(one)),
    anyCommand,
    anyBillingCommand,
  ),
  {
    minLength: 1,
    maxLength: 25,
    size: "max",
  },
);

/** Nobody can know the revision that a change will get within the entry, so nobody can build on it. */
function buildsOnRevisions({ operation }: Command): boolean {
  if (operation.kind === "list" && operation.watched !== undefined) return true;
  return changesOf(operation).some((change) => "ifRevision" in change);
}

describe("Combiner, which packs commands into a log entry and merges equal increments (adds)", () => {
  it("merges identical adds to a key across adds to other keys, and returns each add's own value", () => {
    const { tickets, payload } = combine([
      command(add("a")),
      command(add("b", 5n)),
      command(add("a")),
      command(add("a")),
      command(add("b", 5n)),
    ]);
    expect(payload).toEqual({
      elapsed: 1,
      items: [
        { kind: "run", key: "a", by: 1n, count: 3 },
        { kind: "run", key: "b", by: 5n, count: 2 },
      ],
    });
    const outcomes = applyPayload(new MemoryTable(), payload, SMALL);
    const values = tickets.map((ticket) => outcomeOf(outcomes, ticket));
    expect(values.map((one) => one.kind === "done" && one.results[0])).toEqual([
      { key: "a", value: 1n, revision: 1, changed: true },
      { key: "b", value: 5n, revision: 4, changed: true },
      { key: "a", value: 2n, revision: 2, changed: true },
      { key: "a", value: 3n, revision: 3, changed: true },
      { key: "b", value: 10n, revision: 5, changed: true },
    ]);
  });

  it.each([
    ["an add of a different amount", command(add("a", 2n))],
    ["an add of 0", command(add("a", 0n))],
    ["an add with a maximum", command(add("a", 1n, { max: 9n }))],
    ["an add with a deduplication ID", command(add("a", 1n, { once: "m" }))],
    ["an add with an idempotency key", command(add("a"), keyed("k"))],
    ["a set", command(set("a", 7n))],
    ["a delete", command(remove("a"))],
    ["a batch that touches the key", command(batch(add("b"), add("a")))],
    ["a batch that touches it twice", command(saidOnce([add("b"), add("a"), add("a")]))],
  ])("stops merging adds to a key after %s", (_, between) => {
    const { payload, tickets } = combine([command(add("a")), between, command(add("a"))]);
    expect(payload.items).toHaveLength(3);
    expect(tickets).toMatchObject([
      { item: 0, offset: 0 },
      { item: 1, offset: 0 },
      { item: 2, offset: 0 },
    ]);
  });

  it("keeps two adds of 0 to one key as separate commands, and neither changes the counter or its revision", () => {
    const { payload, tickets } = combine([command(add("a", 0n)), command(add("a", 0n))]);
    expect(payload.items.map(({ kind }) => kind)).toEqual(["command", "command"]);
    const outcomes = applyPayload(new MemoryTable(), payload, SMALL);
    expect(tickets.map((ticket) => outcomeOf(outcomes, ticket))).toMatchObject([
      { results: [{ value: 0n, revision: 0, changed: false }] },
      { results: [{ value: 0n, revision: 0, changed: false }] },
    ]);
  });

  it.each([
    ["a batch on other keys", command(batch(add("b"), add("c")))],
    ["a write to another key", command(set("b", 1n), keyed("k"))],
    ["the opening of a session", command(OPEN)],
  ])("keeps merging adds to a key across %s", (_, between) => {
    const { payload } = combine([command(add("a")), between, command(add("a"))]);
    expect(payload.items[0]).toEqual({ kind: "run", key: "a", by: 1n, count: 2 });
    expect(payload.items).toHaveLength(2);
  });

  it("is empty after take() has returned its commands, and does not merge later adds into those commands", () => {
    const combiner = new Combiner();
    expect(combiner.isEmpty).toBe(true);
    combiner.add(command(add("a")));
    combiner.add(command(add("a")));
    expect([combiner.isEmpty, combiner.commands]).toEqual([false, 2]);
    const first = combiner.take();
    expect([combiner.isEmpty, combiner.commands, combiner.bytes]).toEqual([true, 0, 0]);
    expect(combiner.add(command(add("a")))).toEqual({ item: 0, offset: 0 });
    expect(combiner.take()).toEqual({
      items: [{ kind: "run", key: "a", by: 1n, count: 1 }],
      commands: 1,
      bytes: expect.any(Number),
    });
    expect(first.items).toEqual([{ kind: "run", key: "a", by: 1n, count: 2 }]);
  });

  it("refuses a merged add that overflows with COUNTER_OVERFLOW, and applies the adds before it", () => {
    const { tickets, payload } = combine([
      command(set("a", INT64_MAX - 1n)),
      command(add("a")),
      command(add("b")),
      command(add("a")),
    ]);
    const outcomes = applyPayload(new MemoryTable(), payload, SMALL);
    expect(tickets.map((ticket) => outcomeOf(outcomes, ticket))).toMatchObject([
      { kind: "done" },
      { kind: "done", results: [{ value: INT64_MAX }] },
      { kind: "done", results: [{ key: "b", value: 1n }] },
      { kind: "refused", code: "COUNTER_OVERFLOW", position: 0, replayed: false },
    ]);
  });

  it("moves a command ahead of an earlier command only if it is an add, and the earlier command does not touch its key", async () => {
    await fc.assert(
      fc.property(mixed, (commands) => {
        const order = inPayloadOrder(commands, combine(commands).tickets);
        for (const [later, second] of order.entries()) {
          for (const first of order.slice(0, later)) {
            if (first < second) continue;
            // The payload has `first` before `second`, which came in before it.
            const moved = commands[first] as Command;
            expect(moved.operation.kind).toBe("add");
            expect(moved.idempotency).toBeUndefined();
            expect(keysOf(commands[second] as Command)).not.toContain(keysOf(moved)[0]);
          }
        }
      }),
      { numRuns: cases(300) },
    );
  });

  it("gives the same outcomes and state as applying its reordered commands one by one", async () => {
    await fc.assert(
      fc.property(mixed, mixed, (before, commands) => {
        const table = new MemoryTable();
        applyApart(table, before);
        const apart = table.clone();
        const { tickets, payload } = combine(commands);
        const combined = applyPayload(table, decodePayload(encodePayload({ ...payload, ...IN_TIME })), SMALL);
        const order = inPayloadOrder(commands, tickets);
        const expected = applyApart(
          apart,
          order.map((at) => commands[at] as Command),
        );
        for (const [position, at] of order.entries()) {
          expect(outcomeOf(combined, tickets[at] as Ticket)).toEqual(expected[position]);
        }
        expect(table.totals()).toEqual(apart.totals());
        expect([...table.counters()]).toEqual([...apart.counters()]);
      }),
      { numRuns: cases(500) },
    );
  });

  it("stops merging adds to a key after a transaction that reads or watches the key", () => {
    const lists: readonly List[] = [
      { kind: "list", operations: [{ kind: "read", key: "a" }] },
      { kind: "list", operations: [], watched: [{ key: "a", revision: 1 }] },
    ];
    for (const list of lists) {
      const { payload } = combine([command(add("a")), command(list), command(add("a"))]);
      expect(payload.items.map(({ kind }) => kind)).toEqual(["run", "command", "run"]);
    }
  });

  it("stops merging adds to all keys after an add to a per-period counter, whose key is not known yet", () => {
    const { payload } = combine([
      command(add("a:1")),
      command(add("a", 1n, { per: "day utc" })),
      command(add("a:1")),
    ]);
    expect(payload.items.map(({ kind }) => kind)).toEqual(["run", "command", "run"]);
  });

  it("gives each command the same outcome as in arrival order, apart from revision numbers", async () => {
    await fc.assert(
      fc.property(mixed, mixed, (before, all) => {
        const commands = all.filter((one) => !buildsOnRevisions(one));
        const table = new MemoryTable();
        applyApart(table, before);
        const apart = table.clone();
        const { tickets, payload } = combine(commands);
        const outcomes = applyPayload(table, { ...payload, ...IN_TIME }, SMALL);
        const mine = tickets.map((ticket) => outcomeOf(outcomes, ticket));
        const arrived = applyApart(apart, commands);
        expect(mine.map(withoutRevisions)).toEqual(arrived.map(withoutRevisions));
        for (const { key, value } of apart.counters()) expect(table.counter(key)?.value).toBe(value);
        const { revision, counters, rememberedKeys, sessions } = apart.totals();
        expect(table.totals()).toMatchObject({ revision, counters, rememberedKeys, sessions });
      }),
      {
        numRuns: cases(500),
        examples: [[[], [add("a"), batch(add("a")), add("a")].map((one) => command(one))]],
      },
    );
  });

  it("never gives two counters the same revision, and each counter's revisions increase", async () => {
    await fc.assert(
      fc.property(mixed, (all) => {
        const commands = all.filter(({ idempotency: once }) => once === undefined);
        const { tickets, payload } = combine(commands);
        const outcomes = applyPayload(new MemoryTable(), { ...payload, ...IN_TIME }, SMALL);
        const latest = new Map<string, number>();
        const holders = new Map<number, string>();
        for (const ticket of tickets) {
          const outcome = outcomeOf(outcomes, ticket);
          if (outcome.kind === "refused") continue;
          const inThis = new Map<string, number>();
          for (const { key, revision } of outcome.results.filter(({ changed }) => changed)) {
            expect(inThis.get(key) ?? revision).toBe(revision);
            if (!inThis.has(key)) expect(revision).toBeGreaterThan(latest.get(key) ?? 0);
            inThis.set(key, revision);
            expect(holders.get(revision) ?? key).toBe(key);
            holders.set(revision, key);
            latest.set(key, revision);
          }
        }
      }),
      { numRuns: cases(300) },
    );
  });

  it("estimates over 48 bytes for each of a batch's 1,000 identical changes, although their encoding stores the change once", () => {
    const repeating = saidOnce(Array.from({ length: 1_000 }, () => add("a")));
    for (const operation of [repeating, { kind: "list", operations: [repeating] } as const])
      expect(combine([{ operation }]).bytes).toBeGreaterThan(48_000);
  });

  it("never underestimates the encoded size of the payload, apart from its header", async () => {
    await fc.assert(
      fc.property(mixed, (commands) => {
        const { payload, bytes } = combine(commands);
        expect(encodePayload(payload).length).toBeLessThanOrEqual(bytes + 24);
      }),
      { numRuns: cases(300) },
    );
  });

  it("returns each command its own outcome when several encoded batches are joined into one log entry", async () => {
    await fc.assert(
      fc.property(fc.array(mixed, { minLength: 1, maxLength: 4 }), (bundles) => {
        const parts = bundles.map((commands) => {
          const combiner = new Combiner();
          const tickets = commands.map((one) => combiner.add(one));
          return { commands, tickets, combined: combiner.take() };
        });
        const encoded = parts.map(({ combined }) => structuredClone(encodeBundle(combined)));
        const head = { ...IN_TIME, elapsed: 1 };
        const entry = joinBundles(head, encoded);
        expect(entry).toEqual(
          encodePayload({ ...head, items: parts.flatMap(({ combined }) => combined.items) }),
        );
        const packed = packOutcomes(applyPayload(new MemoryTable(), decodePayload(entry), SMALL));
        const slices = splitOutcomes(
          packed,
          encoded.map(({ items }) => items),
        );
        const answers = parts.flatMap(({ commands, tickets, combined }, part) => {
          const own = unpackOutcomes(structuredClone(slices[part] ?? packed), combined.items);
          return inPayloadOrder(commands, tickets).map((at) => ({
            one: commands[at] as Command,
            outcome: outcomeOf(own, tickets[at] as Ticket),
          }));
        });
        const apart = applyApart(
          new MemoryTable(),
          answers.map(({ one }) => one),
        );
        expect(answers.map(({ outcome }) => outcome)).toEqual(apart);
      }),
      { numRuns: cases(300) },
    );
  });
});
