import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { storedKey } from "../../../src/state-machine/entries/retries/tenants.ts";
import { applyPayload, type Limits, type Operation, type Payload } from "../../../src/state-machine/index.ts";
import { idSetName } from "../../../src/state-machine/storage/tables/id-sets.ts";
import { slowCases } from "../../support/cases.ts";
import { expectEqual } from "../../support/equal.ts";
import { anyBillingHistory } from "../generators/billing-commands.ts";
import { anyHistory, SMALL, WIDE, withRetries } from "../generators/commands.ts";
import { anyPeriodHistory } from "../generators/period-commands.ts";
import { MemoryTable } from "../kits/memory-table.ts";
import { applyBoth } from "./apply-both.ts";
import { storedOrder } from "./expiry-order.ts";
import { withWorkLimits } from "./expiry-trace.ts";
import { BILLING_CASES, type BillingCase, bareOutcomes, NaiveModel } from "./naive-model.ts";

const AMPLE = 1_000_000;

function agrees(limits: Limits, history: readonly Payload[], reached?: (name: BillingCase) => void): void {
  const table = new MemoryTable();
  const model = new NaiveModel(limits, reached);
  model.expiryOrder = storedOrder(table, limits.idsRemoved);
  for (const payload of history) {
    const { outcomes, expected } = applyBoth(table, model, payload, limits);
    expectEqual(bareOutcomes(payload.items, outcomes), expected);
    // A smaller work limit may leave rows that the model has dropped.
    if ((payload.workLimit ?? AMPLE) === AMPLE) compareStates(table, model);
  }
}

function compareStates(table: MemoryTable, model: NaiveModel): void {
  const byKey = (a: { key: string }, b: { key: string }): number => (a.key < b.key ? -1 : 1);
  const counters = [...model.counters].map(([key, { value, revision }]) => ({ key, value, revision }));
  expectEqual([...table.counters()].sort(byKey), counters.sort(byKey));
  for (const [key, { ids, expiry, holds = [] }] of model.counters) {
    expectEqual(table.expiry(key), expiry);
    const set = idSetName(key, table.generation(key));
    for (const id of ["m", "n", "o"]) {
      expectEqual(table.hasId(set, id), ids.includes(id));
      const [found, expected] = [table.hold(set, id), holds.find(({ hold }) => hold?.id === id)];
      expectEqual([found?.at, found?.hold], [expected?.at, expected?.hold]);
    }
  }
  const totals = table.totals();
  expectEqual(totals, {
    ...totals,
    revision: model.revision,
    logTime: model.now,
    counters: model.counters.size,
    rememberedKeys: model.keys.length,
    sessions: model.sessions.length,
    sessionsOpened: model.opened,
    settings: model.settings.size,
    settingsChanged: model.settingsChanged,
    digest: table.digestOfRows(),
  });
  expectEqual(table.settings(), model.settings);
  for (const { key, tenant, at } of model.keys) expectEqual(table.outcome(storedKey(key, tenant))?.at, at);
  for (const { id, tenant, usedAt, first, seqs } of model.sessions) {
    const row = table.session(id);
    expectEqual([row?.usedAt, row?.firstUnanswered, row?.tenant], [usedAt, first, tenant]);
    expectEqual(new Set(row?.outcomes.keys()), new Set(seqs.keys()));
  }
}

describe("applying random log entries", () => {
  it("matches the reference model if only a few idempotency keys and client sessions can be remembered", async () => {
    await fc.assert(
      fc.property(anyHistory, (history) => agrees(SMALL, history)),
      { numRuns: slowCases(500) },
    );
  });

  it("matches the reference model while the deduplication IDs of deleted counters are removed over several entries", async () => {
    await fc.assert(
      fc.property(anyHistory, (history) => agrees({ ...WIDE, idsRemoved: 2 }, history)),
      { numRuns: slowCases(1_000) },
    );
  });

  it("matches the reference model if there is room to remember every idempotency key and client session", async () => {
    await fc.assert(
      fc.property(anyHistory, (history) => agrees(WIDE, history)),
      { numRuns: slowCases(250) },
    );
  });

  it("matches the reference model, however few expired rows each log entry may remove", async () => {
    const small = { ...SMALL, sessionBytesMax: WIDE.sessionBytesMax };
    const limits = fc.constantFrom(WIDE, small, { ...WIDE, expiredRemoved: 0 });
    const histories = fc.oneof(anyBillingHistory, anyPeriodHistory);
    const last: Payload = { format: 8, elapsed: 0, time: 0, workLimit: AMPLE, items: [] };
    await fc.assert(
      fc.property(limits, histories, fc.nat(), (some, history, seed) =>
        agrees(some, [...withWorkLimits(history, seed, seed % 3), last]),
      ),
      { numRuns: slowCases(600) },
    );
  });

  it("matches the reference model when commands are repeated and flagged as retries", async () => {
    const limits = fc.constantFrom(WIDE, { ...SMALL, sessionBytesMax: WIDE.sessionBytesMax });
    // Each command is sent twice, and once more with the next entry.
    const repeated = anyBillingHistory.map((history) =>
      history.map((payload, at) => ({
        ...payload,
        items: [...(history[at - 1]?.items ?? []), ...payload.items, ...payload.items],
      })),
    );
    await fc.assert(
      fc.property(limits, repeated, (some, history) => agrees(some, withRetries(history))),
      { numRuns: slowCases(300) },
    );
  });

  it("matches the reference model with quotas, reservations and tenants", async () => {
    // The model does not know the size of a remembered outcome.
    const limits = fc.constantFrom(WIDE, { ...SMALL, sessionBytesMax: WIDE.sessionBytesMax });
    await fc.assert(
      fc.property(limits, anyBillingHistory, (some, history) => agrees(some, history)),
      { numRuns: slowCases(1_000) },
    );
  });

  it("matches the reference model for set, expire and delete on per-period counters, and holds on expiring counters", async () => {
    await fc.assert(
      fc.property(anyPeriodHistory, (history) => agrees(WIDE, history)),
      { numRuns: slowCases(500) },
    );
  });

  it("matches the reference model in histories that cover every rule of quotas, reservations and tenants", async () => {
    const reached = new Set<BillingCase>();
    for (const history of await fc.sample(anyBillingHistory, { numRuns: 400, seed: 1 }))
      agrees(WIDE, history, (name) => reached.add(name));
    expect(
      BILLING_CASES.filter((name) => !reached.has(name)),
      "never happened",
    ).toEqual([]);
  });

  it("produces successes, replayed retries and each of nine refusal codes at least once in 200 histories", async () => {
    const seenCodes = new Set<string>();
    for (const history of await fc.sample(anyHistory, { numRuns: 200, seed: 1 })) {
      const table = new MemoryTable();
      for (const payload of history) {
        for (const one of bareOutcomes(payload.items, applyPayload(table, payload, SMALL))) {
          seenCodes.add(one.kind === "done" ? "done" : one.code).add(`${one.kind} replayed ${one.replayed}`);
        }
      }
    }
    expect([...seenCodes].sort()).toEqual([
      "COUNTER_NOT_FOUND",
      "COUNTER_OVERFLOW",
      "HOLD_NOT_FOUND",
      "IDEMPOTENCY_CAPACITY",
      "IDEMPOTENCY_KEY_REUSED",
      "LIMIT_REACHED",
      "REVISION_MISMATCH",
      "SESSION_EXPIRED",
      "SETTINGS_LIMIT",
      "done",
      "done replayed false",
      "done replayed true",
      "refused replayed false",
      "refused replayed true",
    ]);
  });

  it("gives the same outcomes and state on a follower that starts from a snapshot at any index", async () => {
    await fc.assert(
      fc.property(anyHistory, fc.nat(12), (history, cut) => {
        const straight = new MemoryTable();
        const all = history.map((payload) => applyPayload(straight, payload, SMALL));
        const leader = new MemoryTable();
        for (const payload of history.slice(0, cut)) applyPayload(leader, payload, SMALL);
        const follower = leader.clone();
        // What the leader goes on to do must not reach into the snapshot.
        for (const payload of history.slice(cut)) applyPayload(leader, payload, SMALL);
        const rest = history.slice(cut).map((payload) => applyPayload(follower, payload, SMALL));
        expectEqual(rest, all.slice(cut));
        expectEqual(follower.totals(), straight.totals());
        expectEqual(leader.totals(), straight.totals());
        expectEqual(follower.digestOfRows(), straight.totals().digest);
      }),
      { numRuns: slowCases(200) },
    );
  });
});

function hold(once: string, by: bigint, key: string = "a", afterMs: number = 10): Operation {
  return { kind: "add", key, by, once, expiry: { afterMs, holds: true } };
}

function entry(time: number, ...operations: readonly Operation[]): Payload {
  const items = operations.map((operation) => ({ kind: "command", command: { operation } }) as const);
  return { elapsed: 10, time, format: 3, items };
}

it("matches the reference model on the removal order of an expired hold and a recreated counter whose old IDs await cleanup", () => {
  const expiring = { kind: "add", key: "a", by: 1n, once: "n", expiry: { afterMs: 10 } } as const;
  const held = hold("m", 1n, "a", 200);
  // With a third ID, the cleanup outlasts the history.
  for (const holds of [[held], [held, hold("o", 1n, "a", 200)]])
    agrees({ ...WIDE, idsRemoved: 1 }, [
      entry(120, ...holds),
      entry(150, expiring),
      entry(180, hold("m", 1n, "b", 5)),
      entry(180, expiring),
      entry(210),
    ]);
});

it("matches the reference model on the release order of holds that expire together on a counter that expired and was recreated", () => {
  // Earlier writes change the revision that names the generation, and with it the order.
  for (let writes = 0; writes < 8; writes++)
    agrees({ ...WIDE, idsRemoved: 1 }, [
      entry(110, ...Array.from({ length: writes }, () => ({ kind: "add", key: "b", by: 1n }) as const)),
      entry(120, { kind: "add", key: "a", by: -3n, expiry: { afterMs: 30 } }),
      entry(130, hold("m", -3n)),
      entry(150, hold("m", -3n), hold("n", 2n), { kind: "set", key: "a", value: 2n ** 63n - 1n }),
      entry(180),
    ]);
});
