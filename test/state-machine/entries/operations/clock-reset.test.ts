import { describe, expect, it } from "vitest";
import {
  applyPayload,
  decodePayload,
  encodePayload,
  hasClockReset,
  type Item,
  LIMITS,
  type Outcome,
  outcomeOf,
  packOutcomes,
  unpackOutcomes,
} from "../../../../src/state-machine/index.ts";
import { add, item, keyed, OPEN, place } from "../../generators/commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

const NOW = 1_800_000_000_000;
const YEAR = 365 * 86_400_000;
const AHEAD = NOW + YEAR;
const RESET = item({ kind: "resetClock" });

/** Applies one entry through the codecs, and returns the outcome of its first item. */
function apply(table: MemoryTable, time: number, items: readonly Item[], resetTo?: number): Outcome {
  const bytes = encodePayload({ format: 4, elapsed: 0, time, resetTo, items });
  expect(hasClockReset(bytes)).toBe(resetTo !== undefined);
  const packed = packOutcomes(applyPayload(table, decodePayload(bytes), LIMITS));
  return outcomeOf(unpackOutcomes(packed, items), { item: 0, offset: 0 });
}

function many(count: number, make: (name: string) => Item): Item[] {
  return Array.from({ length: count }, (_, at) => make(`${at}`));
}

describe("a command that sets the cluster's clock back after it has run ahead", () => {
  it("moves the time back by a year, and lists the counters and holds whose expiry times are still a year ahead", () => {
    const table = new MemoryTable();
    const hold = add("seats", 2n, { once: "ada", expiry: { afterMs: 5, holds: true } });
    apply(table, AHEAD, [item(add("ttl", 1n, { expiry: { afterMs: 9 } })), item(hold), item(add("plain"))]);
    expect(apply(table, AHEAD, [RESET], NOW)).toMatchObject({
      time: NOW,
      reset: { byMs: YEAR, expiries: 2 },
      results: [
        { key: "seats", hold: { expiresAt: AHEAD + 5 } },
        { key: "ttl", expiresAt: AHEAD + 9 },
      ],
    });
    expect(table.totals()).toMatchObject({ time: NOW, clockResets: 1 });
  });

  it("leaves the time unchanged if its target is in the future, and is refused with CLOCK_SKEW if no majority of clocks gave a target", () => {
    const table = new MemoryTable();
    expect(apply(table, NOW, [RESET], AHEAD)).toMatchObject({ time: NOW, reset: { byMs: 0 } });
    expect(apply(table, NOW, [RESET])).toMatchObject({ code: "CLOCK_SKEW" });
    expect(table.totals().time).toBe(NOW);
    expect(table.totals().clockResets).toBeUndefined();
  });

  it.each([
    ["counters", (name: string) => add(name, 1n, { expiry: { afterMs: 5 } }), undefined],
    ["holds", (once: string) => add("0", 1n, { once, expiry: { afterMs: 5, holds: true } }), 0n],
    ["IDs", (once: string) => add("0", 1n, { once, expiry: { afterMs: 5 } }), undefined],
  ])(
    "is refused until a backlog of expired %s is removed, so that the reset revives nothing",
    (_, make, left) => {
      const table = new MemoryTable();
      apply(
        table,
        AHEAD,
        many(3_500, (name) => item(make(name))),
      );
      let refusals = 0;
      while (apply(table, AHEAD + 5, [RESET], NOW).kind === "refused") {
        expect(table.totals().time).toBe(AHEAD + 5);
        refusals++;
      }
      expect(refusals).toBeGreaterThanOrEqual(3);
      expect(table.totals()).toMatchObject({ time: NOW, ends: 0, digest: table.digestOfRows() });
      expect(table.shown().map(({ value }) => value)).toEqual(left === undefined ? [] : [left]);
      expect(apply(table, NOW, [item(add("0", 1n, { once: "999" }))])).toMatchObject({
        results: [{ value: 1n }],
      });
    },
  );

  it.each([
    ["idempotency key", keyed("retry")],
    ["session sequence number", place(1, 0)],
  ])(
    "makes a retry with the same %s run again, instead of replaying a LIMIT_REACHED whose counter had expired",
    (_, token) => {
      const table = new MemoryTable();
      const limited = add("quota", 1n, { max: 1n, expiry: { afterMs: 5 } });
      const retry = [item(limited, token)];
      apply(table, AHEAD, [item(OPEN), item(limited)]);
      expect(apply(table, AHEAD, retry)).toMatchObject({ code: "LIMIT_REACHED" });
      apply(table, AHEAD + 5, [RESET], NOW);
      apply(table, NOW, [item(limited)]);
      expect(apply(table, NOW, retry)).toMatchObject({ replayed: false, limit: { expiry: { inMs: 5 } } });
      expect(apply(table, NOW, retry)).toMatchObject({ replayed: true });
      expect(apply(table, NOW + 5, retry)).toMatchObject({ kind: "done" });
    },
  );
});
