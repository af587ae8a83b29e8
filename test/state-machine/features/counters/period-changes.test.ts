import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { definitionOf, fingerprintOf } from "../../../../src/state-machine/entries/operations/all.ts";
import {
  applyPayload,
  type Change,
  commandProblem,
  decodePayload,
  encodePayload,
  outcomeOf,
} from "../../../../src/state-machine/index.ts";
import { cases } from "../../../support/cases.ts";
import { add, item, ticketAt, WIDE } from "../../generators/commands.ts";
import { fitsSecondFormat } from "../../generators/old-formats.ts";
import { anyPeriodHistory } from "../../generators/period-commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";
import { packOperation } from "../../kits/operation-bytes.ts";

const SET = { kind: "set", key: "a", value: 1n, expiry: { at: 5 } } as const;
const HOLD = add("a", 1n, { once: "m", expiry: { afterMs: 5, holds: true } });
const EVENT = { per: "day utc", at: 2, resolved: [{ name: "1970-01-01", until: 86_400_000 }] };

it("random log entries that change per-period counters survive encoding and decoding, and are smaller than their size estimates", async () => {
  await fc.assert(
    fc.property(anyPeriodHistory, (history) => {
      for (const payload of history) {
        expect(decodePayload(encodePayload(payload))).toEqual(payload);
        for (const one of payload.items) {
          if (one.kind === "run" || fitsSecondFormat(item(one.command.operation))) continue;
          const { operation } = one.command;
          expect(packOperation(operation).length).toBeLessThan(definitionOf(operation).bytes(operation));
        }
      }
    }),
    { numRuns: cases(100) },
  );
});

describe.each<Extract<Change, { kind: "set" | "expire" | "delete" }>>([
  SET,
  { kind: "expire", key: "a", expiry: undefined },
  { kind: "delete", key: "a" },
])("the operation $kind on a per-period (such as daily) counter", (change) => {
  it("gets a different idempotency fingerprint for another period unit or timestamp, but not for another period name derived from them", () => {
    const periods = [{}, { per: "day utc" }, { per: "hour utc" }, EVENT, { ...EVENT, at: 3 }];
    expect(new Set(periods.map((period) => fingerprintOf({ ...change, ...period }))).size).toBe(5);
    const later = { ...EVENT, resolved: [{ name: "other", until: 1 }] };
    expect(fingerprintOf({ ...change, ...later })).toBe(fingerprintOf({ ...change, ...EVENT }));
  });

  it("fails validation if it has a timestamp or a computed period without the other period fields", () => {
    const { per, at, resolved } = EVENT;
    expect(commandProblem({ operation: { ...change, ...EVENT } })).toBeUndefined();
    for (const period of [{ at }, { per, at }, { at, resolved }, { per, resolved }])
      expect(commandProblem({ operation: { ...change, ...period } })).toBeDefined();
  });
});

describe("a set with the option refusesPast (which forbids past expiries)", () => {
  const operation = { ...SET, refusesPast: true } as const;

  it("counts as the same request as a plain set for idempotent retries", () => {
    expect(fingerprintOf(operation)).toBe(fingerprintOf(SET));
  });

  it.each([
    ["deletes the counter in log format 3, which predates the option", 3, operation, "done"],
    ["deletes the counter if the option is omitted", 4, SET, "done"],
    ["is refused, and leaves the counter unchanged, in log format 4", 4, operation, "refused"],
  ] as const)("given an expiry time that has passed, %s", (_, format, set, kind) => {
    const table = new MemoryTable();
    const outcomes = applyPayload(
      table,
      { format, elapsed: 0, time: 5, items: [item(add("a")), item(set)] },
      WIDE,
    );
    expect(outcomeOf(outcomes, ticketAt(1)).kind).toBe(kind);
    expect(table.counter("a")?.value).toBe(kind === "refused" ? 1n : undefined);
  });
});

it("an add with `counterExpiry` (a TTL for the counter) is valid only if it is also a hold", () => {
  const counterExpiry = { afterMs: 9 };
  expect(commandProblem({ operation: { ...HOLD, counterExpiry } })).toBeUndefined();
  for (const operation of [
    add("a", 1n, { counterExpiry }),
    add("a", 1n, { counterExpiry, expiry: counterExpiry }),
    { ...HOLD, counterExpiry: { afterMs: -1 } },
  ])
    expect(commandProblem({ operation })).toBeDefined();
});
