/**
 * Compares policies, limit checks, events, strings and hashes with release 0.4.0, and histories that continue in payload
 * format 5, with stored periods, plans and grants, with release 0.5.0. Each later release gets histories in its own format.
 * The model tests in test/state-machine check that these histories reach each rule.
 */

import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { defined, Prng } from "../../src/base/index.ts";
import { readFewHolds } from "../../src/state-machine/features/counters/queries.ts";
import {
  applyPayload,
  decodePayload,
  encodePayload,
  INCREMENT_TENANT,
  LIMIT_TENANT,
  LIMITS,
  type Payload,
  payloadFormat,
  readStatement,
  runQuery,
  type StateQuery,
  type WorkingSet,
  withTenant,
} from "../../src/state-machine/index.ts";
import { withHeldAmounts } from "../../src/store/state/held-amounts.ts";
import { RowReader } from "../../src/store/state/sqlite-rows.ts";
import { openToRead, readMeta, verifyRows } from "../../src/store/state/sqlite-schema.ts";
import { budgetHistory } from "../state-machine/generators/budget-commands.ts";
import { clawbackHistory } from "../state-machine/generators/clawback-commands.ts";
import { add, item, remove, set, withRetries } from "../state-machine/generators/commands.ts";
import { eventHistory } from "../state-machine/generators/event-commands.ts";
import {
  addressHistory,
  limiterHistory,
  usageHistory,
} from "../state-machine/generators/limiter-commands.ts";
import { planHistory } from "../state-machine/generators/plan-commands.ts";
import { smallOperation } from "../state-machine/generators/small-commands.ts";
import { listKeys, otherReads } from "../state-machine/independence/reads.ts";
import { MemoryTable } from "../state-machine/kits/memory-table.ts";
import { withWorkLimits } from "../state-machine/model/expiry-trace.ts";
import { requires } from "../support/capability.ts";
import { rangeEnds, slowCases } from "../support/cases.ts";
import { expectEqual } from "../support/equal.ts";
import { RELEASE_0_4, RELEASE_0_5, RELEASE_0_6, RELEASE_0_7, releasesSince } from "../support/released.ts";
import { Current } from "./differential/current.ts";
import { loadProgram, type Program } from "./differential/program.ts";
import { dump } from "./differential/queries.ts";
import { memorySource } from "./memory-source.ts";
import { CLUSTER, makeDirectory, removeDirectory } from "./state-log.ts";

const OURS: Program = { Current, readFewHolds, readStatement, runLimiterQuery: runQuery };

const CREDIT_QUERIES: readonly StateQuery[] = [
  { kind: "plans", subject: "x" },
  { kind: "grants", policy: "tokens", subject: "x" },
  { kind: "grants", policy: "prepaid", subject: "x", page: { after: "", limit: 10 } },
  { kind: "notices", after: 0, limit: 20 },
];

let directory = "";
beforeEach(() => {
  directory = makeDirectory();
});
afterEach(() => removeDirectory(directory));

/** Includes a dry run of each limit check in the entry. */
function readEverything(
  program: Program,
  table: WorkingSet,
  { items, format = 4 }: Payload,
  queries: readonly StateQuery[],
): unknown[] {
  const pages = table
    .list("", undefined, 1_000)
    ?.map(({ key }) => [
      program.readStatement(table, { kind: "statement", key, isNewestFirst: true, limit: 3 }),
      program.readFewHolds(table, { key, after: undefined, limit: 2 }),
    ]);
  const dryRuns = items.map((one) => {
    const operation = one.kind === "command" ? one.command.operation : undefined;
    return (
      operation?.kind === "limit" &&
      program.runLimiterQuery(table, { kind: "limit", command: { operation }, format })
    );
  });
  const policies = program.runLimiterQuery(table, { kind: "policies" });
  const overrides = program.runLimiterQuery(table, { kind: "overrides", policy: "a", limit: 10 });
  const credits = format < 5 ? [] : CREDIT_QUERIES.map((query) => program.runLimiterQuery(table, query));
  const others = queries.map((query) => program.runLimiterQuery(table, query));
  return [table.totals(), pages, dryRuns, policies, overrides, credits, others];
}

function advanceFlush(ours: Current): void {
  if (ours.phase === "idle") ours.beginFlush();
  else if (ours.phase === "begun") ours.write();
  else ours.endFlush();
}

function flushAndDump(machine: Current, path: string): unknown {
  while (machine.phase !== "idle") advanceFlush(machine);
  machine.beginFlush();
  machine.write();
  const database = openToRead(path);
  try {
    const { rows } = dump(database);
    // A node that has restarted leaves removed events out of its next run (see id-index.ts).
    return { ...rows, event_runs: rows["event_runs"]?.length };
  } finally {
    database.close();
  }
}

function expectStoredRows(path: string, expected: MemoryTable): void {
  const database = openToRead(path);
  try {
    const { totals } = readMeta(database, CLUSTER);
    expect(totals).toEqual(expected.totals());
    verifyRows(database, totals);
    if (!totals.heldCounters) return;
    const source = memorySource(expected.shown().map(({ held: _, ...row }) => row));
    const scanned = withHeldAmounts(source, database, new RowReader(path));
    const shown = expected.shown();
    expect([...scanned.rows("", undefined)]).toEqual(shown);
    expect(shown.toReversed().map(({ key }) => scanned.row(key))).toEqual(shown.toReversed());
  } finally {
    database.close();
  }
}

function expectAgreement(release: Program, seed: number, history: readonly Payload[]): void {
  const prng = new Prng(seed);
  const limits = { ...LIMITS, idsRemoved: prng.pick([1, 250]), expiredRemoved: 1 };
  const options = {
    path: join(directory, `${seed}.db`),
    limits,
    cachedRows: prng.pick([1, 1_000]),
    historyRows: 20,
  };
  const reference = new MemoryTable();
  const theirPath = join(directory, `${seed}-released.db`);
  const theirs = new release.Current({ ...options, path: theirPath, cachedRows: 1_000 });
  let ours = new Current(options);
  try {
    const log = history.map((payload) => {
      const bytes = encodePayload(payload);
      applyPayload(reference, decodePayload(bytes), limits);
      const outcomes = theirs.apply(bytes);
      // A release's working set does not know this program's tables, so the queries are chosen from the reference.
      const queries = (payload.format ?? 4) < 12 ? [] : otherReads(reference, listKeys(reference));
      const state = theirs.query((table) => readEverything(release, table, payload, queries));
      return { payload, bytes, outcomes, queries, state };
    });
    while (ours.applied < log.length) {
      const where = `seed ${seed}, entry ${ours.applied}`;
      const { payload, bytes, outcomes, queries, state } = defined(
        log[ours.applied],
        "test: the log has the next entry",
      );
      expectEqual(ours.apply(bytes), outcomes, where);
      if (prng.chance(0.3))
        expectEqual(
          ours.query((table) => readEverything(OURS, table, payload, queries)),
          state,
          where,
        );
      while (prng.chance(0.35)) advanceFlush(ours);
      if (!prng.chance(0.03)) continue;
      ours.crash();
      ours = new Current(options);
    }
    expectEqual(flushAndDump(ours, options.path), flushAndDump(theirs, theirPath), `seed ${seed}, rows`);
    expectStoredRows(options.path, reference);
  } finally {
    ours.crash();
    theirs.crash();
  }
}

function smallHistory(seed: number): readonly Payload[] {
  const prng = new Prng(seed);
  return Array.from({ length: 40 }, (_, at) => ({
    format: 4,
    elapsed: 30,
    time: 30 * at,
    items: [item(smallOperation(prng)), item(smallOperation(prng))],
  }));
}

it.for([
  ["policies and limit checks", limiterHistory, 20],
  ["usage events", usageHistory, 10],
  ["increments with event IDs", eventHistory, 6],
  ["strings and hashes", smallHistory, 6],
] as const)(
  "the state machine gives the same results and rows as release 0.4.0 for random %s, despite cache evictions, flushes and crashes",
  async ([, makeHistory, seeds], context) => {
    requires(context, "history");
    const release = await loadProgram(RELEASE_0_4);
    for (let seed = 1; seed <= slowCases(2 + seeds); seed++)
      expectAgreement(release, seed, makeHistory(seed));
  },
);

it.for([
  ["policies and limit checks", limiterHistory],
  ["usage events", usageHistory],
  [
    "policies for IP addresses",
    (seed: number, entries: number, _legacyEntries: number) => addressHistory(seed, entries),
  ],
  [
    "plans, grants and slots",
    (seed: number, entries: number, _legacyEntries: number) => planHistory(seed, entries),
  ],
] as const)(
  "the state machine gives the same results and rows as release 0.5.0 for random %s, despite cache evictions, flushes and crashes",
  async ([, makeHistory], context) => {
    requires(context, "history");
    const release = await loadProgram(RELEASE_0_5);
    let periodRows = 0;
    for (let seed = 1; seed <= slowCases(12); seed++) {
      expectAgreement(release, seed, makeHistory(seed, 60, 10 * (seed % 3)));
      const database = openToRead(join(directory, `${seed}.db`));
      periodRows += dump(database).rows["periods"]?.length ?? 0;
      database.close();
    }
    expect(periodRows).toBeGreaterThan(10);
  },
);

it("labels and budgets give the same results and rows with and without cache evictions, flushes and crashes", () => {
  let sumRows = 0;
  for (let seed = 1; seed <= slowCases(12); seed++) {
    expectAgreement(OURS, seed, budgetHistory(seed, 30));
    const database = openToRead(join(directory, `${seed}.db`));
    sumRows += dump(database).rows["label_sums"]?.length ?? 0;
    database.close();
  }
  expect(sumRows).toBeGreaterThan(10);
});

type Histories = [name: string, make: (seed: number, upgradeAt: number) => readonly Payload[]][];

const FORMAT_6_HISTORIES: Histories = [
  ["limit checks and blocks", (seed, upgradeAt) => limiterHistory(seed, 60, upgradeAt, 6)],
  ["usage events", (seed, upgradeAt) => usageHistory(seed, 60, upgradeAt, 6)],
  ["increments with event IDs", (seed) => eventHistory(seed, 40, 6)],
  ["subscriptions, credits and seats", (seed, upgradeAt) => planHistory(seed, 60, upgradeAt)],
];

it.for(FORMAT_6_HISTORIES)(
  "the state machine gives the same results and rows as release 0.6.0 for random %s, despite cache evictions, flushes and crashes",
  async ([, makeHistory], context) => {
    requires(context, "history");
    const release = await loadProgram(RELEASE_0_6);
    for (let seed = 1; seed <= slowCases(12); seed++)
      expectAgreement(release, seed, makeHistory(seed, 10 * (seed % 3)));
  },
);

/** Every fifth entry adds holds that expire together, before the next entry. */
function expiredHoldsHistory(seed: number): readonly Payload[] {
  const prng = new Prng(seed);
  const key = (): string => prng.pick(["a", "b"]);
  return Array.from({ length: 40 }, (_, at) => {
    const hold = (_: unknown, id: number) =>
      add(key(), -1n, { once: `${at}-${id}`, expiry: { afterMs: 5, holds: true } });
    const operations =
      at % 5 === 0
        ? Array.from({ length: 20 }, hold)
        : [prng.pick([set(key(), 50n), set(key(), 0n), add(key(), -1n, { min: 0n }), remove(key())])];
    return { format: 6, elapsed: 10, time: 10 * at, items: operations.map((operation) => item(operation)) };
  });
}

function withDefaultTenants(history: readonly Payload[], seed: number): Payload[] {
  const prng = new Prng(seed);
  return history.map((payload) => ({
    ...payload,
    items: payload.items.map((one) => {
      const tenant = prng.pick([undefined, INCREMENT_TENANT, LIMIT_TENANT]);
      return one.kind === "command" ? { ...one, command: withTenant(one.command, tenant) } : one;
    }),
  }));
}

describe.each(rangeEnds(releasesSince(RELEASE_0_7)))(
  "the state machine compared with that of release $version, on random command histories",
  (released) => {
    const { clusterVersion } = released;
    it.for<Histories[number]>([
      ...FORMAT_6_HISTORIES,
      ["changes during a backlog of expired holds", expiredHoldsHistory],
      ["voided credit grants whose usage is billed again", (seed) => clawbackHistory(seed, 60)],
      [
        "retries in other tenants",
        (seed) => withDefaultTenants(withRetries(eventHistory(seed, 40, 6)), seed),
      ],
      ["strings and hashes", smallHistory],
    ])(
      "gives the same results and rows for %s, through evictions, flushes and crashes",
      async ([, makeHistory], context) => {
        requires(context, "history");
        const release = await loadProgram(released);
        const format = payloadFormat(clusterVersion);
        for (let seed = 1; seed <= slowCases(12); seed++) {
          const upgradeAt = 10 * (seed % 3);
          const history = withWorkLimits(makeHistory(seed, upgradeAt), seed, upgradeAt);
          expectAgreement(
            release,
            seed,
            history.map((payload, at) => (at < upgradeAt ? payload : { ...payload, format })),
          );
        }
      },
    );
  },
);
