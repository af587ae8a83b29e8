/** Applies the same entries with the `StateDatabase` of the latest release, and with this one as a leader and as a follower. */

import { join } from "node:path";
import { afterEach, beforeEach, expect, it, type TestContext } from "vitest";
import { IncrementLog } from "../../bench/apply/entries.ts";
import { Prng } from "../../src/base/index.ts";
import type { Entry } from "../../src/raft/index.ts";
import { fingerprintOf, OPERATION_KINDS } from "../../src/state-machine/entries/operations/all.ts";
import * as machine from "../../src/state-machine/index.ts";
import { openToRead } from "../../src/store/state/sqlite-schema.ts";
import { StateDatabase } from "../../src/store/state/state-database.ts";
import { budgetHistory } from "../state-machine/generators/budget-commands.ts";
import { item } from "../state-machine/generators/commands.ts";
import { resolveOperation } from "../state-machine/generators/erasure-commands.ts";
import { erasureHistory } from "../state-machine/generators/erasure-history.ts";
import { limiterHistory, usageHistory } from "../state-machine/generators/limiter-commands.ts";
import { mixedHistory } from "../state-machine/generators/mixed-commands.ts";
import { planHistory } from "../state-machine/generators/plan-commands.ts";
import { flagItems, safeDefaultHistory } from "../state-machine/generators/safe-default-commands.ts";
import { withRebills } from "../state-machine/generators/slip-commands.ts";
import { Coverage } from "../state-machine/independence/coverage.ts";
import { runScript } from "../state-machine/independence/reads.ts";
import { MemoryTable } from "../state-machine/kits/memory-table.ts";
import { recordBusySubject } from "../state-machine/releases/billing-logs.ts";
import { toReleasedPayload } from "../state-machine/releases/released-names.ts";
import { ownSeed, sized } from "../support/cases.ts";
import { expectEqual } from "../support/equal.ts";
import { importLatestRelease } from "../support/latest-release.ts";
import { LATEST_RELEASE } from "../support/released.ts";
import { dump } from "./differential/queries.ts";
import { CLUSTER, INITIAL, LogMaker, makeDirectory, removeDirectory } from "./state-log.ts";

const OURS = { ...machine, fingerprintOf, OPERATION_KINDS, StateDatabase };
type Program = typeof OURS;

const FORMAT = machine.payloadFormat(LATEST_RELEASE.clusterVersion);

function loadRelease(context: TestContext): Promise<Program> {
  return importLatestRelease(context, [
    "src/state-machine/index.ts",
    "src/state-machine/entries/operations/all.ts",
    "src/store/state/state-database.ts",
  ]);
}

let directory = "";
let files = 0;
beforeEach(() => {
  directory = makeDirectory();
});
afterEach(() => removeDirectory(directory));

class Replica {
  readonly #program: Program;
  readonly #options: ConstructorParameters<typeof StateDatabase>[0];
  state: StateDatabase;

  constructor(program: Program, cacheBytes: number) {
    const path = join(directory, `${files++}.db`);
    this.#program = program;
    this.#options = { path, clusterId: CLUSTER, initial: INITIAL, walBytesMax: 2 ** 30, cacheBytes };
    this.state = new program.StateDatabase(this.#options);
  }

  /** Returns the outcomes as they are sent to a front end, and as the front end reads them. */
  lead(entry: Entry, items: readonly machine.Item[]): unknown {
    const { outcomes, ...applied } = this.state.apply([entry], true);
    const packed = outcomes.map(this.#program.packOutcomes);
    return { ...applied, packed, read: packed.map((one) => this.#program.unpackOutcomes(one, items)) };
  }

  restart(): void {
    this.state.close();
    this.state = new this.#program.StateDatabase(this.#options);
  }

  flushAndDump(): unknown {
    this.state.flush();
    const database = openToRead(this.#options.path);
    try {
      return { ...dump(database), meta: database.prepare("SELECT * FROM meta").get() };
    } finally {
      database.close();
    }
  }
}

/** @param flushChance - the probability of a flush after each entry. */
function compareEntries(
  release: Program,
  seed: number,
  entries: readonly Entry[],
  flushChance: number = 0.15,
): void {
  const prng = new Prng(seed);
  const open = (program: Program): Replica => new Replica(program, prng.pick([2_000, 50_000, 2 ** 26]));
  const [theirs, leader, follower] = [open(release), open(OURS), open(OURS)] as const;
  const replicas = [theirs, leader, follower];
  const compareRows = (where: string): void => {
    const expected = theirs.flushAndDump();
    expectEqual(leader.flushAndDump(), expected, `${where}, the leader's rows`);
    expectEqual(follower.flushAndDump(), expected, `${where}, the follower's rows`);
  };
  try {
    for (const entry of entries) {
      const where = `seed ${seed}, entry ${entry.index}`;
      const items =
        entry.kind === "command" ? (machine.decodePayload(entry.data) as machine.Payload).items : [];
      expectEqual(leader.lead(entry, items), theirs.lead(entry, items), where);
      const { totals } = follower.state.apply([entry], false);
      expectEqual(totals, theirs.state.totals(), `${where}, the follower's totals`);
      for (const { state } of replicas) if (prng.chance(flushChance)) state.flush();
      if (prng.chance(flushChance / 8)) compareRows(where);
      // All restart together, because a restart changes the next run of the index of event IDs (see id-index.ts).
      if (prng.chance(flushChance / 20)) for (const replica of replicas) replica.restart();
    }
    compareRows(`seed ${seed}, at the end`);
  } finally {
    for (const { state } of replicas) state.discard();
  }
}

/** The bytes of an entry and of a front end's bundle, and the fingerprints of the commands before and after decoding. */
function encode(program: Program, payload: machine.Payload): unknown {
  const bytes = program.encodePayload(payload);
  const [given = [], decoded = []] = [payload, program.decodePayload(bytes)].map(({ items }) =>
    items.flatMap((one) => (one.kind === "command" ? [one.command] : [])),
  );
  const combiner = new program.Combiner();
  for (const command of given) combiner.add(command);
  return {
    bytes,
    bundle: program.encodeBundle(combiner.take()),
    fingerprints: [...given, ...decoded].map(({ operation }) => program.fingerprintOf(operation)),
  };
}

/** The fingerprints of a payload's commands, after the program has decoded the bytes. */
function readFingerprints(program: Program, bytes: Uint8Array): unknown {
  const { items } = program.decodePayload(bytes);
  return items.map((one) => one.kind === "command" && program.fingerprintOf(one.command.operation));
}

/**
 * Gives the payloads the release's format, and leaves out the commands that the release does not know. The entries then get the
 * flags of the next cluster version, which must change nothing.
 */
function comparePayloads(
  release: Program,
  seed: number,
  payloads: readonly machine.Payload[],
  hasFlags = false,
): void {
  const [log, prng] = [new LogMaker(seed), new Prng(seed)];
  const upgrade = log.upgrade(LATEST_RELEASE.clusterVersion);
  const entries = payloads.map((given, at) => {
    const items = given.items.filter(
      (one) => one.kind === "run" || machine.commandVersion(one.command) <= LATEST_RELEASE.clusterVersion,
    );
    const payload = { workLimit: 100, ...given, format: FORMAT, items };
    const where = `seed ${seed}, payload ${at}`;
    if (!hasFlags) expectEqual(encode(OURS, payload), encode(release, toReleasedPayload(payload)), where);
    const flagged = { ...payload, items: flagItems(prng, items) };
    const expected = readFingerprints(release, release.encodePayload(toReleasedPayload(payload)));
    for (const program of [OURS, release])
      expectEqual(readFingerprints(program, machine.encodePayload(flagged)), expected, where);
    return log.payload(flagged);
  });
  compareEntries(release, seed, [upgrade, ...entries]);
}

function drawMixedPayloads(seed: number, coverage: Coverage): machine.Payload[] {
  const [prng, table] = [new Prng(seed), new MemoryTable()];
  const payloads: machine.Payload[] = [];
  for (const { script, ...drawn } of withRebills(mixedHistory(seed, table), seed, table)) {
    const own = drawn.items.map((one) =>
      one.kind === "command" && one.command.operation.kind === "rebill"
        ? item(resolveOperation(table, one.command.operation, drawn.time ?? 0, () => table.subjectKeys()))
        : one,
    );
    const items = script === undefined ? own : [item(runScript(table, script)), ...own];
    // A `StateDatabase` has the production limits, so outcomes and sessions expire only after long pauses.
    const elapsed = prng.chance(0.1) ? machine.LIMITS.windowMs / 2 : drawn.elapsed;
    const payload = { ...drawn, elapsed, items };
    const decoded = machine.decodePayload(machine.encodePayload(payload));
    coverage.noteEntry(items, machine.applyPayload(table, decoded, machine.LIMITS));
    payloads.push(payload);
  }
  return payloads;
}

/** Returns the history in the release's format. */
function cover(history: readonly machine.Payload[], coverage: Coverage): machine.Payload[] {
  const table = new MemoryTable();
  const payloads = history.map((entry) => ({ workLimit: 100, ...entry, format: FORMAT }));
  for (const payload of payloads) {
    const decoded = machine.decodePayload(machine.encodePayload(payload));
    coverage.noteEntry(payload.items, machine.applyPayload(table, decoded, machine.LIMITS));
  }
  return payloads;
}

function drawSeeds(short: number): number[] {
  return Array.from({ length: sized(short, 15 * short) }, (_, at) => ownSeed(1) * 1_000 + at);
}

it("a leader and a follower store the same rows as the latest release for random entries of all operations", async (context) => {
  const release = await loadRelease(context);
  const coverage = new Coverage();
  for (const seed of drawSeeds(14)) comparePayloads(release, seed, drawMixedPayloads(seed, coverage));
  for (const seed of drawSeeds(3)) comparePayloads(release, seed, cover(budgetHistory(seed, 40), coverage));
  for (const seed of drawSeeds(4)) {
    const erasures = erasureHistory(seed, 40, () => undefined);
    comparePayloads(release, seed, cover(erasures, coverage));
  }
  const operations = release.OPERATION_KINDS.map((kind) => `operation ${kind}`);
  const wanted = [...operations, "run", "replay by key", "replay by session", "SESSION_EXPIRED"];
  expect(coverage.findMissing([]).filter((name) => wanted.includes(name))).toEqual([]);
});

it.for([
  ["limit checks", (seed: number) => limiterHistory(seed, 60, 0, 6)],
  ["usage events", (seed: number) => usageHistory(seed, 60, 0, 6)],
  ["plans, grants and slots", (seed: number) => planHistory(seed, 60, 0, 7)],
] as const)(
  "a leader and a follower store the same rows as the latest release for random %s",
  async ([, makeHistory], context) => {
    const release = await loadRelease(context);
    for (const seed of drawSeeds(2)) comparePayloads(release, seed, makeHistory(seed));
  },
);

it("a leader and a follower store the same rows as the latest release for the requests that cluster version 11 treats differently", async (context) => {
  const release = await loadRelease(context);
  for (const seed of drawSeeds(8)) comparePayloads(release, seed, safeDefaultHistory(seed, 50), true);
});

it("a leader and a follower store the same rows as the latest release if a late change reads many events", async (context) => {
  const release = await loadRelease(context);
  // The full size exceeds the number of events that a change may read.
  for (const payloads of [await recordBusySubject(250, 1), await recordBusySubject(sized(350, 21_000), 0)]) {
    const log = new LogMaker(1);
    const entries = payloads.map((payload) => log.payload({ ...payload, format: FORMAT }));
    compareEntries(release, ownSeed(1), entries, sized(0.3, 0.03));
  }
});

it.for(["keyed", "limit", "usage", "reserve", "lists"] as const)(
  "a leader and a follower store the same rows as the latest release for the benchmark's workload %s",
  async (kind, context) => {
    const entries = new IncrementLog(kind, 300).next(sized(600, 10_000));
    compareEntries(await loadRelease(context), ownSeed(1), entries, 0.05);
  },
);
