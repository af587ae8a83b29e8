import { describe, expect, it } from "vitest";
import { NEWEST_FORMATS, Prng } from "../../../../src/base/index.ts";
import { formatDecimal, parseDecimal } from "../../../../src/state-machine/features/counters/decimal.ts";
import {
  applyPayload,
  Combiner,
  type Command,
  commandProblem,
  decodeHash,
  decodePayload,
  EMPTY_TOTALS,
  encodeHash,
  encodePayload,
  isSmallValue,
  LIMITS,
  type Operation,
  packOutcomes,
  unpackOutcomes,
  WorkingSet,
} from "../../../../src/state-machine/index.ts";
import { cases, slowCases } from "../../../support/cases.ts";
import { SMALL_KEYS, smallOperation } from "../../generators/small-commands.ts";
import { MemoryDisk } from "../../kits/memory-disk.ts";
import { bareOutcomes, NaiveModel } from "../../model/naive-model.ts";
import { SMALL_CASES } from "../../model/naive-small.ts";

class Node {
  readonly disk = new MemoryDisk();
  readonly state: WorkingSet;
  time = 1_000;

  constructor(bytesMax = 1e9) {
    this.state = new WorkingSet(this.disk, EMPTY_TOTALS, { bytesMax, seed: 1 });
  }

  apply(commands: readonly Command[]) {
    const combiner = new Combiner();
    combiner.addAll(commands);
    const payload = {
      format: NEWEST_FORMATS.payload,
      elapsed: 1,
      time: this.time,
      items: combiner.take().items,
    } as const;
    const applied = applyPayload(this.state, decodePayload(encodePayload(payload as never)), LIMITS);
    return {
      payload,
      outcomes: bareOutcomes(payload.items, unpackOutcomes(packOutcomes(applied), payload.items)),
    };
  }

  perform(...operations: readonly Operation[]) {
    return this.apply(operations.map((operation) => ({ operation }))).outcomes;
  }

  flush(): void {
    this.disk.write(this.state.beginFlush());
    this.state.endFlush();
  }
}

it("random commands on counters, Redis strings and Redis hashes give the same results, listings and change streams as the reference model", () => {
  const reached = new Set<string>();
  for (let seed = 1; seed <= slowCases(60); seed++) {
    const prng = new Prng(seed);
    const [node, model] = [new Node(prng.pick([200, 1e9])), new NaiveModel(LIMITS)];
    model.reachedInSmall = (name) => reached.add(name);
    const watched = new Map<string, bigint>();
    const sent: Command[] = [];
    for (let [entry, after] = [0, 0]; entry < 100; entry++) {
      node.time += prng.between(0, 60);
      const commands = Array.from({ length: prng.between(1, 4) }, (): Command => {
        if (sent.length > 0 && prng.chance(0.1)) return prng.pick(sent);
        if (prng.chance(0.1)) return { operation: { kind: "read", key: prng.pick(SMALL_KEYS) } };
        const operation = smallOperation(prng);
        if (prng.chance(0.7)) return { operation };
        sent.push({ operation, idempotency: { kind: "key", key: `k${sent.length}` } });
        return sent.at(-1) as Command;
      });
      const before = {
        revision: node.state.totals().revision,
        rows: SMALL_KEYS.map((key) => node.state.readKey(key)),
      };
      const { payload, outcomes } = node.apply(commands);
      expect(outcomes, `seed ${seed}, entry ${entry}`).toEqual(model.applyPayload(payload as never));
      for (const [at, key] of SMALL_KEYS.entries()) {
        const row = node.state.readKey(key);
        expect(row?.small).toBe(model.counters.get(key)?.small);
        if (row !== undefined) expect(node.state.hasIds(key)).toBe(model.counters.get(key)?.ids.length !== 0);
        if (row?.revision !== before.rows[at]?.revision)
          expect(node.state.mayHaveChanged([key], before.revision)).toBe(true);
      }
      const keys = [...model.counters.keys()].sort();
      const counters = keys.filter((key) => model.counters.get(key)?.small === undefined);
      expect(node.state.list("", undefined, 9)?.map(({ key }) => key)).toEqual(counters);
      expect(node.state.list("", undefined, 9, true)?.map(({ key }) => key)).toEqual(keys);
      expect(node.state.totals().smallValues ?? 0).toBe(keys.length - counters.length);
      if (prng.chance(0.3)) {
        const page = node.state.changes(after, 9);
        for (const { key, value, deleted } of page.changes)
          deleted ? watched.delete(key) : watched.set(key, value);
        after = page.upTo;
        expect(watched).toEqual(new Map(counters.map((key) => [key, model.counters.get(key)?.value])));
      }
      if (prng.chance(0.7)) continue;
      node.flush();
      expect(node.disk.digestOfRows()).toBe(node.state.totals().digest);
    }
  }
  expect([...reached].sort()).toEqual([...SMALL_CASES].sort());
});

it("sends no change to a watcher for a string or hash key that never was a counter", () => {
  const node = new Node();
  const set = { kind: "setSmall", key: "s", small: "stext", accepts: "all" } as const;
  node.perform(set);
  node.perform({ ...set, small: "sother" });
  node.perform({ kind: "delete", key: "s" });
  node.perform(set, { kind: "delete", key: "s" });
  expect(node.state.changes(0, 9).changes).toEqual([]);
});

it("refuses a transaction that reads strings more than 1,000 times, before it changes anything", () => {
  const node = new Node();
  const reads = (length: number) => Array.from({ length }, () => ({ kind: "read", key: "s" }) as const);
  const list = (length: number): Operation => ({
    kind: "list",
    operations: [
      { kind: "add", key: "n", by: 1n },
      { kind: "setSmall", key: "s", small: "stext" },
      ...reads(length),
    ],
  });
  expect(node.perform(list(1_001), list(1_000)).map(({ kind }) => kind)).toEqual(["refused", "done"]);
  expect(node.state.read("n")?.value).toBe(1n);
  const integers = reads(5_000).map((read) => ({ ...read, key: "n" }));
  expect(node.perform({ kind: "list", operations: integers })).toMatchObject([{ kind: "done" }]);
});

it.each([
  ["an integer encoded as a string", "s12"],
  ["a string with a character beyond one byte", "s\u0100"],
  ["a string over 4 KiB", `s${"x".repeat(4_097)}`],
  ["an empty hash", "h"],
  ["a hash field without a value", "h\0\x01a"],
  ["a hash with a truncated value", "h\0\x01a\0\x05b"],
  ["a hash with a duplicate field", "h\0\0\0\0\0\0\0\0"],
  ["neither a string nor a hash", "x"],
])("rejects a Redis value before it enters the log if it is %s", (_, small) => {
  expect(commandProblem({ operation: { kind: "setSmall", key: "s", small: small as never } })).toBeDefined();
});

it("random Redis hashes survive encoding and decoding, and validating random bytes as a hash never throws", () => {
  const prng = new Prng(1);
  const bytes = (most: number) =>
    String.fromCharCode(...Array.from({ length: prng.between(0, most) }, () => prng.between(0, 255)));
  for (let run = 0; run < cases(1_000); run++) {
    const fields = new Map(Array.from({ length: prng.between(1, 5) }, () => [bytes(3), bytes(300)]));
    expect([...decodeHash(encodeHash(fields))]).toEqual([...fields]);
    expect(isSmallValue(encodeHash(fields))).toBe(true);
    expect(() => isSmallValue(`h${bytes(8)}`)).not.toThrow();
  }
});

describe("the decimal numbers of INCRBYFLOAT, which have 17 decimal places", () => {
  const print = (text: string) => {
    const units = parseDecimal(text);
    return units === undefined ? undefined : formatDecimal(units);
  };

  const inputs = [
    ["+.50", "0.5"],
    ["-0", "0"],
    ["5.", "5"],
    ["007", "7"],
    ["1.5E3", "1500"],
    ["-12e-3", "-0.012"],
    ["0.000000000000000005", "0.00000000000000001"],
    ["-0.000000000000000004", "0"],
    ["0.999999999999999995", "1"],
    ["1e-999999999999999999999", "0"],
    ["0e999999999999999999999", "0"],
    ["1e308", "1".padEnd(309, "0")],
    ...["", ".", "e1", "1e", " 1", "1 ", "inf", "nan", "0x10", "1e309", "--1"].map((text) => [
      text,
      undefined,
    ]),
  ];
  const rows = inputs.map(([text = "", printed]) => {
    const result = printed === undefined ? "rejected as invalid" : `normalized to "${printed}"`;
    return [text, result, printed] as const;
  });

  it.each(rows)("the input %j is %s", (text, _, printed) => {
    expect(print(text)).toBe(printed);
  });

  it("parses a random double in plain or exponent notation to within rounding error", () => {
    const prng = new Prng(1);
    for (let run = 0; run < cases(2_000); run++) {
      const value = (prng.real() - 0.5) * 10 ** prng.between(-10, 25);
      const printed = print(value.toExponential()) ?? "";
      expect(Math.abs(Number(printed) - value)).toBeLessThanOrEqual(1e-17 + Math.abs(value) * 2 ** -52);
      expect([print(`${value}`), print(printed)]).toEqual([printed, printed]);
    }
  });
});
