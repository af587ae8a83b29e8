import * as fc from "fast-check";
import { Packr } from "msgpackr";
import { describe, expect, it } from "vitest";
import { INT64_MIN } from "../../../../src/base/index.ts";
import { decodeOutcome, encodeOutcome } from "../../../../src/state-machine/entries/retries/outcome-codec.ts";
import { applyPayload, MalformedBytes, type Outcome } from "../../../../src/state-machine/index.ts";
import { cases } from "../../../support/cases.ts";
import { anyHistoryOfAnyFormat } from "../../generators/billing-commands.ts";
import { add, batch, SMALL } from "../../generators/commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

const packr = new Packr({ useRecords: false });

/** As another program would write it. */
function raw(value: unknown): Uint8Array {
  return new Uint8Array(packr.pack(value));
}

function asReplay(outcome: Outcome): Outcome {
  const again = { ...outcome, replayed: true };
  if (again.kind === "refused" && again.limit !== undefined) {
    const { required: _, ...limit } = again.limit;
    return { ...again, limit };
  }
  if (again.kind === "refused" || again.parts === undefined) return again;
  return { ...again, parts: again.parts.map(asReplay) };
}

describe("the codec of the command results that are stored for idempotent retries", () => {
  it("round-trips the outcome of every operation, and marks the decoded outcome as a replay", async () => {
    await fc.assert(
      fc.property(anyHistoryOfAnyFormat, (history) => {
        const table = new MemoryTable();
        for (const payload of history) {
          const outcomes = applyPayload(table, payload, SMALL);
          for (const [at, { kind, ...rest }] of payload.items.entries()) {
            const outcome = outcomes[at];
            if (kind !== "command" || outcome?.kind !== "command" || !("command" in rest)) continue;
            // The outcome of usage is never remembered.
            if ("isUsage" in rest.command.operation) continue;
            const again = decodeOutcome(
              encodeOutcome(outcome.outcome, rest.command.operation),
              rest.command.operation,
              table.totals().time,
            );
            expect(again).toEqual(asReplay(outcome.outcome));
          }
        }
      }),
      { numRuns: cases(200) },
    );
  });

  it("encodes three sample results to the same bytes as recorded in the test, which the replicas' state digest depends on", () => {
    const done: Outcome = {
      kind: "done",
      results: [
        { key: "a", value: INT64_MIN, revision: 5_000_000_000, changed: true },
        { key: "b", value: 7n, revision: 3, changed: false },
      ],
      replayed: false,
    };
    const opened: Outcome = { kind: "done", results: [], session: 9, replayed: false };
    const refused: Outcome = {
      kind: "refused",
      code: "LIMIT_REACHED",
      detail: "No.",
      position: 2,
      replayed: false,
    };
    const hex = (outcome: Outcome): string =>
      [...encodeOutcome(outcome, add("a"))].map((byte) => byte.toString(16).padStart(2, "0")).join("");
    expect(hex(done)).toMatchInlineSnapshot(`"93010096d38000000000000000cb41f2a05f20000000c30703c2"`);
    expect(hex(opened)).toMatchInlineSnapshot(`"9401009009"`);
    expect(hex(refused)).toMatchInlineSnapshot(`"95010102a34e6f2e02"`);
  });

  it("stores the amount actually applied for each add of a batch that is clamped to a min or max, and no amount for other adds", () => {
    const result = { key: "a", value: 5n, revision: 1, changed: true };
    const outcome: Outcome = {
      kind: "done",
      results: [{ ...result, applied: 2n }, result, { ...result, changed: false, applied: 0n }],
      replayed: false,
    };
    const saturating = add("a", 2n, { max: 5n, saturate: true });
    const bytes = encodeOutcome(outcome, batch(saturating, add("a"), saturating));
    expect(bytes).toEqual(raw([1, 0, [5, 1, true, 5, 1, true, 5, 1, false], null, [2, 0]]));
    const again = decodeOutcome(bytes, batch(saturating, add("a"), saturating));
    expect(again).toEqual({ ...outcome, replayed: true });
    for (const other of [batch(add("a"), add("a"), add("a")), batch(saturating, saturating, saturating)]) {
      expect(() => decodeOutcome(bytes, other)).toThrow(MalformedBytes);
    }
  });

  it.each<[string, unknown]>([
    ["an unknown, newer format", [2, 0, []]],
    ["an invalid outcome kind", [1, 2]],
    ["an unknown refusal code", [1, 1, 99, "No.", 0]],
    ["two results of a single add", [1, 0, [1, 1, true, 2, 2, true]]],
    ["a result whose changed flag is not a boolean", [1, 0, [1, 1, 1]]],
  ])("throws MalformedBytes for %s", (_, value) => {
    expect(() => decodeOutcome(raw(value), add("a"))).toThrow(MalformedBytes);
  });
});
