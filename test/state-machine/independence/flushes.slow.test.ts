/** No outcome, read or digest depends on when rows are flushed, evicted or loaded again. */

import { expect, it } from "vitest";
import { Prng } from "../../../src/base/index.ts";
import {
  applyPayload,
  decodePayload,
  EMPTY_TOTALS,
  encodePayload,
  type Item,
  type Limits,
  type Payload,
  runQuery,
  type StateQuery,
  TABLES,
  type Totals,
  WorkingSet,
} from "../../../src/state-machine/index.ts";
import { expectEqual } from "../../support/equal.ts";
import { BUDGETED_SEEDS, withBudgets } from "../generators/budget-commands.ts";
import { item } from "../generators/commands.ts";
import { drawDrops } from "../generators/drop-commands.ts";
import { resolveOperation, withErasures } from "../generators/erasure-commands.ts";
import { withEstimates } from "../generators/estimate-commands.ts";
import { MEASURED_SEEDS, withMeasures } from "../generators/measure-commands.ts";
import { drawLimits, type MixedEntry, mixedHistory } from "../generators/mixed-commands.ts";
import { REFUSING_SEEDS, withRefusals } from "../generators/refusal-commands.ts";
import { withSafeDefaults } from "../generators/safe-default-commands.ts";
import { withRebills } from "../generators/slip-commands.ts";
import { checkContracts } from "../kits/contracts.ts";
import { MemoryDisk } from "../kits/memory-disk.ts";
import { MemoryTable } from "../kits/memory-table.ts";
import { Coverage, MEASURED_USAGE, REFUSAL_NOTICE } from "./coverage.ts";
import { counterReads, dryRuns, expiryReads, listKeys, otherReads, runScript } from "./reads.ts";

const HISTORIES = 36;
/** These follow the other histories. */
const ERASING_HISTORIES = 9;
const DROPPING_HISTORIES = 4;
const REBILLING_HISTORIES = 9;

/** A node that takes each step of a flush at a random time, and sometimes crashes. */
class Replica {
  readonly disk = new MemoryDisk();
  table: WorkingSet;
  /** Watches know only the changes since the last start. */
  startRevision = 0;
  readonly #prng: Prng;
  readonly #limits: Limits;
  readonly #stepChance: number;
  #flushed: Totals = EMPTY_TOTALS;
  /** The entries that the disk lacks. */
  readonly #log: Uint8Array[] = [];
  #steps: (() => void)[] = [];

  constructor(prng: Prng, limits: Limits, stepChance: number) {
    this.#prng = prng;
    this.#limits = limits;
    this.#stepChance = stepChance;
    this.table = this.#open();
  }

  apply(entry: Uint8Array): unknown {
    this.#log.push(entry);
    return applyPayload(this.table, decodePayload(entry), this.#limits);
  }

  idle(): void {
    while (this.#prng.chance(this.#stepChance)) this.#step();
    if (!this.#prng.chance(this.#stepChance / 8)) return;
    this.table = this.#open();
    this.#steps = [];
    for (const entry of this.#log.splice(0)) this.apply(entry);
  }

  flushAll(): void {
    while (this.#log.length > 0 || this.#steps.length > 0) this.#step();
  }

  #open(): WorkingSet {
    this.startRevision = this.#flushed.revision;
    const options = { bytesMax: this.#prng.pick([100, 3_000, 1e9]), seed: this.#prng.between(1, 1_000) };
    return new WorkingSet(this.disk, this.#flushed, options);
  }

  #step(): void {
    const next = this.#steps.shift();
    if (next !== undefined) {
      next();
      return;
    }
    const [flush, totals, entries] = [this.table.beginFlush(), this.table.totals(), this.#log.length];
    const write = (): void => {
      this.disk.write(flush);
      expectEqual(this.disk.digestOfRows(), totals.digest, "the digest of the flushed rows");
      this.#flushed = totals;
      this.#log.splice(0, entries);
    };
    this.#steps = [write, () => this.table.endFlush()];
  }
}

/** Leaves out how far back the history of watches goes. */
function read(table: WorkingSet, query: StateQuery): unknown {
  const answer = runQuery(table, query);
  return answer.kind === "changes" ? { ...answer, since: 0 } : answer;
}

function compare(seed: number, coverage: Coverage, extend?: typeof withRefusals): void {
  const prng = new Prng(seed);
  const limits = { ...drawLimits(prng), sessionBytesMax: prng.pick([100, 1e9]) };
  // The reference is flushed after each entry, and evicts nothing.
  const reference = new MemoryTable();
  const replicas = [0.1, prng.pick([0.4, 0.7])].map((chance) => new Replica(prng, limits, chance));
  let where = `seed ${seed}`;
  // A read loads rows and gives new holds their rows, which could hide a bug. Each replica therefore gets only some of the reads.
  const compareReads = (queries: readonly StateQuery[], share: number): void => {
    for (const query of queries) {
      const readers = replicas.filter(() => prng.chance(share));
      const expected = readers.length > 0 && read(reference, query);
      for (const { table } of readers) {
        expectEqual(read(table, query), expected, `${where}, read ${query.kind}`);
        coverage.note(`read ${query.kind}`);
      }
    }
  };
  const apply = (payload: Payload): void => {
    const entry = encodePayload(payload);
    const outcomes = applyPayload(reference, decodePayload(entry), limits);
    coverage.noteEntry(payload.items, outcomes);
    for (const replica of replicas) {
      expectEqual(replica.apply(entry), outcomes, where);
      expectEqual(replica.table.totals(), reference.totals(), where);
      checkContracts(replica.table);
      replica.idle();
      checkContracts(replica.table);
    }
  };
  let at = 0;
  const isLater = seed > HISTORIES;
  const history = withSafeDefaults(mixedHistory(seed, reference, isLater ? 0 : prng.pick([0, 0, 8])), seed);
  const resolve = (one: Item, time = 0): Item => {
    if (one.kind === "run" || !(isLater || extend)) return one;
    const operation = resolveOperation(reference, one.command.operation, time, () => reference.subjectKeys());
    return { ...one, command: { ...one.command, operation } };
  };
  const later =
    seed > HISTORIES + ERASING_HISTORIES
      ? withRebills(history, seed, reference)
      : withErasures(history, prng, reference);
  const dropsEvents = !extend && seed > HISTORIES + ERASING_HISTORIES + REBILLING_HISTORIES;
  const entries: Iterable<MixedEntry> = dropsEvents ? drawDrops(seed, 40) : isLater ? later : history;
  for (const { script, ...drawn } of extend?.(entries, seed, reference) ?? entries) {
    const payload = { ...drawn, items: drawn.items.map((one) => resolve(one, drawn.time)) };
    where = `seed ${seed}, entry ${at++}`;
    const commands = payload.items.flatMap((one) => (one.kind === "command" ? one.command : []));
    if (payload.workLimit !== undefined)
      compareReads(
        commands.flatMap((command) => dryRuns(command, payload.time ?? 0)),
        0.4,
      );
    const effect = script && runScript(reference, script);
    if (effect !== undefined) coverage.note("script");
    apply(effect === undefined ? payload : { ...payload, items: [item(effect), ...payload.items] });
    const keys = listKeys(reference);
    const after = Math.max(reference.totals().revision - 8, ...replicas.map((one) => one.startRevision));
    const changes = { kind: "changes", after, limit: 100 } as const;
    const queries = [...keys.flatMap(counterReads), ...otherReads(reference, keys), changes];
    if (isLater) queries.push(...expiryReads(reference));
    compareReads(prng.chance(0.5) ? queries : queries.toReversed(), prng.pick([0, 0.05, 0.3]));
  }
  coverage.noteNotices(reference);
  for (const replica of replicas) {
    replica.flushAll();
    for (const table of TABLES) if (replica.disk.hasRows(table)) coverage.note(`table ${table.name}`);
  }
}

it("random histories of all operations give the same results whenever rows are flushed or evicted", () => {
  const coverage = new Coverage();
  for (let seed = 1; seed <= HISTORIES + ERASING_HISTORIES + REBILLING_HISTORIES + DROPPING_HISTORIES; seed++)
    compare(seed, coverage);
  for (const seed of BUDGETED_SEEDS) compare(seed, coverage, withBudgets);
  expect(coverage.findMissing(TABLES.map(({ name }) => `table ${name}`)), "never compared").toEqual([]);
});

it("estimates give the same results whenever rows are flushed or evicted", () => {
  for (const seed of BUDGETED_SEEDS.slice(0, 3)) compare(seed, new Coverage(), withEstimates);
});

it("refused calls store the same notices whenever rows are flushed or evicted", () => {
  const coverage = new Coverage();
  for (const seed of REFUSING_SEEDS) compare(seed, coverage, withRefusals);
  expect(coverage.findMissing([REFUSAL_NOTICE])).not.toContain(REFUSAL_NOTICE);
});

it("distinct IDs and peaks give the same results whenever rows are flushed or evicted", () => {
  const coverage = new Coverage();
  for (const seed of MEASURED_SEEDS) compare(seed, coverage, withMeasures);
  expect(coverage.findMissing(MEASURED_USAGE).filter((name) => MEASURED_USAGE.includes(name))).toEqual([]);
});
