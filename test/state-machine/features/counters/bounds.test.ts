import { expect, it } from "vitest";
import { applyPayload, outcomeOf, type Payload } from "../../../../src/state-machine/index.ts";
import { add, item, SMALL, set, ticketAt } from "../../generators/commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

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
  ["succeeds if it raises a counter that stays below min", -3n, 1n, { min: 0n }, "-2", "LIMIT_REACHED"],
  ["succeeds if it lowers a counter that stays above max", 80n, -1n, { max: 50n }, "79", "LIMIT_REACHED"],
  ["succeeds if it raises a counter from below min into the range", -3n, 5n, { min: 0n, max: 5n }, "2"],
  ["is refused if it jumps from below min to above max", -3n, 9n, { min: 0n, max: 5n }, "LIMIT_REACHED"],
  ["is refused if it lowers a counter that is already below min", -3n, -1n, { min: 0n }, "LIMIT_REACHED"],
  ["is refused if it raises a counter that is already above max", 80n, 1n, { max: 50n }, "LIMIT_REACHED"],
  ["succeeds if it adds 0 to a counter within the range", 3n, 0n, { min: 0n, max: 5n }, "3"],
  ["is refused if it adds 0 to a counter below min", -3n, 0n, { min: 0n }, "LIMIT_REACHED"],
  [
    "and saturate adds in full if the counter stays below min",
    -3n,
    2n,
    { min: 0n, saturate: true },
    "-1, by 2",
    "-3, by 0",
  ],
  ["and saturate stops at max", 3n, 9n, { min: 0n, max: 5n, saturate: true }, "5, by 2"],
  [
    "and saturate adds nothing to a counter that is already above max",
    80n,
    1n,
    { max: 50n, saturate: true },
    "80, by 0",
  ],
])("an add with a min or max %s", (_title, value, by, options, now, first = now) => {
  expect(adding(2, value, by, options)).toBe(now);
  expect(adding(undefined, value, by, options)).toBe(first);
});
