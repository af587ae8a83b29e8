import { describe, expect, it } from "vitest";
import { applyPayload, LIMITS, type Operation } from "../../../../src/state-machine/index.ts";
import { add, item } from "../../generators/commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

describe("a hold (reservation) that has expired, but whose amount has not been returned to the counter yet", () => {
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

  it("cannot be confirmed: the request fails with HOLD_NOT_FOUND", () => {
    const result = applyLate({ kind: "resolveHold", key: "seats", id: "late", confirms: true });
    expect(result).toMatchObject({ outcome: { code: "HOLD_NOT_FOUND" } });
  });

  it("cannot be resized: the request fails with HOLD_NOT_FOUND", () => {
    const result = applyLate({
      kind: "resizeHold",
      key: "seats",
      id: "late",
      by: 2n,
      expiry: { afterMs: 9 },
    });
    expect(result).toMatchObject({ outcome: { code: "HOLD_NOT_FOUND" } });
  });

  it("can still be released explicitly, which returns its amount", () => {
    const result = applyLate({ kind: "resolveHold", key: "seats", id: "late", confirms: false });
    expect(result).toMatchObject({ outcome: { results: [{ value: 0n, changed: true }] } });
  });
});
