/** A node that restarts or installs a snapshot while due rows wait for their removal, compared with a node that keeps running. */

import { rmSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { NEWEST_VERSION, Prng } from "../../src/base/index.ts";
import type { Entry } from "../../src/raft/index.ts";
import {
  applyPayload,
  decodePayload,
  encodePayload,
  findBackground,
  LIMITS,
  NOTICE_KEPT_MS,
  type Payload,
  runQuery,
} from "../../src/state-machine/index.ts";
import { inspect, readWhole } from "../../src/store/snapshots/snapshot-content.ts";
import { openToRead } from "../../src/store/state/sqlite-schema.ts";
import { StateDatabase } from "../../src/store/state/state-database.ts";
import { WAL_BYTES_MAX } from "../../src/store/state/state-store.ts";
import { add, item, set } from "../state-machine/generators/commands.ts";
import { mixedHistory, NEWEST_FORMAT } from "../state-machine/generators/mixed-commands.ts";
import { counterReads, listKeys, otherReads } from "../state-machine/independence/reads.ts";
import { MemoryTable } from "../state-machine/kits/memory-table.ts";
import { cases, IS_QUICK } from "../support/cases.ts";
import { expectEqual } from "../support/equal.ts";
import { CLUSTER, INITIAL, LogMaker, makeDirectory, removeDirectory } from "./state-log.ts";

/** One for each feature of `mixedHistory`. */
const HISTORIES = 9;
const INTERRUPTIONS = ["restart", "crash", "snapshot"] as const;
/** The histories expect outcomes and sessions to expire after 30 ms. */
const ELAPSED_FACTOR = Math.floor(LIMITS.windowMs / 30);

class Node {
  state: StateDatabase;
  readonly #directory = makeDirectory();
  readonly #log: Entry[] = [];
  #snapshots = 0;

  constructor() {
    this.state = this.#open();
    onTestFinished(() => {
      this.state.discard();
      removeDirectory(this.#directory);
    });
  }

  apply(entry: Entry) {
    this.#log.push(entry);
    return this.state.apply([entry], true);
  }

  restart() {
    this.state.flush();
    return this.crash();
  }

  crash() {
    this.state.discard();
    this.state = this.#open();
    return this.state.apply(this.#log.slice(this.state.position.index), false);
  }

  /** Continues as a new node that has installed this node's snapshot. */
  snapshot() {
    const file = join(this.#directory, "snapshot");
    rmSync(file, { force: true });
    this.state.flush();
    const source = openToRead(this.#path);
    source.prepare("VACUUM INTO ?").run(file);
    source.close();
    this.state.discard();
    this.#snapshots++;
    this.state = this.#open();
    const { clusterId, position: meta, totals } = inspect(file, file);
    return this.state.restore(file, {
      format: 1,
      clusterId,
      meta,
      ...readWhole(file),
      digest: totals.digest,
    });
  }

  get #path(): string {
    return join(this.#directory, `state-${this.#snapshots}.db`);
  }

  #open(): StateDatabase {
    return new StateDatabase({
      path: this.#path,
      clusterId: CLUSTER,
      initial: INITIAL,
      walBytesMax: WAL_BYTES_MAX,
    });
  }
}

/** Sets a counter after more holds have expired than an entry may release, so that the set overrides the others. */
function overrideHolds(time: number): Payload[] {
  const holds = (key: string, length: number) =>
    Array.from({ length }, (_, at) =>
      item(add(key, -1n, { once: `cart-${at}`, expiry: { at: time + 1, holds: true } })),
    );
  const head = { format: NEWEST_FORMAT, elapsed: 0, workLimit: 0 };
  return [
    { ...head, time, items: [...holds("filler", LIMITS.expiredRemoved), ...holds("shelf", 12)] },
    { ...head, time: time + 1, items: [item(set("shelf", 50n))] },
  ];
}

/** A history whose work limits are too small for its due rows, followed by entries that work the backlog off. */
function* starvedHistory(seed: number, prng: Prng, table: MemoryTable): Generator<Payload> {
  // The thousand holds take as long as the rest of a history.
  let untilOverride = seed % 4 === 1 ? prng.between(0, 20) : -1;
  for (const { script, ...payload } of mixedHistory(seed, table)) {
    yield { ...payload, elapsed: payload.elapsed * ELAPSED_FACTOR, workLimit: prng.pick([0, 0, 0, 1, 100]) };
    if (untilOverride-- === 0) yield* overrideHolds(table.totals().time);
  }
  const time = table.totals().time + NOTICE_KEPT_MS;
  const head = { format: NEWEST_FORMAT, time, items: [] };
  yield { ...head, elapsed: LIMITS.windowMs + 1, workLimit: 0 };
  for (let workLimit = 1; findBackground(table, LIMITS).backlog !== undefined; workLimit *= 4)
    yield { ...head, elapsed: 0, workLimit };
}

/** @param covered - the pairs of an interruption and a kind of due rows so far. A new pair is never skipped. */
function compare(seed: number, covered: Set<string>): void {
  const [prng, log, reference, node] = [new Prng(seed), new LogMaker(seed), new MemoryTable(), new Node()];
  node.apply(log.upgrade(NEWEST_VERSION));
  for (const payload of starvedHistory(seed, prng, reference)) {
    const expected = applyPayload(reference, decodePayload(encodePayload(payload)), LIMITS);
    const { outcomes, totals, background, index } = node.apply(log.payload(payload));
    const state = { totals: reference.totals(), background: findBackground(reference, LIMITS) };
    expectEqual(
      { outcomes, totals, background },
      { outcomes: [expected], ...state },
      `seed ${seed}, entry ${index}`,
    );

    const kinds = [
      ...Object.keys(background.backlog ?? {}),
      ...(totals.overriddenCounters ? ["overrides"] : []),
    ];
    const untried = INTERRUPTIONS.find((one) => kinds.some((kind) => !covered.has(`${one} ${kind}`)));
    if (kinds.length === 0 || (untried === undefined && prng.chance(0.85))) continue;
    const interruption = untried ?? prng.pick(INTERRUPTIONS);
    for (const kind of kinds) covered.add(`${interruption} ${kind}`);
    const where = `seed ${seed}, ${interruption} after entry ${index}`;
    const resumed = node[interruption]();
    expectEqual({ totals: resumed.totals, background: resumed.background }, state, where);
    // Reads load rows, which could hide a bug from the next entry.
    if (prng.chance(0.7)) continue;
    const keys = listKeys(reference);
    const queries = [...keys.flatMap(counterReads), ...otherReads(reference, keys)];
    const answers = queries.map((query) => runQuery(reference, query));
    expectEqual(node.state.query(queries).answers, answers, where);
  }
}

it("a restart, a crash or a snapshot at any point of a backlog changes no result", () => {
  const covered = new Set<string>();
  for (let at = 1; at <= cases(HISTORIES); at++) compare(at, covered);
  const kinds = IS_QUICK
    ? []
    : ["holds", "overrides", "counters", "limiter", "retries", "sessions", "notices", "events"];
  const required = INTERRUPTIONS.flatMap((interruption) => kinds.map((kind) => `${interruption} ${kind}`));
  expect(
    required.filter((name) => !covered.has(name)),
    "never compared",
  ).toEqual([]);
});
