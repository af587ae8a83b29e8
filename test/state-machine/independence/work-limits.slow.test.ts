/** No outcome or read depends on the work limit of background work, apart from the exceptions in exceptions.ts. */

import { expect, it } from "vitest";
import { Prng } from "../../../src/base/index.ts";
import {
  applyPayload,
  type BackgroundKind,
  CHANGE_KEPT_MS,
  type Command,
  EMPTY_TOTALS,
  findBackground,
  type Item,
  type ItemOutcome,
  type Limits,
  type ListedOperation,
  NOTICE_KEPT_MS,
  runQuery,
  type StateQuery,
  type SubjectKeys,
  WorkingSet,
} from "../../../src/state-machine/index.ts";
import type { PayloadHead } from "../../../src/state-machine/types.ts";
import { expectEqual } from "../../support/equal.ts";
import { BUDGETED_SEEDS, withBudgets } from "../generators/budget-commands.ts";
import { item } from "../generators/commands.ts";
import { drawDrops } from "../generators/drop-commands.ts";
import { resolveOperation, withErasures } from "../generators/erasure-commands.ts";
import { withEstimates } from "../generators/estimate-commands.ts";
import { MEASURED_SEEDS, withMeasures } from "../generators/measure-commands.ts";
import {
  drawLimits,
  MIXED_KEYS,
  type MixedEntry,
  mixedHistory,
  NEWEST_FORMAT,
} from "../generators/mixed-commands.ts";
import { REFUSING_SEEDS, withRefusals } from "../generators/refusal-commands.ts";
import { withSafeDefaults } from "../generators/safe-default-commands.ts";
import { withRebills } from "../generators/slip-commands.ts";
import { MemoryDisk } from "../kits/memory-disk.ts";
import { memorySubjectKeys } from "../kits/subject-keys.ts";
import { Coverage, MEASURED_USAGE, REFUSAL_NOTICE } from "./coverage.ts";
import {
  comparableAnswer,
  comparableItem,
  comparableOutcome,
  countsExpiredHolds,
  haveDiverged,
  listExpiredHolds,
  mayCutTtl,
  waitsForTimers,
} from "./exceptions.ts";
import { counterReads, dryRuns, expiryReads, listKeys, otherReads, runScript } from "./reads.ts";

const HISTORIES = 36;
/** These follow the other histories. */
const ERASING_HISTORIES = 9;
const REBILLING_HISTORIES = 9;
const DROPPING_HISTORIES = 16;
const AMPLE = 1_000_000;
/** Repeating a command this often, with a work limit of 1, clears any backlog of these histories. */
const ATTEMPTS_MAX = 1_000;

const BACKLOGS: Readonly<Record<BackgroundKind, string>> = {
  holds: "backlog of holds",
  counters: "backlog of counters",
  limiter: "backlog of limiter",
  retries: "backlog of retries",
  sessions: "backlog of sessions",
  notices: "backlog of notices",
  events: "backlog of events",
  changes: "backlog of changes",
};

class Replica {
  readonly #disk = new MemoryDisk();
  readonly table = new WorkingSet(this.#disk, EMPTY_TOTALS, { bytesMax: 1e9, seed: 1 });
  readonly limits: Limits;

  constructor(limits: Limits) {
    this.limits = limits;
  }

  apply(workLimit: number, items: readonly Item[] = [], head: Partial<PayloadHead> = {}): ItemOutcome[] {
    const { time } = this.table.totals();
    const payload = { format: NEWEST_FORMAT, elapsed: 0, time, ...head, workLimit, items };
    return applyPayload(this.table, payload, this.limits);
  }

  flush(): void {
    this.#disk.write(this.table.beginFlush());
    this.table.endFlush();
  }

  /** Holds come first, so the rest of the backlog stays. */
  releaseHolds(): void {
    for (let entries = 0; listExpiredHolds(this.table).size > 0; entries++) {
      if (entries === ATTEMPTS_MAX) throw new Error("an expired hold is never released");
      this.apply(1);
    }
  }

  resolve(command: Command): Command {
    const scan = (): SubjectKeys => {
      this.flush();
      return memorySubjectKeys(this.#disk);
    };
    const operation = resolveOperation(this.table, command.operation, this.table.totals().time, scan);
    return { ...command, operation };
  }

  runScript(script: readonly ListedOperation[]): void {
    this.#repeat((workLimit) => this.apply(workLimit, [item(runScript(this.table, script))]));
  }

  resetClock(resetTo: number): void {
    this.#repeat((workLimit) => this.apply(workLimit, [item({ kind: "resetClock" })], { resetTo }));
  }

  #repeat(attempt: (workLimit: number) => ItemOutcome[]): void {
    for (let attempts = 0; attempts < ATTEMPTS_MAX; attempts++)
      if (
        attempt(Math.min(attempts, 1)).every((one) => one.kind === "command" && one.outcome.kind === "done")
      )
        return;
    throw new Error("a command that waits for the backlog is still refused");
  }
}

/** Sends the same requests to a replica that has no backlog, and to a starved one. */
class Pair {
  readonly prompt: Replica;
  readonly starved: Replica;
  where = "";
  #hasCutTtl = false;
  readonly #prng: Prng;
  readonly #coverage: Coverage;

  constructor(prng: Prng, coverage: Coverage) {
    const limits = drawLimits(prng);
    this.prompt = new Replica(limits);
    this.starved = new Replica(limits);
    this.#prng = prng;
    this.#coverage = coverage;
  }

  /** Returns false if an exception has made the replicas differ permanently. */
  run({ script, items, resetTo, time, elapsed, periods }: MixedEntry): boolean {
    const { prompt, starved } = this;
    prompt.apply(AMPLE, [], { time, elapsed });
    starved.apply(this.#drawWorkLimit(), [], { time, elapsed });
    if (haveDiverged(prompt.table, starved.table)) return false;
    if (script !== undefined) {
      for (const replica of [prompt, starved]) replica.runScript(script);
      // A later set could hide a wrong effect.
      starved.releaseHolds();
      this.#compareReads(() => [{ kind: "getMany", keys: MIXED_KEYS }]);
      this.#coverage.note("script");
    }
    const left = items.filter((one) => one.kind === "run" || one.command.operation.kind !== "resetClock");
    while (left.length > 0)
      this.#send(left.splice(0, this.#prng.pick([1, 1, 3])).map(comparableItem), periods);
    if (resetTo !== undefined) {
      for (const replica of [prompt, starved]) replica.resetClock(resetTo);
      this.#coverage.note("operation resetClock");
    }
    if (this.#prng.chance(0.2)) starved.flush();
    if (haveDiverged(prompt.table, starved.table)) return false;
    if (this.#prng.chance(0.25)) this.#compareState();
    return true;
  }

  /** Compares the replicas without a backlog, and again once the notices and the history of changes are due. */
  finish(): void {
    this.starved.apply(AMPLE);
    this.#compareState();
    for (const keptMs of [NOTICE_KEPT_MS, CHANGE_KEPT_MS]) {
      const time = this.prompt.table.totals().time + keptMs;
      const isComparable = this.run({ time, elapsed: 0, items: [] });
      this.#noteBacklog();
      if (!isComparable) return;
      this.#compareState();
    }
  }

  #compareState(): void {
    this.starved.releaseHolds();
    this.#noteBacklog();
    const seed = this.#prng.between(1, 1e9);
    this.#compareReads(({ table }) => {
      const [keys, prng] = [listKeys(table), new Prng(seed)];
      const counters = keys.flatMap(counterReads).filter(() => prng.chance(0.5));
      return [...otherReads(table, keys), ...expiryReads(table), ...counters];
    });
  }

  #noteBacklog(): void {
    const { backlog = {} } = findBackground(this.starved.table, this.starved.limits);
    for (const kind of Object.keys(backlog)) this.#coverage.note(`backlog of ${kind}`);
  }

  #drawWorkLimit(): number {
    return this.#prng.chance(0.85) ? 0 : this.#prng.pick([1, 1, 30, 100]);
  }

  #send(items: readonly Item[], periods: PayloadHead["periods"]): void {
    const { prompt, starved } = this;
    const commands = items.flatMap((one) => (one.kind === "command" ? one.command : []));
    this.#hasCutTtl ||= commands.some(({ operation }) => mayCutTtl(operation));
    if (commands.some(({ operation }) => waitsForTimers(starved.table, operation))) starved.apply(AMPLE);
    if (countsExpiredHolds(starved.table, items, starved.limits)) starved.releaseHolds();
    const expired = listExpiredHolds(starved.table);
    if (commands.some(({ operation }) => operation.kind === "set" && expired.has(operation.key)))
      this.#coverage.note("set with expired holds");
    this.#noteBacklog();
    const { time } = prompt.table.totals();
    if (expired.size === 0)
      this.#compareReads((replica) => commands.flatMap((one) => dryRuns(replica.resolve(one), time)));
    const send = (replica: Replica, workLimit: number): unknown => {
      const resolved = items.map((one) =>
        one.kind === "run" ? one : { ...one, command: replica.resolve(one.command) },
      );
      const outcomes = replica.apply(workLimit, resolved, { periods });
      this.#coverage.noteEntry(items, outcomes);
      return outcomes.map((outcome, at) => comparableOutcome(items[at] as Item, outcome, expired));
    };
    expectEqual(send(starved, this.#drawWorkLimit()), send(prompt, AMPLE), this.where);
    prompt.apply(AMPLE);
  }

  #compareReads(makeQueries: (replica: Replica) => StateQuery[]): void {
    const [found, expected] = [this.starved, this.prompt].map((replica) =>
      makeQueries(replica).map((query) => {
        this.#coverage.note(`read ${query.kind}`);
        return comparableAnswer(runQuery(replica.table, query), replica.table, this.#hasCutTtl);
      }),
    );
    expectEqual(found, expected, this.where);
  }
}

/** Returns whether the replicas were comparable until the end. */
function compare(seed: number, coverage: Coverage, extend?: typeof withRefusals): boolean {
  const pair = new Pair(new Prng(seed), coverage);
  let at = 0;
  const { table } = pair.prompt;
  const history = withSafeDefaults(mixedHistory(seed, table), seed);
  const later =
    seed > HISTORIES + ERASING_HISTORIES
      ? withRebills(history, seed, table)
      : withErasures(history, new Prng(seed), table);
  const entries = seed > HISTORIES ? later : history;
  for (const entry of extend?.(entries, seed, table) ?? entries) {
    pair.where = `seed ${seed}, entry ${at++}`;
    if (!pair.run(entry)) return false;
  }
  coverage.noteNotices(table);
  pair.where = `seed ${seed}, at the end`;
  pair.finish();
  return true;
}

it("random histories of all operations give the same results whether background cleanup lags or keeps up", () => {
  const coverage = new Coverage();
  let complete = 0;
  const histories = HISTORIES + ERASING_HISTORIES + REBILLING_HISTORIES;
  for (let seed = 1; seed <= histories; seed++) if (compare(seed, coverage)) complete++;
  expect(complete).toBeGreaterThan(0.75 * histories);
  expect(BUDGETED_SEEDS.filter((seed) => compare(seed, coverage, withBudgets)).length).toBeGreaterThanOrEqual(
    BUDGETED_SEEDS.length / 2,
  );
  const missing = coverage.findMissing([...Object.values(BACKLOGS), "set with expired holds"]);
  // Watches may wait for the backlog.
  expect(missing, "never compared").toEqual(["read changes"]);
});

it("refused calls store the same notices whether background cleanup lags or keeps up", () => {
  const coverage = new Coverage();
  for (const seed of REFUSING_SEEDS) compare(seed, coverage, withRefusals);
  expect(coverage.findMissing([REFUSAL_NOTICE])).not.toContain(REFUSAL_NOTICE);
});

it("periods drop their events at the same times whether background cleanup lags or keeps up", () => {
  let complete = 0;
  for (let seed = 1; seed <= DROPPING_HISTORIES; seed++) {
    const pair = new Pair(new Prng(seed), new Coverage());
    const isComparable = drawDrops(seed, 40).every((entry, at) => {
      pair.where = `seed ${seed}, entry ${at}`;
      return pair.run(entry);
    });
    if (isComparable) complete++;
  }
  expect(complete).toBeGreaterThan(0.75 * DROPPING_HISTORIES);
});

it("distinct IDs and peaks give the same results whether background cleanup lags or keeps up", () => {
  const coverage = new Coverage();
  for (const seed of MEASURED_SEEDS) compare(seed, coverage, withMeasures);
  expect(coverage.findMissing(MEASURED_USAGE).filter((name) => MEASURED_USAGE.includes(name))).toEqual([]);
});

it("estimates give the same results whether background cleanup lags or keeps up", () => {
  const complete = BUDGETED_SEEDS.slice(0, 3).filter((seed) => compare(seed, new Coverage(), withEstimates));
  expect(complete).not.toEqual([]);
});
