import { expect, it } from "vitest";
import { applyPayload, outcomeOf, type Payload } from "../../../src/state-machine/index.ts";
import { add, item, SMALL, set, ticketAt } from "../generators/commands.ts";
import { MemoryTable } from "../kits/memory-table.ts";

type Options = Parameters<typeof add>[2];

/** The value after an add to a counter at `value`, how much was added, or why nothing was. */
function adding(format: Payload["format"], value: bigint, by: bigint, options: Options): string {
  const table = new MemoryTable();
  applyPayload(table, { elapsed: 0, items: [item(set("a", value))] }, SMALL);
  const operation = add("a", by, options);
  const payload = { ...(format === undefined ? {} : { format }), elapsed: 0, items: [item(operation)] };
  const outcome = outcomeOf(applyPayload(table, payload, SMALL), ticketAt(0));
  if (outcome.kind === "refused") return outcome.code;
  const [{ value: after, applied } = {}] = outcome.results;
  return applied === undefined ? `${after}` : `${after}, by ${applied}`;
}

/** What the first format gives comes last, where it differs. */
it.each<[string, bigint, bigint, Options, string, string?]>([
  ["towards a minimum", -3n, 1n, { min: 0n }, "-2", "LIMIT_REACHED"],
  ["towards a maximum", 80n, -1n, { max: 50n }, "79", "LIMIT_REACHED"],
  ["from below the minimum into the range", -3n, 5n, { min: 0n, max: 5n }, "2"],
  ["from below the minimum to above the maximum", -3n, 9n, { min: 0n, max: 5n }, "LIMIT_REACHED"],
  ["further from a minimum", -3n, -1n, { min: 0n }, "LIMIT_REACHED"],
  ["further from a maximum", 80n, 1n, { max: 50n }, "LIMIT_REACHED"],
  ["an add of 0 within the range", 3n, 0n, { min: 0n, max: 5n }, "3"],
  ["an add of 0 below the minimum", -3n, 0n, { min: 0n }, "LIMIT_REACHED"],
  ["a saturating add towards the minimum", -3n, 2n, { min: 0n, saturate: true }, "-1, by 2", "-3, by 0"],
  ["a saturating add that stops at the maximum", 3n, 9n, { min: 0n, max: 5n, saturate: true }, "5, by 2"],
  ["a saturating add above the maximum", 80n, 1n, { max: 50n, saturate: true }, "80, by 0"],
])(
  "checks a positive add only against max, a negative add only against min, and 0 against both: %s",
  (_title, value, by, options, now, first = now) => {
    expect(adding(2, value, by, options)).toBe(now);
    expect(adding(undefined, value, by, options)).toBe(first);
  },
);
