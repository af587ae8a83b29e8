/** When many counters expire at once, some are removed late. Clients must not see a difference. */

import * as fc from "fast-check";
import { it } from "vitest";
import {
  applyPayload,
  type Change,
  type Item,
  type Limits,
  type Outcome,
  outcomeOf,
} from "../../../../src/state-machine/index.ts";
import { slowCases } from "../../../support/cases.ts";
import { expectEqual } from "../../../support/equal.ts";
import { add, anyChange, batch, item, periodsAt, ticketAt, WIDE } from "../../generators/commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";
import { isSmallChange } from "../../model/naive-small.ts";

/**
 * Revisions depend on when expired counters are removed, so nothing may ask for one. What is held is not held here: that is given back
 * late, and clients see it until then.
 */
const anyExpiring = anyChange.map((change): Change => {
  if (change.kind === "resolveHold" || change.kind === "resizeHold" || isSmallChange(change))
    return add(change.key);
  if (change.kind === "add") {
    const { expiry, ...rest } = change;
    const { holds: _, ...lasting } = expiry ?? { afterMs: 0 };
    return expiry === undefined ? rest : { ...rest, expiry: lasting };
  }
  const { ifRevision: _, ...rest } = change;
  return rest;
});

const anyItems: fc.Arbitrary<readonly Item[]> = fc.array(
  fc.oneof(
    anyExpiring.map((change) => item(change)),
    fc.array(anyExpiring, { minLength: 1, maxLength: 4 }).map((changes) => item(batch(...changes))),
  ),
  { maxLength: 3 },
);

/** The counters that expire before all others. */
const CROWD = Array.from({ length: 60 }, (_, at) => item(add(`crowd${at}`, 1n, { expiry: { at: 2 } })));

const anyEntries = fc.array(fc.tuple(fc.nat(40), anyItems), { minLength: 1, maxLength: 12, size: "max" });

/** The values that clients see. */
function valuesIn(table: MemoryTable): unknown {
  const { time } = table.totals();
  return [...table.counters()]
    .filter(({ key }) => (table.expiry(key) ?? Number.POSITIVE_INFINITY) > time)
    .map(({ key, value }) => `${key} ${value}`)
    .sort();
}

function withoutRevisions(outcome: Outcome): unknown {
  if (outcome.kind === "refused") return outcome;
  return outcome.results.map(({ revision: _, ...result }) => result);
}

it("delaying the removal of expired counters changes no result and no visible value", async () => {
  const late: Limits = { ...WIDE, expiredRemoved: 0 };
  await fc.assert(
    fc.property(anyEntries, fc.constantFrom(2 as const, 3 as const), (entries, format) => {
      const [prompt, slow] = [new MemoryTable(), new MemoryTable()];
      for (const table of [prompt, slow])
        applyPayload(table, { format: 2, elapsed: 1, time: 1, items: CROWD }, WIDE);
      let time = 1;
      for (const [passed, items] of entries) {
        time += passed;
        const payload = { format, elapsed: passed, time, periods: periodsAt(time), items };
        const told = ([table, limits]: readonly [MemoryTable, Limits]): unknown => {
          const outcomes = applyPayload(table, payload, limits);
          expectEqual(table.digestOfRows(), table.totals().digest);
          expectEqual(
            [...table.counters()].filter(({ revision }) => revision > table.totals().revision),
            [],
          );
          return items.map((one, at) => {
            if (one.kind === "run") throw new Error("there are no runs here");
            return withoutRevisions(outcomeOf(outcomes, ticketAt(at)));
          });
        };
        expectEqual(told([slow, late]), told([prompt, WIDE]));
        expectEqual(valuesIn(slow), valuesIn(prompt));
      }
    }),
    { numRuns: slowCases(1_000) },
  );
});
