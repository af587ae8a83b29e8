import { beforeEach, describe, expect, it } from "vitest";
import { INT64_MIN } from "../../../../src/base/index.ts";
import {
  applyPayload,
  type IdempotencyToken,
  LIMITS,
  LIST_MAX,
  type Operation,
  type Outcome,
  outcomeOf,
  WorkingSet,
} from "../../../../src/state-machine/index.ts";
import { sessionBytes } from "../../../../src/state-machine/storage/working-set/session-responses.ts";
import { add, batch, item, OPEN, periodsAt, place, set, ticketAt } from "../../generators/commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

/** Its response names 1,000 keys of 490 bytes. */
const LARGE = batch(
  ...Array.from({ length: 1_000 }, (_, at) => add(String(at).padStart(490, "k"), 1n, { per: "day utc" })),
);

let table: MemoryTable;

function run(operation: Operation, once?: IdempotencyToken, format: 2 | 3 = 3): Outcome {
  const payload = { format, elapsed: 0, time: 1, periods: periodsAt(1), items: [item(operation, once)] };
  return outcomeOf(applyPayload(table, payload, LIMITS), ticketAt(0));
}

function remembered(): number {
  return sessionBytes(table.session(1) ?? { outcomes: new Map() });
}

/** Sends large batches with the numbers from `seq` on, and returns the first number that is refused. */
function fill(seq: number, first: number): number {
  const outcome = run(LARGE, place(1, seq, first));
  if (outcome.kind === "done") return fill(seq + 1, first);
  expect(outcome.code).toBe("IDEMPOTENCY_CAPACITY");
  return seq;
}

beforeEach(() => {
  table = new MemoryTable();
  run(OPEN);
});

describe("the responses that a client session stores for retries", () => {
  it("make the session refuse new requests once they exceed 4 MiB, until the client acknowledges a response", () => {
    expect(fill(1, 1)).toBe(10);
    expect(remembered()).toBeLessThan(LIMITS.sessionBytesMax + 510_000);
    expect(run(add("a"), place(1, 10, 1))).toMatchObject({ code: "IDEMPOTENCY_CAPACITY" });
    expect(run(LARGE, place(1, 9, 1))).toMatchObject({ kind: "done", replayed: true });
    expect(run(add("a"), place(1, 10, 2))).toMatchObject({ replayed: false, results: [{ value: 1n }] });
  });

  it("count toward the session's byte limit even for later requests of the same log entry", () => {
    const items = [
      ...Array.from({ length: 10 }, (_, at) => item(LARGE, place(1, at + 1, 1))),
      item(add("a"), place(1, 10, 2)),
    ];
    const outcomes = applyPayload(
      table,
      { format: 3, elapsed: 0, time: 1, periods: periodsAt(1), items },
      LIMITS,
    );
    expect([8, 9, 10].map((at) => outcomeOf(outcomes, ticketAt(at)).kind)).toEqual([
      "done",
      "refused",
      "done",
    ]);
  });

  it("never cause the client's oldest unanswered request to be refused, even at the byte limit", () => {
    fill(2, 1);
    expect(run(add("a"), place(1, 1, 1))).toMatchObject({ kind: "done" });
  });

  it("leave room for another request after a transaction with the maximum number of operations, whose response takes under 2 MiB", () => {
    run(set("a", INT64_MIN));
    const refused = add("a", INT64_MIN, { min: INT64_MIN + 1n, strict: true });
    run({ kind: "expire", key: "a", expiry: { at: 4e15 } });
    const largest = { kind: "list", operations: Array.from({ length: LIST_MAX }, () => refused) } as const;
    expect(run(largest, place(1, 2, 1))).toMatchObject({ kind: "done" });
    expect(remembered()).toBeGreaterThan(1_500_000);
    expect(remembered()).toBeLessThan(2_097_152);
    expect(run(largest, place(1, 3, 1))).toMatchObject({ kind: "done" });
  });

  it("may exceed the 4 MiB limit without a refusal in log entries of cluster version 3, which predates the limit", () => {
    for (let seq = 1; seq <= 12; seq++) expect(run(LARGE, place(1, seq, 1), 2).kind).toBe("done");
  });

  it("are not read again when the session runs a later increment, so that a large stored response does not slow it down", () => {
    run(LARGE, place(1, 1, 1));
    const session = table.session(1);
    const response = session?.outcomes.get(1);
    if (session === undefined || response === undefined) return expect.fail("the response is remembered");
    let bytesRead = 0;
    const outcome = new Proxy(response.outcome, {
      get(bytes, property) {
        if (property !== "length") bytesRead++;
        return Reflect.get(bytes, property);
      },
    });
    table.sessionRows.put({ ...session, outcomes: new Map([[1, { ...response, outcome }]]) });
    // A flush has to read the responses, so apply the entry without one.
    table.putTotals = WorkingSet.prototype.putTotals;
    expect(run(add("a"), place(1, 2, 1)).kind).toBe("done");
    expect(bytesRead).toBe(0);
  });
});
