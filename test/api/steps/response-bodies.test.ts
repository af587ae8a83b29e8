import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { batchText } from "../../../src/api/steps/response-bodies.ts";
import { INT64_MAX } from "../../../src/base/index.ts";
import { applyPayload, outcomeOf } from "../../../src/state-machine/index.ts";
import { add, apply, item, saidOnce, set, ticketAt, WIDE } from "../../state-machine/generators/commands.ts";
import { MemoryTable } from "../../state-machine/kits/memory-table.ts";
import { cases } from "../../support/cases.ts";

const AT = { index: 12, term: 3 };

describe("the JSON response to a batch of increments", () => {
  it("has each operation's key, revision and value, with exact digits beyond 2^53", async () => {
    const start = fc.constantFrom(0n, -3n, 2n ** 53n - 2n, INT64_MAX - 40n);
    const one = fc.record({ key: fc.constantFrom("a", 'quoted "é"'), by: fc.constantFrom(1n, -2n, 5n) });
    await fc.assert(
      fc.property(start, fc.array(one, { minLength: 1, maxLength: 8 }), (value, adds) => {
        const table = new MemoryTable();
        apply(table, set("a", value), { limits: WIDE });
        const operation = saidOnce(adds.map(({ key, by }) => add(key, by)));
        const outcomes = applyPayload(table, { elapsed: 0, items: [item(operation)] }, WIDE);
        const outcome = outcomeOf(outcomes, ticketAt(0));
        if (outcome.kind !== "done") throw new Error("test: the batch succeeds");
        const { results } = outcome;
        const text = batchText(outcome, AT);
        expect(text.match(/(?<="value":)-?\d+/g)).toEqual(results.map(({ value }) => `${value}`));
        expect(JSON.parse(text)).toMatchObject({
          results: results.map(({ key, revision }) => ({ key, revision, changed: true })),
          ...AT,
        });
      }),
      { numRuns: cases(500) },
    );
  });
});
