import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import {
  applyPayload,
  countOutcomes,
  type Item,
  type ItemOutcome,
  LIMITS,
  packOutcomes,
  splitOutcomes,
  unpackOutcomes,
} from "../../../../src/state-machine/index.ts";
import { cases } from "../../../support/cases.ts";
import { anyHistoryOfAnyFormat } from "../../generators/billing-commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

type Outcomes = readonly (readonly ItemOutcome[])[];

/** Only the items of runs matter for unpacking. */
function itemFor(outcome: ItemOutcome): Item {
  if (outcome.kind !== "run") return { kind: "command", command: { operation: { kind: "openSession" } } };
  return { kind: "run", key: outcome.first.key, by: outcome.by, count: outcome.applied };
}

/** Packs the outcomes of several bundles as one entry, and returns what the front end unpacks for each bundle. */
function crossed(bundles: Outcomes): Outcomes {
  const packed = structuredClone(packOutcomes(bundles.flat()));
  const parts = splitOutcomes(
    packed,
    bundles.map(({ length }) => length),
  );
  return parts.map((part, at) => unpackOutcomes(structuredClone(part), bundles[at]?.map(itemFor) ?? []));
}

function done(keys: readonly string[], from = 1): ItemOutcome {
  const results = keys.map((key, at) => ({
    key,
    value: BigInt(from + at),
    revision: from + at,
    changed: at % 2 === 0,
  }));
  return { kind: "command", outcome: { kind: "done", results, replayed: false } };
}

const KEYS = ["hits", "é", "🧮", "line\nbreak", "", "\ud800", "a".repeat(512), "hits", "x", "y"];
const MANY = done(KEYS);
const RUN: ItemOutcome = {
  kind: "run",
  first: { key: "hot", value: -(2n ** 63n), revision: Number.MAX_SAFE_INTEGER - 1, changed: true },
  by: 2n ** 63n - 1n,
  applied: 2,
  refusal: undefined,
};
const CUT_RUN: ItemOutcome = {
  ...RUN,
  applied: 1,
  refusal: { code: "COUNTER_OVERFLOW", detail: "too much" },
};
const REFUSED: ItemOutcome = {
  kind: "command",
  outcome: { kind: "refused", code: "LIMIT_REACHED", detail: "no room", position: 3, replayed: true },
};
const SESSION: ItemOutcome = {
  kind: "command",
  outcome: { kind: "done", results: [], session: 12, replayed: false },
};
const REPLAYED: ItemOutcome = {
  kind: "command",
  outcome: {
    kind: "done",
    results: [{ key: "hits", value: 1n, revision: 1, changed: true }],
    replayed: true,
  },
};
const SATURATED: ItemOutcome = {
  kind: "command",
  outcome: {
    kind: "done",
    results: [{ key: "hits", value: 1n, revision: 1, changed: true, applied: 3n }],
    replayed: false,
  },
};
const LIST: ItemOutcome = {
  kind: "command",
  outcome: {
    kind: "done",
    results: [],
    parts: [[4, 4], [5]].map((revisions) => ({
      kind: "done",
      results: revisions.map((revision) => ({ key: "a", value: 1n, revision, changed: true })),
      replayed: false,
    })),
    time: 7,
    replayed: false,
  },
};

describe("command results that are packed into a buffer for another thread", () => {
  it("are the same after unpacking as before packing, for random command histories", async () => {
    await fc.assert(
      fc.property(anyHistoryOfAnyFormat, (history) => {
        const table = new MemoryTable();
        const outcomes = history.map((payload) => applyPayload(table, payload, LIMITS));
        expect(crossed(outcomes)).toStrictEqual(outcomes);
      }),
      { numRuns: cases(300) },
    );
  });

  it.each([
    ["an empty list", []],
    ["groups that have no outcomes", [[], [], []]],
    ["a single group of outcomes", [[done(["a"]), RUN]]],
    ["empty, long and non-ASCII keys", [[MANY]]],
    [
      "more than the initial buffer holds",
      [Array.from({ length: 2_000 }, (_, at) => done([`k${at}`], at)), [RUN]],
    ],
    ["merged adds among commands, in several groups", [[MANY, RUN], [], [RUN, done([]), MANY]]],
    [
      "refusals, sessions, replays and saturated adds",
      [
        [CUT_RUN, MANY, REFUSED, SESSION],
        [REPLAYED, RUN, SATURATED],
      ],
    ],
  ] satisfies readonly (readonly [string, Outcomes])[])(
    "are the same after unpacking as before packing: %s",
    (_name, outcomes) => {
      expect(crossed(outcomes)).toStrictEqual(outcomes);
    },
  );

  it.each([
    ["merged adds that overflow", CUT_RUN, { done: 1, replays: 0, changes: 1, revisions: 1 }],
    [
      "a batch in which every other result is a change",
      MANY,
      { done: 1, replays: 0, changes: 5, revisions: 5 },
    ],
    ["a replay", REPLAYED, { done: 1, replays: 1, changes: 0, revisions: 0 }],
    ["a replayed refusal", REFUSED, { done: 0, replays: 1, changes: 0, revisions: 0 }],
    [
      "a transaction whose batch changes one counter twice",
      LIST,
      { done: 1, replays: 0, changes: 3, revisions: 2 },
    ],
  ])(
    "yield the expected counts of successes, replays, changes and revisions without being unpacked, for %s",
    (_name, outcome, counts) => {
      expect(countOutcomes(packOutcomes([outcome]))).toEqual(counts);
      expect(countOutcomes(packOutcomes([RUN, outcome])).changes).toBe(2 + counts.changes);
    },
  );

  it("throw on unpacking if there are more results than log items", () => {
    expect(() => unpackOutcomes(packOutcomes([RUN, RUN]), [itemFor(RUN)])).toThrow(/one for each item/);
  });
});
