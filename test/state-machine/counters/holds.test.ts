import { describe, expect, it } from "vitest";
import { applyPayload, LIMITS, type Operation } from "../../../src/state-machine/index.ts";
import { add, item } from "../generators/commands.ts";
import { MemoryTable } from "../kits/memory-table.ts";

describe("an expired hold that has not been undone yet", () => {
  /** Applies the operation when more holds are due than one entry may undo. The hold "late" expires last. */
  function applyLate(operation: Operation) {
    const table = new MemoryTable();
    const limits = { ...LIMITS, expiredRemoved: 1 };
    const items = ["a", "b", "late"].map((once, index) =>
      item(add("seats", 1n, { once, expiry: { at: 10 + index, holds: true } })),
    );
    applyPayload(table, { format: 3, elapsed: 0, time: 1, items }, limits);
    return applyPayload(table, { format: 3, elapsed: 0, time: 12, items: [item(operation)] }, limits)[0];
  }

  it("cannot be confirmed", () => {
    const result = applyLate({ kind: "resolveHold", key: "seats", id: "late", confirms: true });
    expect(result).toMatchObject({ outcome: { code: "HOLD_NOT_FOUND" } });
  });

  it("cannot be resized", () => {
    const result = applyLate({
      kind: "resizeHold",
      key: "seats",
      id: "late",
      by: 2n,
      expiry: { afterMs: 9 },
    });
    expect(result).toMatchObject({ outcome: { code: "HOLD_NOT_FOUND" } });
  });

  it("can be released", () => {
    const result = applyLate({ kind: "resolveHold", key: "seats", id: "late", confirms: false });
    expect(result).toMatchObject({ outcome: { results: [{ value: 0n, changed: true }] } });
  });
});
