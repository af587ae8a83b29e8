/** Compares this program with the codec and the state machine of each release. */

import { isDeepStrictEqual } from "node:util";
import * as fc from "fast-check";
import { describe, expect, it, type TestContext, vi } from "vitest";
import { SUBSCRIPTIONS_VERSION } from "../../../src/base/index.ts";
import { encodeOutcome } from "../../../src/state-machine/entries/retries/outcome-codec.ts";
import { OpenAccount } from "../../../src/state-machine/features/books/account.ts";
import * as machine from "../../../src/state-machine/index.ts";
import { requires } from "../../support/capability.ts";
import { ownSeed, rangeEnds, slowCases } from "../../support/cases.ts";
import {
  RELEASE_0_1,
  RELEASE_0_2,
  RELEASE_0_3,
  RELEASE_0_5,
  RELEASES,
  releasesSince,
} from "../../support/released.ts";
import { importRelease } from "../../support/released-paths.ts";
import { anyBillingItem, anyHistoryOfAnyFormat, leaderPeriods } from "../generators/billing-commands.ts";
import { add, anyItem, batch, item, keyed, periodsAt, SMALL } from "../generators/commands.ts";
import { fitsFirstFormat, fitsSecondFormat } from "../generators/old-formats.ts";
import { planHistory } from "../generators/plan-commands.ts";
import { MemoryTable } from "../kits/memory-table.ts";
import { packOperation } from "../kits/operation-bytes.ts";
import { type Log, recordJourneys, recordLateWebhooks, withoutSubscriptions } from "./billing-logs.ts";
import { loadFirstVersion } from "./first-version.ts";

/** With the name that the releases use for `idsRemoved`. */
const LIMITS = { ...SMALL, membersRemoved: SMALL.idsRemoved };
const SEED = ownSeed(20_261_225);

const current = { ...machine, encodeOutcome };

type Released = typeof current & {
  MemoryTable: typeof MemoryTable;
  /** Whether the release's log can contain the item. */
  knows(item: machine.Item): boolean;
};

/** The remembered form of each command's outcome. The digest covers the effects of runs. */
function outcomeBytes(
  program: typeof current,
  table: machine.WorkingSet,
  entry: Uint8Array,
  limits: typeof current.LIMITS,
): unknown[] {
  const payload = program.decodePayload(entry);
  const outcomes = program.applyPayload(table, payload, limits);
  return payload.items.map((item, at) => {
    if (item.kind !== "command") return item.kind;
    const { operation } = item.command;
    // The releases compute the results of a batch of plain adds from the batch in its ticket.
    const ticket = { item: at, offset: 0, ...(operation.kind === "batch" ? { batch: operation } : {}) };
    const outcome = program.outcomeOf(outcomes, ticket);
    return [outcome.replayed, program.encodeOutcome(outcome, operation)];
  });
}

/**
 * Returns a function that applies the next entry of a log in both programs, and compares the outcomes and the totals.
 * @param limits - by default, each program has its own limits, as in production.
 */
function startComparison(
  released: Released,
  limits?: typeof LIMITS,
): (payload: machine.Payload, name?: string) => void {
  const [ours, theirs] = [new MemoryTable(), new released.MemoryTable()];
  return (payload, name) => {
    const entry = current.encodePayload(payload);
    const actual = {
      responses: outcomeBytes(current, ours, entry, limits ?? current.LIMITS),
      ...ours.totals(),
    };
    const expected = {
      responses: outcomeBytes(released, theirs, entry, limits ?? released.LIMITS),
      ...theirs.totals(),
    };
    // `expect` would take longer than both programs together.
    if (isDeepStrictEqual(actual, { ...actual, ...expected })) return;
    expect(actual, name).toMatchObject(expected);
  };
}

/** The tests of credits have a range of their own, which begins with the first release that has plans. */
const COMPARED = new Set([...rangeEnds(RELEASES), ...rangeEnds(releasesSince(RELEASE_0_5))]);

describe.each([...COMPARED])("the code of release $version", (release) => {
  const { clusterVersion } = release;
  const format = current.payloadFormat(clusterVersion);

  async function load(context: TestContext): Promise<Released> {
    requires(context, "history");
    const firstVersion = await loadFirstVersion(context);
    const released = await importRelease<Omit<Released, "knows">>(release, [
      "src/state-machine/entries/retries/outcome-codec.ts",
      "src/state-machine/index.ts",
      "test/state-machine/kits/memory-table.ts",
    ]);
    return {
      ...released,
      knows: (item) => item.kind === "run" || firstVersion(item.command) <= clusterVersion,
    };
  }

  /** The entry that a leader of the release proposes. */
  function entryWith(items: readonly machine.Item[], elapsed: number, time: number): machine.Payload {
    return format === undefined
      ? { elapsed, items }
      : { format, elapsed, time, periods: new Map([...leaderPeriods(time), ...periodsAt(time)]), items };
  }

  it("can decode a random command if and only if the command's first cluster version is not newer than the release", async (context) => {
    const released = await load(context);
    const reads = (payload: machine.Payload): boolean => {
      try {
        // A field that the release ignores would be missing from its own encoding.
        const entry = current.encodePayload(payload);
        expect(released.encodePayload(released.decodePayload(entry) as machine.Payload)).toEqual(entry);
        return true;
      } catch {
        return false;
      }
    };
    await fc.assert(
      fc.property(
        fc.oneof(anyItem, anyBillingItem),
        (item) => reads(entryWith([item], 1, 1)) === released.knows(item),
      ),
      { seed: SEED, numRuns: slowCases(5_000) },
    );
  });

  it("gives the same revisions as the current code when a batch finds counters that expired and are not removed yet", async (context) => {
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
        entryWith(expiring.filter(released.knows), 1, 1),
        entryWith([last].filter(released.knows), 9, 10),
      ];
      const [ours, theirs] = [new MemoryTable(), new released.MemoryTable()];
      for (const entry of entries.map((payload) => current.encodePayload(payload))) {
        current.applyPayload(ours, current.decodePayload(entry), limits);
        released.applyPayload(theirs, released.decodePayload(entry), limits);
      }
      expect(ours.totals()).toMatchObject(theirs.totals());
    }
  });

  it("gives the same results and state digests as the current code when both apply the same random log entries", async (context) => {
    const released = await load(context);
    await fc.assert(
      fc.property(anyHistoryOfAnyFormat, (history) => {
        const compare = startComparison(released, LIMITS);
        for (const { items, elapsed, time = 1 } of history)
          compare(entryWith(items.filter(released.knows), elapsed, time));
      }),
      { seed: SEED, numRuns: slowCases(300) },
    );
  });

  if (clusterVersion < RELEASE_0_5.clusterVersion) return;
  const hasSubscriptions = clusterVersion >= SUBSCRIPTIONS_VERSION;

  function inReleasedFormat({ name, payloads }: Log): Log {
    return { name, payloads: payloads.map((payload) => ({ ...payload, format })) };
  }

  /** Skips the commands that the release does not know. */
  async function compareLogs(
    context: TestContext,
    logs: readonly Log[],
    limits?: typeof LIMITS,
  ): Promise<void> {
    const released = await load(context);
    const putLedger = vi.spyOn(OpenAccount.prototype, "putLedger");
    context.onTestFinished(() => putLedger.mockRestore());
    let logsWithLedger = 0;
    for (const { name, payloads } of logs) {
      const compare = startComparison(released, limits);
      for (const [index, payload] of payloads.entries()) {
        const items = hasSubscriptions ? payload.items : payload.items.map(withoutSubscriptions);
        compare({ ...payload, items: items.filter(released.knows) }, `${name}, entry ${index}`);
      }
      if (putLedger.mock.calls.length > 0) logsWithLedger++;
      putLedger.mockClear();
    }
    expect(logsWithLedger, "most logs store a ledger").toBeGreaterThan(logs.length / 2);
  }

  it("stores the same credit balances as the current code in random histories of plans and grants", async (context) => {
    const logs = Array.from({ length: slowCases(30) }, (_, at) => {
      const seed = at + 1;
      const upgradeAt = hasSubscriptions ? (seed % 2) * 20 : undefined;
      return { name: `seed ${seed}`, payloads: planHistory(seed, 80, upgradeAt, format) };
    });
    await compareLogs(context, logs, LIMITS);
  });

  it("stores the same credit balances as the current code for the logs of the API's billing tests", async (context) => {
    await compareLogs(context, (await recordJourneys()).map(inReleasedFormat));
  });

  it("stores the same credit balances as the current code when both apply logs in which subscription changes arrive late", async (context) => {
    await compareLogs(context, (await recordLateWebhooks()).map(inReleasedFormat));
  });
});

/** The tag and the fields of an operation and of the operations in it. */
function features(operation: machine.Operation): string[] {
  const fields = Object.entries(operation).flatMap(([name, value]) => [
    name,
    ...(name === "expiry" ? Object.keys(value ?? {}).map((part) => `${name}.${part}`) : []),
  ]);
  const parts =
    operation.kind === "batch" ? operation.changes : operation.kind === "list" ? operation.operations : [];
  return [
    `tag ${packOperation(operation)[1]}`,
    ...fields.map((field) => `${operation.kind}.${field}`),
    ...parts.flatMap(features),
  ];
}

it("the generators of old entries select exactly the commands that releases 0.1.0 and 0.2.0 know", async (context) => {
  const firstVersion = await loadFirstVersion(context);
  await fc.assert(
    fc.property(fc.oneof(anyItem, anyBillingItem), (one) => {
      const version = one.kind === "run" ? 0 : firstVersion(one.command);
      expect([fitsFirstFormat(one), fitsSecondFormat(one)]).toEqual(
        [RELEASE_0_1, RELEASE_0_2].map(({ clusterVersion }) => version <= clusterVersion),
      );
    }),
    { seed: SEED, numRuns: slowCases(5_000) },
  );
});

it("the random histories that are compared with earlier releases cover every operation and option of release 0.3.0", async () => {
  const format = current.payloadFormat(RELEASE_0_3.clusterVersion);
  const reached = new Set<string>();
  for (const history of await fc.sample(anyHistoryOfAnyFormat, { seed: SEED, numRuns: 300 })) {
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
