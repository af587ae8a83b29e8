import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { INT64_MAX } from "../../../../src/base/index.ts";
import { encodingProblem } from "../../../../src/state-machine/entries/operations/codec.ts";
import {
  applyPayload,
  type Change,
  Combiner,
  type Command,
  commandProblem,
  decodePayload,
  EXPIRY_MS_MAX,
  encodePayload,
  InvalidCommand,
  LIST_MAX,
  type Operation,
} from "../../../../src/state-machine/index.ts";
import { cases, ownSeed } from "../../../support/cases.ts";
import {
  add,
  apply,
  batch,
  command,
  expire,
  item,
  keyed,
  OPEN,
  place,
  set,
  WIDE,
} from "../../generators/commands.ts";
import {
  extremeBillingCommand,
  extremeCommand,
  extremeErasureCommand,
  extremeLimiterCommand,
  extremePeriodCommand,
  extremePlanCommand,
  extremeProposingCommand,
} from "../../generators/extreme-commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

const UNDECODABLE: readonly (readonly [string, Command])[] = [
  ["a negative TTL", command(add("a", 1n, { expiry: { afterMs: -2_000 } }))],
  ["an expiry after all dates", command(expire("a", { at: EXPIRY_MS_MAX + 1 }))],
  ["an expiry that is not a number", command(expire("a", { at: Number.NaN }))],
  ["a maximum beyond 64 bits", command(add("a", 1n, { max: INT64_MAX + 1n }))],
  ["a revision beyond 2^53", command(set("a", 1n, 2 ** 53))],
  ["a saturating add without a limit", command(add("a", 1n, { saturate: true }))],
  ["a hold without an ID", command(add("a", 1n, { expiry: { afterMs: 1, holds: true } }))],
  ["an empty batch", command(batch())],
  ["a negative sequence number in a session", command(add("a"), place(1, -1))],
  [
    "a negative expiry time inside a transaction",
    command({ kind: "list", operations: [add("b"), expire("a", { at: -1 })] }),
  ],
];

describe("an invalid command that the decoder of log entries would reject", () => {
  it.each(UNDECODABLE)("does not enter the log: %s", (_, invalid) => {
    const combiner = new Combiner();
    expect(() => combiner.add(invalid)).toThrow(InvalidCommand);
    expect(combiner.take()).toEqual({ items: [], commands: 0, bytes: 0 });
  });

  it.each([
    ["random basic commands with extreme values", extremeCommand],
    ["random billing commands with extreme values", extremeBillingCommand],
    ["random limiter commands with extreme values", extremeLimiterCommand],
    ["random per-period changes with extreme values", extremePeriodCommand],
    ["random limit checks that carry their billing period, with extreme values", extremeProposingCommand],
    ["random plans, grants and slots with extreme values", extremePlanCommand],
    ["random erasures and new expiries with extreme values", extremeErasureCommand],
  ])("is detected by validation, with the same reason as the decoder gives: %s", async (_, anyCommand) => {
    const names = ["day utc", "hour asia/tokyo"].flatMap((per) => [per, `previous ${per}`]);
    const periods = new Map(names.map((name) => [name, { name: "1", until: 1 }]));
    await fc.assert(
      fc.property(anyCommand, (one) => {
        const entry = encodePayload({
          format: 3,
          elapsed: 0,
          periods,
          items: [{ kind: "command", command: one }],
        });
        const [decoded] = decodePayload(entry).items;
        expect(encodingProblem(one)).toBe(decoded?.kind === "invalid" ? decoded.reason : undefined);
      }),
      { seed: ownSeed(20_261_225), numRuns: cases(10_000) },
    );
  });

  it.each(UNDECODABLE)(
    "is refused without affecting the other commands if it is already in the log: %s",
    (_, invalid) => {
      const items = [item(add("a", 2n)), { kind: "command", command: invalid } as const, item(add("a", 3n))];
      const table = new MemoryTable();
      const entry = encodePayload({ format: 2, elapsed: 7, time: 1_000, items });
      expect(applyPayload(table, decodePayload(entry), WIDE)).toMatchObject([
        { outcome: { results: [{ value: 2n }] } },
        { outcome: { kind: "refused", code: "INVALID_BODY" } },
        { outcome: { results: [{ value: 5n }] } },
      ]);
      expect(table.totals()).toMatchObject({ time: 1_000, logTime: 7, counters: 1, revision: 2 });
    },
  );
});

describe("a command with a key, ID or amount that state.db cannot store", () => {
  it.each<[string, Operation]>([
    ["an increment by an amount beyond 64 bits", add("a", 2n ** 64n)],
    ["a line break in a key", add("a\nb")],
    ["half a surrogate pair in a key", batch(add("a"), set("\ud800", 1n))],
    ["a control character in a deduplication ID", add("a", 1n, { once: "\u0001" })],
    ["an empty watched key", { kind: "list", operations: [], watched: [{ key: "", revision: 0 }] }],
  ])("does not enter the log: %s", (_, operation) => {
    expect(() => new Combiner().add(command(operation))).toThrow(InvalidCommand);
  });
});

describe("the maximum number of operations in a transaction", () => {
  it("is not exceeded by 11 MSETNX of 1,000 keys, which count as one operation each, but is by 11 batches of 1,000 increments", () => {
    const keys = Array.from({ length: 1_000 }, (_, at) => `${at}`);
    const eleven = (changes: Change[]): Command =>
      command({ kind: "list", operations: Array.from({ length: 11 }, () => ({ kind: "batch", changes })) });
    expect(commandProblem(eleven(keys.map((key) => set(key, 1n, 0))))).toBeUndefined();
    expect(commandProblem(eleven(keys.map((key) => add(key))))).toBeMessage("list too long", LIST_MAX);
  });

  it("counts a Redis INCREX with PERSIST (an increment and a TTL removal) as one operation, not as two", () => {
    const persisting = { kind: "batch", changes: [add("a"), expire("a", undefined)] } as const;
    const of = (length: number): Command =>
      command({ kind: "list", operations: Array.from({ length }, () => persisting) });
    expect(commandProblem(of(LIST_MAX))).toBeUndefined();
    expect(commandProblem(of(LIST_MAX + 1))).toBeMessage("list too long", LIST_MAX);
  });
});

describe("two different operations with the same idempotency key and colliding request fingerprints", () => {
  const list: Operation = { kind: "list", operations: [add("a")] };
  const shapes = [add("a"), batch(add("a"), add("b")), list, OPEN, { kind: "setting", name: "s", value: "" }];
  const pairs = (shapes as Operation[]).flatMap((first) =>
    (shapes as Operation[])
      .filter((second) => second !== first && second.kind !== "setting")
      .map((second) => [first.kind, second.kind, first, second] as const),
  );

  it.each(pairs)(
    "are told apart, and the second is refused with IDEMPOTENCY_KEY_REUSED: %s, then %s",
    (_, __, first, second) => {
      const [table, other] = [new MemoryTable(), new MemoryTable()];
      apply(table, first, { once: keyed("k") });
      apply(other, second, { once: keyed("k") });
      const [row, colliding] = [table.outcome("k"), other.outcome("k")];
      if (row === undefined || colliding === undefined) return expect.fail("both outcomes are remembered");
      table.outcomeRows.delete(row);
      table.outcomeRows.add({ ...row, serial: row.serial + 1, fingerprint: colliding.fingerprint });
      expect(apply(table, second, { once: keyed("k") })).toMatchObject({ code: "IDEMPOTENCY_KEY_REUSED" });
    },
  );
});
