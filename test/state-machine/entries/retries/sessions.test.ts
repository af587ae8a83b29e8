import * as fc from "fast-check";
import { beforeEach, describe, expect, it } from "vitest";
import { applyPayload } from "../../../../src/state-machine/index.ts";
import { cases } from "../../../support/cases.ts";
import { add, apply, item, keyed, OPEN, pass, place, SMALL, seen } from "../../generators/commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

let table: MemoryTable;

beforeEach(() => {
  table = new MemoryTable();
  apply(table, OPEN);
});

describe("a client session (which deduplicates retries by sequence number)", () => {
  it("gets an ID that is never reused, even after all sessions have expired", () => {
    expect(apply(table, OPEN)).toMatchObject({ session: 2 });
    pass(table, SMALL.windowMs + 1);
    expect(table.totals().sessions).toBe(0);
    expect(apply(table, OPEN)).toMatchObject({ session: 3 });
  });

  it("executes a sequence number once, and replays its outcome for a retry", () => {
    const first = apply(table, add("a", 5n), { once: place(1, 1) });
    expect(first).toMatchObject({ replayed: false, results: [{ value: 5n }] });
    expect(apply(table, add("a", 5n), { once: place(1, 1) })).toEqual({ ...first, replayed: true });
    expect(table.counter("a")?.value).toBe(5n);
  });

  it("returns the stored refusal to the retry of a refused command, even if the command would succeed by now", () => {
    const refused = apply(table, add("a", 5n, { max: 1n }), { once: place(1, 1) });
    expect(refused).toMatchObject({ code: "LIMIT_REACHED" });
    apply(table, add("a", -10n));
    expect(apply(table, add("a", 5n, { max: 1n }), { once: place(1, 1) })).toEqual({
      ...refused,
      replayed: true,
    });
  });

  it("executes requests that arrive in the order 3, 1, 2 once each, and replays their outcomes for retries", () => {
    for (const seq of [3, 1, 2]) apply(table, add("a"), { once: place(1, seq, 1) });
    for (const seq of [1, 2, 3]) {
      expect(apply(table, add("a"), { once: place(1, seq, 1) })).toMatchObject({ replayed: true });
    }
    expect(table.counter("a")?.value).toBe(3n);
  });

  it("refuses a sequence number that is reused for a different request, and changes nothing", () => {
    apply(table, add("a"), { once: place(1, 1) });
    const before = seen(table);
    const outcome = apply(table, add("b"), { once: place(1, 1, 1) });
    expect(outcome).toMatchObject({ code: "IDEMPOTENCY_KEY_REUSED", replayed: false });
    expect(seen(table)).toEqual(before);
  });

  it("drops an outcome once the client acknowledges it, and refuses a late retry with SESSION_EXPIRED instead of executing it again", () => {
    apply(table, add("a"), { once: place(1, 1) });
    apply(table, add("a"), { once: place(1, 2, 2) });
    expect([...(table.session(1)?.outcomes.keys() ?? [])]).toEqual([2]);
    const before = seen(table);
    expect(apply(table, add("a"), { once: place(1, 1) })).toMatchObject({
      code: "SESSION_EXPIRED",
      replayed: false,
    });
    expect(apply(table, add("a"), { once: place(1, 1, 1) })).toMatchObject({ code: "SESSION_EXPIRED" });
    expect(seen(table)).toEqual(before);
  });

  it("keeps its acknowledged sequence number when a delayed request arrives with an older acknowledgement", () => {
    apply(table, add("a"), { once: place(1, 3, 3) });
    expect(apply(table, add("a"), { once: place(1, 4, 1) })).toMatchObject({ kind: "done" });
    expect(table.session(1)?.firstUnanswered).toBe(3);
  });

  it("refuses a request with SESSION_EXPIRED if the request acknowledges the response to its own sequence number", () => {
    const before = seen(table);
    expect(apply(table, add("a"), { once: place(1, 1, 2) })).toMatchObject({ code: "SESSION_EXPIRED" });
    expect(seen(table)).toEqual(before);
  });

  it("refuses a sequence number too far ahead of the oldest unacknowledged request, and accepts it once that request is acknowledged", () => {
    const tooFar = 1 + SMALL.sessionPendingMax;
    const before = seen(table);
    expect(apply(table, add("a"), { once: place(1, tooFar, 1) })).toMatchObject({
      code: "IDEMPOTENCY_CAPACITY",
    });
    expect(seen(table)).toEqual(before);
    expect(apply(table, add("a"), { once: place(1, tooFar - 1, 1) })).toMatchObject({ kind: "done" });
    expect(apply(table, add("a"), { once: place(1, tooFar, 2) })).toMatchObject({
      kind: "done",
      replayed: false,
    });
  });

  it("whose ID was never issued is refused with SESSION_EXPIRED, and its increment is not applied", () => {
    expect(apply(table, add("a"), { once: place(7, 1) })).toMatchObject({ code: "SESSION_EXPIRED" });
    expect(table.counter("a")).toBeUndefined();
  });

  it("executes a request and replays its retry even in the same log entry that opens the session", () => {
    const items = [item(OPEN), item(add("a"), place(2, 1)), item(add("a"), place(2, 1))];
    expect(applyPayload(table, { elapsed: 0, items }, SMALL)).toMatchObject([
      { outcome: { session: 2 } },
      { outcome: { replayed: false } },
      { outcome: { replayed: true } },
    ]);
    expect(table.totals().digest).toBe(table.digestOfRows());
  });

  it("expires 1 ms after the retention window has passed since its last use, which may be a replay", () => {
    apply(table, add("a"), { once: place(1, 1) });
    apply(table, add("a"), { once: place(1, 1), elapsed: 60 });
    expect(apply(table, add("a"), { once: place(1, 2), elapsed: SMALL.windowMs })).toMatchObject({
      kind: "done",
    });
    const late = apply(table, add("a"), { once: place(1, 2), elapsed: SMALL.windowMs + 1 });
    expect(late).toMatchObject({ code: "SESSION_EXPIRED", replayed: false });
    expect(table.counter("a")?.value).toBe(2n);
    expect(table.totals().sessions).toBe(0);
  });

  it("never executes a sequence number twice, under random retries and delays", async () => {
    const sends = fc.array(fc.tuple(fc.nat(5), fc.nat(5), fc.nat(80)), { maxLength: 40, size: "max" });
    await fc.assert(
      fc.property(sends, (list) => {
        const fresh = new MemoryTable();
        apply(fresh, OPEN);
        const executed = new Set<number>();
        for (const [seq, first, elapsed] of list) {
          const outcome = apply(fresh, add("a"), { once: place(1, seq, first), elapsed });
          if (outcome.kind === "refused" || outcome.replayed) continue;
          expect(executed.has(seq)).toBe(false);
          executed.add(seq);
        }
        expect(fresh.counter("a")?.value ?? 0n).toBe(BigInt(executed.size));
      }),
      { numRuns: cases(300) },
    );
  });

  it("is refused as soon as it has expired, even if its row still awaits removal", () => {
    const many = new MemoryTable();
    const limits = { ...SMALL, sessionsMax: 5_000 };
    const items = Array.from({ length: 2_500 }, () => item(OPEN));
    applyPayload(many, { elapsed: 0, items }, limits);
    pass(many, SMALL.windowMs + 1, limits);
    expect(many.totals().sessions).toBe(1_500);
    expect(apply(many, add("a"), { once: place(2_500, 1), limits })).toMatchObject({
      code: "SESSION_EXPIRED",
    });
    expect(many.totals()).toMatchObject({ sessions: 499, digest: many.digestOfRows() });
  });
});

describe("a full table of client sessions", () => {
  beforeEach(() => {
    apply(table, OPEN, { elapsed: 5 });
  });

  it("refuses a new session while all sessions were recently used, and accepts a later retry", () => {
    const before = seen(table);
    expect(apply(table, OPEN, { once: keyed("k"), elapsed: 0 })).toMatchObject({
      code: "IDEMPOTENCY_CAPACITY",
      replayed: false,
    });
    expect(seen(table)).toEqual(before);
    expect(apply(table, OPEN, { once: keyed("k"), elapsed: 16 })).toMatchObject({
      session: 3,
      replayed: false,
    });
    expect(table.session(1)).toBeUndefined();
    expect(table.totals()).toMatchObject({ sessions: 2, digest: table.digestOfRows() });
  });

  it("evicts the least recently used session for a new session, even if the other session's latest use is in the same log entry", () => {
    const items = [
      item(add("a"), place(1, 1)),
      item(OPEN),
      item(add("a"), place(2, 1)),
      item(add("a"), place(1, 1)),
    ];
    expect(applyPayload(table, { elapsed: 30, items }, SMALL)).toMatchObject([
      { outcome: { kind: "done" } },
      { outcome: { session: 3 } },
      { outcome: { code: "SESSION_EXPIRED" } },
      { outcome: { replayed: true } },
    ]);
    expect(table.totals()).toMatchObject({ sessions: 2, digest: table.digestOfRows() });
  });

  it("does not count a refused request as a use, so that its session is still evicted for a new session in the same log entry", () => {
    const items = [item(add("a"), place(1, 1, 2)), item(OPEN), item(add("a"), place(1, 1))];
    expect(applyPayload(table, { elapsed: 30, items }, SMALL)).toMatchObject([
      { outcome: { code: "SESSION_EXPIRED" } },
      { outcome: { session: 3 } },
      { outcome: { code: "SESSION_EXPIRED" } },
    ]);
    expect(table.totals()).toMatchObject({ sessions: 2, digest: table.digestOfRows() });
  });

  it("evicts the lowest ID among sessions that were last used at the same time", () => {
    const items = [item(add("a"), place(2, 1)), item(add("a"), place(1, 1))];
    applyPayload(table, { elapsed: 1, items }, SMALL);
    expect(table.sessionRows.oldest()?.id).toBe(1);
    apply(table, OPEN, { elapsed: 21 });
    expect([table.session(1), table.session(2)?.id]).toEqual([undefined, 2]);
  });

  it("does not evict the oldest session for a new session if the request to open the new session was sent through the oldest", () => {
    expect(apply(table, OPEN, { once: place(1, 1), elapsed: 30 })).toMatchObject({ session: 3 });
    expect(apply(table, OPEN, { once: place(1, 1) })).toMatchObject({ session: 3, replayed: true });
    expect(table.totals()).toMatchObject({ sessions: 2, digest: table.digestOfRows() });
  });
});
