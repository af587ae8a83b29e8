import { describe, expect, it } from "vitest";
import { digestAdd } from "../../src/base/index.ts";
import { applyPayload, idRowHash, type RememberedOutcome } from "../../src/counter/index.ts";
import { add, apply, keyed, OPEN, place, remove, SMALL, seen } from "./commands.ts";
import { MemoryTable } from "./memory-table.ts";

function outcome(key: string, serial: number): RememberedOutcome {
  return { key, serial, at: serial, fingerprint: 1, outcome: Uint8Array.of(1) };
}

function session(id: number, usedAt: number) {
  return { id, usedAt, firstUnanswered: 0, outcomes: new Map() };
}

function withMember(sum: number, id: string): number {
  return digestAdd(sum, idRowHash("a", id));
}

describe("MemoryTable", () => {
  it("keeps copies apart, in every kind of row and in both directions", () => {
    const table = new MemoryTable();
    apply(table, OPEN);
    apply(table, add("a", 1n, { once: "m" }), { once: keyed("k") });
    apply(table, add("b"), { once: place(1, 1) });
    const copy = table.clone();
    const before = seen(table);
    for (const [writer, other] of [
      [table.clone(), table],
      [table, copy],
    ] as const) {
      apply(writer, add("a", 1n, { once: "n" }), { once: keyed("l") });
      apply(writer, add("a", 1n, { once: "o" }));
      apply(writer, add("b"), { once: place(1, 2) });
      apply(writer, remove("b"));
      apply(writer, OPEN);
      expect(seen(other)).toEqual(before);
      expect([other.hasId("a", "m"), other.hasId("a", "n")]).toEqual([true, false]);
      expect([writer.hasId("a", "m"), writer.hasId("a", "n")]).toEqual([true, true]);
      expect(other.outcome("l")).toBeUndefined();
      expect(other.session(1)?.outcomes.size).toBe(1);
      expect(writer.totals().digest).toBe(writer.digestOfRows());
      expect(other.totals().digest).toBe(other.digestOfRows());
    }
  });

  it("removes the lowest members of a range first, and gives the sum of their hashes", () => {
    const table = new MemoryTable();
    for (const id of ["\u{1f34e}", "\uff41", "m", "n"]) table.addId("a", id);
    table.addId("b", "m");
    const first = { ids: 3, holds: 0, hash: ["m", "n", "\uff41"].reduce(withMember, 0) };
    expect(table.deleteIds("a", "b", 3)).toEqual(first);
    // In UTF-8 an apple comes after a wide letter, and in UTF-16 before it.
    expect(table.hasId("a", "\u{1f34e}")).toBe(true);
    expect(table.deleteIds("a", "b", 3).ids).toBe(1);
    expect(table.deleteIds("a", "b", 3)).toEqual({ ids: 0, holds: 0, hash: 0 });
    expect(table.hasId("b", "m")).toBe(true);
    expect(() => table.addId("b", "m")).toThrow(/once/);
  });

  it("finds the outcome with the lowest serial", () => {
    const table = new MemoryTable();
    expect(table.oldestOutcome()).toBeUndefined();
    for (const [key, serial] of [
      ["z", 1],
      ["a", 2],
      ["m", 3],
    ] as const)
      table.putOutcome(outcome(key, serial));
    expect(table.oldestOutcome()?.key).toBe("z");
    table.deleteOutcome(outcome("z", 1));
    expect(table.oldestOutcome()?.key).toBe("a");
    table.putOutcome(outcome("z", 4));
    expect(table.oldestOutcome()?.key).toBe("a");
    expect(() => table.putOutcome(outcome("z", 5))).toThrow(/once/);
  });

  it("finds the session that was used longest ago, of several the lowest id", () => {
    const table = new MemoryTable();
    expect(table.oldestSession()).toBeUndefined();
    for (const id of [3, 1, 2]) table.putSession(session(id, 10));
    expect(table.oldestSession()?.id).toBe(1);
    table.putSession(session(1, 20));
    expect(table.oldestSession()?.id).toBe(2);
    table.deleteSession(2);
    table.deleteSession(3);
    expect(table.oldestSession()?.id).toBe(1);
  });

  it("gives the state before the first entry as empty", () => {
    expect(new MemoryTable().totals()).toMatchObject({ revision: 0, logTime: 0, digest: 0 });
    expect(new MemoryTable().digestOfRows()).toBe(0);
    applyPayload(new MemoryTable(), { elapsed: 0, items: [] }, SMALL);
    expect(() => applyPayload(new MemoryTable(), { elapsed: -1, items: [] }, SMALL)).toThrow(/log time/);
  });
});
