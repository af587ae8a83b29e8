/** Writes events straight into the `state.db` of stopped nodes, because requests would need a quarter of an hour for ten million. */

import { copyFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { findBehavior } from "../../src/state-machine/behavior.ts";
import { WorkingSet } from "../../src/state-machine/index.ts";
import type { OpenTotals } from "../../src/state-machine/types.ts";
import { Flusher } from "../../src/store/state/flusher.ts";
import { openToWrite, readMeta } from "../../src/store/state/sqlite-schema.ts";
import { StoredState } from "../../src/store/state/stored-state.ts";
import { DROPPING_SUBJECTS, droppingKey } from "./rows.ts";

const EVENTS = 10_000_000;
const FLUSH_EVENTS = 200_000;
const CACHE_BYTES = 268_435_456;
/** The events of one counter come in runs of this length, which saves most hashes of its chain. */
const RUN_EVENTS = 4;
const BEHAVIOR = findBehavior(12);

function readIndex(path: string, clusterId: string): number {
  const database = openToWrite(path, CACHE_BYTES);
  const { index } = readMeta(database, clusterId).position;
  database.close();
  return index;
}

/** The amounts are 0, so the counters stay as they are. */
function appendRun(workingSet: WorkingSet, totals: OpenTotals, key: string): void {
  const { count } = workingSet.eventLog.sum(key);
  const { time, revision } = totals;
  const events = Array.from({ length: RUN_EVENTS }, (_, at) => ({
    id: crypto.randomUUID(),
    at: time,
    label: undefined,
    record: {
      position: count + at + 1,
      by: 0n,
      requested: 0n,
      reserved: undefined,
      time,
      value: 1n,
      held: 0n,
      revision,
    },
  }));
  workingSet.eventLog.append(totals, key, events, BEHAVIOR);
}

function appendEvents(path: string, clusterId: string, scale: number): void {
  const database = openToWrite(path, CACHE_BYTES);
  const meta = readMeta(database, clusterId);
  const totals = { ...meta.totals };
  const stored = new StoredState(database, totals);
  const workingSet = new WorkingSet(stored, totals, { bytesMax: CACHE_BYTES, seed: 1 });
  const flusher = new Flusher(database, CACHE_BYTES);
  const subjects = Math.ceil(DROPPING_SUBJECTS * scale);
  for (let run = 0; run * RUN_EVENTS < EVENTS * scale;) {
    const end = Math.min(run + FLUSH_EVENTS / RUN_EVENTS, (EVENTS * scale) / RUN_EVENTS);
    for (; run < end; run++) appendRun(workingSet, totals, droppingKey(run % subjects));
    workingSet.eventLog.endAppends(totals);
    stored.endReading();
    flusher.flush({ rows: workingSet.beginFlush(), meta: { ...meta, totals }, digests: [] });
    stored.flushed({ ...totals });
    workingSet.endFlush();
    flusher.checkpointIfDue();
  }
  database.close();
}

/** All nodes get the state of the one that has applied least, so that each log continues it. */
export function fillLoggedEvents(directories: readonly string[], clusterId: string, scale: number): void {
  const [first = "", ...others] = directories
    .map((directory) => join(directory, "state.db"))
    .map((path) => ({ path, index: readIndex(path, clusterId) }))
    .toSorted((a, b) => a.index - b.index)
    .map(({ path }) => path);
  appendEvents(first, clusterId, scale);
  for (const path of others) {
    for (const suffix of ["-wal", "-shm"]) rmSync(path + suffix, { force: true });
    copyFileSync(first, path);
  }
}
