/**
 * No release has events, so the state machine over SQLite is compared with the one over a fake disk, which
 * test/counter/events-model.test.ts compares with the naive model.
 */

import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { defined, Prng } from "../../src/base/index.ts";
import {
  applyPayload,
  decodePayload,
  encodePayload,
  LIMITS,
  type Payload,
  readStatement,
  type WorkingSet,
} from "../../src/counter/index.ts";
import { withHeldAmounts } from "../../src/store/state/held-amounts.ts";
import { readFewHolds } from "../../src/store/state/holds.ts";
import { RowReader } from "../../src/store/state/sqlite-rows.ts";
import { openToRead, readMeta, verifyRows } from "../../src/store/state/sqlite-schema.ts";
import { eventHistory } from "../counter/event-commands.ts";
import { usageHistory } from "../counter/limiter-commands.ts";
import { MemoryTable } from "../counter/memory-table.ts";
import { cases } from "../support/cases.ts";
import { Current } from "./differential/current.ts";
import { memorySource } from "./memory-source.ts";
import { CLUSTER, makeDirectory, removeDirectory } from "./state-log.ts";

let directory = "";
beforeEach(() => {
  directory = makeDirectory();
});
afterEach(() => removeDirectory(directory));

function readEverything(table: WorkingSet): unknown[] {
  const pages = table
    .list("", undefined, 1_000)
    .map(({ key }) => [
      readStatement(table, { kind: "statement", key, isNewestFirst: true, limit: 3 }),
      readFewHolds(table, { key, after: undefined, limit: 2 }),
    ]);
  return [table.totals(), pages];
}

function advanceFlush(ours: Current): void {
  if (ours.phase === "idle") ours.beginFlush();
  else if (ours.phase === "begun") ours.write();
  else ours.endFlush();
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

function expectAgreement(seed: number, history: readonly Payload[]): void {
  const prng = new Prng(seed);
  const limits = { ...LIMITS, idsRemoved: prng.pick([1, 250]), expiredRemoved: 1 };
  const options = {
    path: join(directory, `${seed}.db`),
    limits,
    cachedRows: prng.pick([1, 1_000]),
    historyRows: 20,
  };
  const reference = new MemoryTable();
  const log = history.map((payload) => {
    const bytes = encodePayload(payload);
    const outcomes = applyPayload(reference, decodePayload(bytes), limits);
    return { bytes, outcomes, state: readEverything(reference) };
  });
  let ours = new Current(options);
  try {
    while (ours.applied < log.length) {
      const where = `seed ${seed}, entry ${ours.applied}`;
      const { bytes, outcomes, state } = defined(log[ours.applied], "test: the log has the next entry");
      expect(ours.apply(bytes), where).toEqual(outcomes);
      if (prng.chance(0.3)) expect(ours.query(readEverything), where).toEqual(state);
      while (prng.chance(0.35)) advanceFlush(ours);
      if (!prng.chance(0.03)) continue;
      ours.crash();
      ours = new Current(options);
    }
    while (ours.phase !== "idle") advanceFlush(ours);
    ours.beginFlush();
    ours.write();
    expectStoredRows(options.path, reference);
  } finally {
    ours.crash();
  }
}

it.each([
  ["increments", eventHistory],
  ["limits", usageHistory],
])("keeps the events and sums of %s through evictions, flushes and crashes", (_name, makeHistory) => {
  for (let seed = 1; seed <= 2 + cases(6); seed++) expectAgreement(seed, makeHistory(seed));
});
