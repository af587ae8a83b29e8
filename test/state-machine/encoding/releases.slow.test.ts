/** Compares this program with the codec and the state machine of each release. */

import { join } from "node:path";
import fc from "fast-check";
import { describe, expect, it, type TestContext } from "vitest";
import * as current from "../../../src/state-machine/index.ts";
import { requires } from "../../support/capability.ts";
import { cases, ownSeed } from "../../support/cases.ts";
import { checkOutRelease, RELEASES, stateMachineFolder, THIRD_RELEASE } from "../../support/released.ts";
import { anyBillingItem, anyHistoryOfAnyFormat, leaderPeriods } from "../generators/billing-commands.ts";
import { add, anyItem, batch, item, keyed, periodsAt, SMALL } from "../generators/commands.ts";
import { planHistory } from "../generators/plan-commands.ts";
import { MemoryTable } from "../kits/memory-table.ts";

/** With the name that the releases use for `idsRemoved`. */
const LIMITS = { ...SMALL, membersRemoved: SMALL.idsRemoved };
const SEED = ownSeed(20_261_225);

/** The remembered form of each command's outcome. The digest covers the effects of runs. */
function outcomeBytes(program: typeof current, table: current.WorkingSet, entry: Uint8Array): unknown[] {
  const payload = program.decodePayload(entry);
  const outcomes = program.applyPayload(table, payload, LIMITS);
  return payload.items.map((item, at) => {
    if (item.kind !== "command") return item.kind;
    const { operation } = item.command;
    // The releases compute the results of a batch of plain adds from the batch in its ticket.
    const ticket = { item: at, offset: 0, ...(operation.kind === "batch" ? { batch: operation } : {}) };
    const outcome = program.outcomeOf(outcomes, ticket);
    return [outcome.replayed, program.encodeOutcome(outcome, operation)];
  });
}

describe.each(RELEASES)("release $commit", ({ commit, clusterVersion }) => {
  const format = current.payloadFormat(clusterVersion);

  async function load(context: TestContext): Promise<typeof current & { MemoryTable: typeof MemoryTable }> {
    requires(context, "history");
    const checkout = checkOutRelease(commit);
    const folder = stateMachineFolder(checkout);
    const released = await import(join(checkout, "src", folder, "index.ts"));
    // From 0.3.0 on, the table in memory belongs to the tests.
    if ("MemoryTable" in released) return released;
    return { ...released, ...(await import(join(checkout, "test", folder, "memory-table.ts"))) };
  }

  function passesGate(item: current.Item): boolean {
    return item.kind === "run" || current.commandVersion(item.command) <= clusterVersion;
  }

  /** The entry that a leader of this program proposes in a cluster of the release's version. */
  function entryWith(items: readonly current.Item[], elapsed: number, time: number): current.Payload {
    return format === undefined
      ? { elapsed, items }
      : { format, elapsed, time, periods: new Map([...leaderPeriods(time), ...periodsAt(time)]), items };
  }

  it("decodes exactly the commands that the version gate lets through", async (context) => {
    const released = await load(context);
    const reads = (payload: current.Payload): boolean => {
      try {
        // A field that the release ignores would be missing from its own encoding.
        const entry = current.encodePayload(payload);
        expect(released.encodePayload(released.decodePayload(entry) as current.Payload)).toEqual(entry);
        return true;
      } catch {
        return false;
      }
    };
    fc.assert(
      fc.property(
        fc.oneof(anyItem, anyBillingItem),
        (item) => reads(entryWith([item], 1, 1)) === passesGate(item),
      ),
      { seed: SEED, numRuns: cases(5_000) },
    );
  });

  it("gives the same revisions when a batch finds counters that expired and are not removed yet", async (context) => {
    const released = await load(context);
    const keys = ["a", "b", "c"];
    const expiring = keys.map((key) => item(add(key, 1n, { expiry: { afterMs: 5 } })));
    const plain = batch(...keys.map((key) => add(key)));
    const limits = { ...LIMITS, expiredRemoved: 1 };
    for (const last of [
      item(plain),
      item(plain, keyed("k")),
      item(batch(add("b", 1n, { max: 9n }), add("c"))),
    ]) {
      const entries = [
        entryWith(expiring.filter(passesGate), 1, 1),
        entryWith([last].filter(passesGate), 9, 10),
      ];
      const [ours, theirs] = [new MemoryTable(), new released.MemoryTable()];
      for (const entry of entries.map((payload) => current.encodePayload(payload))) {
        current.applyPayload(ours, current.decodePayload(entry), limits);
        released.applyPayload(theirs, released.decodePayload(entry), limits);
      }
      expect(ours.totals()).toMatchObject(theirs.totals());
    }
  });

  it("gives the same results and digests as this program for the same entries", async (context) => {
    const released = await load(context);
    fc.assert(
      fc.property(anyHistoryOfAnyFormat, (history) => {
        const [ours, theirs] = [new MemoryTable(), new released.MemoryTable()];
        for (const { items, elapsed, time = 1 } of history) {
          const entry = current.encodePayload(entryWith(items.filter(passesGate), elapsed, time));
          expect(outcomeBytes(current, ours, entry)).toEqual(outcomeBytes(released, theirs, entry));
          expect(ours.totals()).toMatchObject(theirs.totals());
        }
      }),
      { seed: SEED, numRuns: cases(300) },
    );
  });

  if (format !== undefined && format >= 5)
    it("stores the same ledgers in histories of plans, grants and late webhooks", async (context) => {
      const released = await load(context);
      for (let seed = 1; seed <= cases(30); seed++) {
        const [ours, theirs] = [new MemoryTable(), new released.MemoryTable()];
        for (const payload of planHistory(seed, 80, format === 5 ? undefined : (seed % 2) * 20)) {
          const entry = current.encodePayload(payload);
          expect(outcomeBytes(current, ours, entry)).toEqual(outcomeBytes(released, theirs, entry));
          expect(ours.totals()).toMatchObject(theirs.totals());
        }
      }
    });
});

/** The tag and the fields of an operation and of the operations in it. */
function features(operation: current.Operation): string[] {
  const fields = Object.entries(operation).flatMap(([name, value]) => [
    name,
    ...(name === "expiry" ? Object.keys(value ?? {}).map((part) => `${name}.${part}`) : []),
  ]);
  const parts =
    operation.kind === "batch" ? operation.changes : operation.kind === "list" ? operation.operations : [];
  return [
    `tag ${current.packOperation(operation)[1]}`,
    ...fields.map((field) => `${operation.kind}.${field}`),
    ...parts.flatMap(features),
  ];
}

it("compares histories in which every operation and option of release 0.3.0 succeeds", () => {
  const format = current.payloadFormat(THIRD_RELEASE.clusterVersion);
  const reached = new Set<string>();
  for (const history of fc.sample(anyHistoryOfAnyFormat, { seed: SEED, numRuns: 300 })) {
    const table = new MemoryTable();
    for (const { items, elapsed, time = 1 } of history) {
      const periods = new Map([...leaderPeriods(time), ...periodsAt(time)]);
      const outcomes = current.applyPayload(table, { format, elapsed, time, periods, items }, LIMITS);
      for (const [at, item] of items.entries()) {
        const made = outcomes[at];
        if (item.kind === "run" || (made?.kind === "command" && made.outcome.kind === "refused")) continue;
        const { operation, idempotency, tenant } = item.command;
        for (const feature of features(operation)) reached.add(feature);
        if (idempotency !== undefined)
          reached.add(`${tenant === undefined ? "shared" : "tenant"}.${idempotency.kind}`);
      }
    }
  }
  const period = ["per", "at", "resolved"];
  const expiry = ["expiry.at", "expiry.afterMs"];
  const options = {
    add: ["min", "max", "saturate", "once", "strict", "expiry.renews", "expiry.holds", ...expiry, ...period],
    set: ["ifRevision", "keepExpiry", ...expiry],
    delete: ["ifRevision"],
    expire: ["ifRevision", "ifExpiry", ...expiry],
    resolveHold: ["by", ...period],
    resizeHold: ["min", "max", ...expiry, ...period],
    list: ["watched"],
    setting: ["ifAbsent"],
    shared: ["key", "session"],
    tenant: ["key", "session"],
  };
  const wanted = [
    ...Array.from({ length: 17 }, (_, tag) => `tag ${tag}`),
    ...Object.entries(options).flatMap(([kind, names]) => names.map((name) => `${kind}.${name}`)),
  ];
  expect(wanted.filter((feature) => !reached.has(feature))).toEqual([]);
});
