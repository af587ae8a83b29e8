import { describe, expect, it } from "vitest";
import { digestAdd, INT64_MAX, INT64_MIN } from "../../../../src/base/index.ts";
import {
  COUNTERS,
  type CounterRow,
  EMPTY_TOTALS,
  LIMITS,
  type RememberedOutcome,
  type SessionRow,
} from "../../../../src/state-machine/index.ts";
import { expiryRowHash } from "../../../../src/state-machine/storage/counter-rows/expiry-rows.ts";
import { idRowHash } from "../../../../src/state-machine/storage/counter-rows/id-rows.ts";
import { outcomeRowHash } from "../../../../src/state-machine/storage/working-set/outcome-rows.ts";
import { sessionResponse } from "../../../../src/state-machine/storage/working-set/session-responses.ts";
import { sessionRowHash } from "../../../../src/state-machine/storage/working-set/session-rows.ts";
import { settingRowHash } from "../../../../src/state-machine/storage/working-set/setting-rows.ts";
import { add, apply, keyed, OPEN, place, remove, setting } from "../../generators/commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

const COUNTER: CounterRow = { key: "a", value: 5n, revision: 3 };
const OUTCOME: RememberedOutcome = {
  key: "k",
  fingerprint: 7,
  at: 8,
  serial: 9,
  outcome: Uint8Array.of(1, 2),
};
const SESSION: SessionRow = {
  id: 1,
  usedAt: 2,
  firstUnanswered: 3,
  outcomes: new Map([
    [4, sessionResponse(4, 5, Uint8Array.of(6))],
    [5, sessionResponse(5, 5, Uint8Array.of(7))],
  ]),
};

function expectAllDifferent(hashes: readonly number[]): void {
  expect(new Set(hashes).size).toBe(hashes.length);
}

describe("the hash of a row, from which the state digest is summed", () => {
  it("equals the recorded constant for a sample row of each table, because stored data and other nodes depend on these values", () => {
    expect(COUNTERS.hash(COUNTER)).toMatchInlineSnapshot(`4473903094870314`);
    expect(COUNTERS.hash({ ...COUNTER, value: INT64_MIN })).toMatchInlineSnapshot(`44414722173859`);
    expect(idRowHash("a", "m")).toMatchInlineSnapshot(`2903497993848051`);
    expect(outcomeRowHash(OUTCOME)).toMatchInlineSnapshot(`182307660889544`);
    expect(sessionRowHash(SESSION)).toMatchInlineSnapshot(`1994370796950822`);
    expect(settingRowHash({ name: "s", value: "v" })).toMatchInlineSnapshot(`3822710605633438`);
  });

  it("changes if a counter's key, revision or value changes, even if only in the value's sign or high bits", () => {
    const values = [
      0n,
      5n,
      -5n,
      INT64_MAX,
      INT64_MAX - 1n,
      INT64_MIN,
      2n ** 53n,
      2n ** 53n + 1n,
      -(2n ** 53n),
    ];
    expectAllDifferent([
      ...values.map((value) => COUNTERS.hash({ ...COUNTER, value })),
      COUNTERS.hash({ ...COUNTER, key: "b" }),
      COUNTERS.hash({ ...COUNTER, revision: 4 }),
    ]);
  });

  it("differs for deduplication ID rows whose counter key and ID are swapped, or split differently (ab + c, a + bc)", () => {
    expectAllDifferent([idRowHash("ab", "c"), idRowHash("a", "bc"), idRowHash("c", "ab")]);
  });

  it("changes if any one field of an idempotency key's stored outcome changes", () => {
    expectAllDifferent([
      outcomeRowHash(OUTCOME),
      outcomeRowHash({ ...OUTCOME, key: "l" }),
      outcomeRowHash({ ...OUTCOME, fingerprint: 0 }),
      outcomeRowHash({ ...OUTCOME, at: 0 }),
      outcomeRowHash({ ...OUTCOME, serial: 0 }),
      outcomeRowHash({ ...OUTCOME, outcome: Uint8Array.of(1, 3) }),
    ]);
  });

  it("changes if any field of a client session changes, but not if its stored outcomes are only reordered", () => {
    const [four, five] = [...SESSION.outcomes.values()] as [never, never];
    const turned = new Map([
      [5, five],
      [4, four],
    ]);
    expect(sessionRowHash({ ...SESSION, outcomes: turned })).toBe(sessionRowHash(SESSION));
    expectAllDifferent([
      sessionRowHash(SESSION),
      sessionRowHash({ ...SESSION, id: 0 }),
      sessionRowHash({ ...SESSION, usedAt: 0 }),
      sessionRowHash({ ...SESSION, firstUnanswered: 0 }),
      sessionRowHash({ ...SESSION, outcomes: new Map([[4, four]]) }),
      sessionRowHash({
        ...SESSION,
        outcomes: new Map([
          [5, sessionResponse(5, 5, Uint8Array.of(6))],
          [4, sessionResponse(4, 5, Uint8Array.of(7))],
        ]),
      }),
    ]);
  });
});

describe("the digest of the whole state", () => {
  it("is the sum of the row hashes of all tables, and 0 without rows", () => {
    const sum = [
      COUNTERS.hash(COUNTER),
      idRowHash("a", "m"),
      expiryRowHash({ key: "a", at: 7 }),
      outcomeRowHash(OUTCOME),
      sessionRowHash(SESSION),
      settingRowHash({ name: "s", value: "v" }),
    ];
    expect(sum.reduce(digestAdd, 0)).toBe(
      Number(sum.reduce((total, hash) => total + BigInt(hash), 0n) % 2n ** 52n),
    );
    expect(new MemoryTable().digestOfRows()).toBe(0);
  });

  it("stays equal to the sum of the row hashes as rows are added, changed and removed", () => {
    const table = new MemoryTable();
    const seen = new Set<number>();
    const steps = [
      () => apply(table, add("a")),
      () => apply(table, add("a", 1n, { once: "m" })),
      () => apply(table, OPEN),
      () => apply(table, add("b"), { once: keyed("k") }),
      () => apply(table, add("b"), { once: place(1, 1) }),
      () => apply(table, remove("a")),
      () => apply(table, setting("s", "1")),
      () => apply(table, setting("s", "2")),
    ];
    for (const step of steps) {
      step();
      expect(table.totals().digest).toBe(table.digestOfRows());
      seen.add(table.totals().digest);
    }
    expect(seen.size).toBe(steps.length);
    apply(table, setting("s", undefined));
    apply(table, remove("b"), { elapsed: 1_000 });
    expect(table.totals().digest).toBe(0);
  });

  it("is 0 in an empty state, and the default limits have their recorded values, such as a 10-minute idempotency window", () => {
    expect(EMPTY_TOTALS).toMatchObject({ digest: 0, idempotencyWindowMs: LIMITS.windowMs });
    expect(LIMITS).toEqual({
      windowMs: 600_000,
      floorMs: 60_000,
      capacity: 1_000_000,
      sessionsMax: 100_000,
      sessionPendingMax: 256,
      sessionBytesMax: 4_194_304,
      idsRemoved: 250,
      expiredRemoved: 1_000,
    });
  });
});
