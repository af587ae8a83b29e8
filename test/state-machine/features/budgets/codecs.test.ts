import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { INT64_MAX, LABEL_NAME } from "../../../../src/base/index.ts";
import { fingerprintOf } from "../../../../src/state-machine/entries/operations/all.ts";
import { decodeOutcome, encodeOutcome } from "../../../../src/state-machine/entries/retries/outcome-codec.ts";
import {
  commandProblem,
  commandVersion,
  definitionOf,
  fromLabels,
  labelValueProblem,
  type Operation,
  type Outcome,
  packOutcomes,
  toLabels,
  unpackOutcomes,
} from "../../../../src/state-machine/index.ts";
import { item } from "../../generators/commands.ts";
import { check, putPolicy } from "../../generators/limiter-commands.ts";
import { packOperation, unpackOperation } from "../../kits/operation-bytes.ts";
import { budget, call, SETTINGS } from "./node.ts";

const SEEDED = { seed: 1, numRuns: 100 };

const anyName = fc.oneof(fc.constantFrom("a", "a1", "a_", "z".repeat(32)), fc.stringMatching(LABEL_NAME));
const anyValue = fc
  .oneof(
    fc.constantFrom("=", "a=b:c", "\ufeffx", "é".repeat(32)),
    fc.string({ unit: "binary", maxLength: 16 }),
  )
  .filter((value) => labelValueProblem(value) === undefined);
const anyValues = fc.dictionary(anyName, fc.option(anyValue), {
  minKeys: 1,
  maxKeys: 5,
  noNullPrototype: true,
});
const anyAmount = fc.bigInt(0n, INT64_MAX);
const anyBudgetName = fc.oneof(
  fc.constant("total"),
  fc.tuple(anyName, anyValue).map((pair) => pair.join("=")),
);
const anySettings = fc.record({
  max: anyAmount,
  notifyAt: fc.constantFrom(undefined, [80], [991, 992, 993, 994, 995, 996, 997, 998, 999, 1_000]),
  fullSubject: fc.option(anyValue, { nil: undefined }),
});

const anyOperation: fc.Arbitrary<Operation> = fc.oneof(
  fc.tuple(anyValues, anyValues).map(([a, b]) => {
    const limits = [call(1n, a), call(2n, b), call(3n, {})].flatMap(({ limits }) => limits);
    return check(...limits.flatMap((limit) => [limit, limit]));
  }),
  fc.tuple(anyBudgetName, fc.option(anySettings, { nil: undefined })).map((fields) => budget(...fields)),
  fc.uniqueArray(anyName, { minLength: 1, maxLength: 5 }).chain((labels) =>
    fc.constantFrom(putPolicy("p", { ...SETTINGS, labels }), {
      ...putPolicy("p", undefined),
      patch: { labels },
    }),
  ),
);

describe("an operation with labels or a budget", () => {
  it("survives its encoding, and stays within its estimated size", async () => {
    const property = fc.property(anyOperation, (operation) => {
      const bytes = packOperation(operation);
      expect(unpackOperation(bytes)).toEqual(operation);
      expect(bytes.length).toBeLessThanOrEqual(definitionOf(operation).bytes(operation));
      expect(commandProblem({ operation })).toBeUndefined();
    });
    await fc.assert(property, SEEDED);
  });

  it.each([
    ["no label", []],
    ["six labels", ["a=1", "b=1", "c=1", "d=1", "e=1", "f=1"]],
    ["unsorted labels", ["b=1", "a=1"]],
    ["a name twice", ["a=1", "a=2"]],
    ["a label without a value", ["ab"]],
    ["a capital in a name", ["A=1"]],
    ["a value of 65 bytes", [`a=x${"é".repeat(32)}`]],
    ["a line break in a value", ["a=1\nb=2"]],
    ["half of a surrogate pair", ["a=\ud800"]],
  ])("is not admitted with %s", (_, labels) => {
    expect(
      commandProblem({ operation: check({ policy: "p", subject: "s", cost: 1n, labels }) }),
    ).toBeDefined();
  });

  it.each([
    ["a budget without a value", budget("key=", undefined)],
    ["a negative budget", budget("total", { max: -1n })],
    ["a policy with an empty list", putPolicy("p", { ...SETTINGS, labels: [] })],
    ["a policy with a name twice", putPolicy("p", { ...SETTINGS, labels: ["a", "a"] })],
    ["a rate limit with a list", putPolicy("p", { max: 1n, windowMs: 1, labels: ["a"] })],
  ])("is not admitted as %s", (_, operation) => {
    expect(commandProblem({ operation })).toBeDefined();
  });

  it("needs cluster version 14 to keep a budget's notifyAt, and has the fingerprint of version 13", () => {
    const replacing = budget("total", { max: 1n });
    const operation = { ...replacing, keepsNotifyAt: true } as const;
    expect(unpackOperation(packOperation(operation))).toEqual(operation);
    expect(commandVersion({ operation })).toBe(14);
    expect(fingerprintOf(operation)).toBe(fingerprintOf(replacing));
  });

  it("has a fingerprint that depends on each label and setting", () => {
    const operations = [
      ...[{}, { a: null }, { a: "1" }, { a: "1", b: "2" }, { a: "1 b=2" }].map((values) => call(1n, values)),
      ...[undefined, { max: 1n }, { max: 2n }, { max: 1n, notifyAt: [1] }].map((one) => budget("total", one)),
      budget("a=1", undefined),
      budget("total", undefined, "other"),
    ];
    expect(new Set(operations.map(fingerprintOf)).size).toBe(operations.length);
  });
});

it("labels convert to an object and back", async () => {
  const property = fc.property(fc.dictionary(anyName, anyValue, { minKeys: 1 }), (values) => {
    expect(fromLabels(toLabels(values) ?? [])).toEqual(values);
  });
  await fc.assert(property, SEEDED);
});

it("a verdict's budgets survive both encodings of outcomes, and the cause of a refused resize reaches the front end", async () => {
  const anyBudget = fc.record(
    {
      name: anyBudgetName,
      max: anyAmount,
      used: fc.bigInt(-INT64_MAX, INT64_MAX),
      held: anyAmount,
      isExceeded: fc.boolean(),
    },
    { noNullPrototype: true },
  );
  const property = fc.property(anyBudget, (met) => {
    const quota = {
      capacity: 9n,
      used: 2n,
      held: 1n,
      windowMs: 5,
      resetAt: 7,
      retryAfterMs: 0,
      counter: "c",
    };
    const totalBudget = { ...met, name: "total", used: 3n };
    const verdicts = [{ ...quota, isExceeded: false, isEnforced: true, budget: met, totalBudget }];
    const done: Outcome = { kind: "done", results: [], verdicts, time: 1, replayed: false };
    const limit = { value: 1n, budget: met, leftInQuota: met.held };
    const refused: Outcome = {
      kind: "refused",
      code: "LIMIT_REACHED",
      detail: "",
      position: 0,
      limit,
      replayed: false,
    };
    expect(decodeOutcome(encodeOutcome(done, call(1n)), call(1n))).toMatchObject({ verdicts });
    const outcomes = [done, refused].map((outcome) => ({ kind: "command", outcome }) as const);
    expect(
      unpackOutcomes(
        packOutcomes(outcomes),
        outcomes.map(() => item(call(1n))),
      ),
    ).toEqual(outcomes);
  });
  await fc.assert(property, SEEDED);
});
