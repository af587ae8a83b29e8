/** The apply thread: the worker that owns state.db. */

import { workerData } from "node:worker_threads";
import { packOutcomes } from "../../state-machine/index.ts";
import { blameEntry, withEntries } from "../entry-failure.ts";
import { stateFailure } from "../errors.ts";
import { serveCalls } from "../worker.ts";
import { FlushSchedule } from "./flush-schedule.ts";
import { FlushThread } from "./flush-thread.ts";
import { StateDatabase } from "./state-database.ts";
import { type StateCalls, type StateWorkerOptions, unpackEntries } from "./state-protocol.ts";
import { runTask } from "./state-task.ts";

const options = workerData as StateWorkerOptions;
let thread: FlushThread | undefined;
let schedule: FlushSchedule | undefined;
let database: StateDatabase | undefined;

/**
 * Blames a failed flush on the entries applied since the previous flush. Rows reach SQLite only when they are flushed,
 * so a value that SQLite rejects makes the flush fail, not the apply.
 */
function blameUnflushed(error: unknown): unknown {
  if (database === undefined || database.flushed === database.position.index) return error;
  return blameEntry(error, database.position, database.flushed + 1);
}

serveCalls<StateCalls>(
  (fail) => {
    const onFailure = (error: unknown): void => fail("flush", error);
    const writer = new FlushThread({ ...options, onFailure });
    thread = writer;
    const state = new StateDatabase(options, thread);
    const flushes = new FlushSchedule(state, thread, onFailure, options.load?.isFlushBehind);
    schedule = flushes;
    database = state;
    return {
      open: () => state.position,
      apply: (packed, wantOutcomes, skip) => {
        const startMs = performance.now();
        const entries = unpackEntries(packed);
        const applied = runTask(options.load, "apply", () => state.apply(entries, wantOutcomes, skip));
        const outcomes = withEntries(entries, () => applied.outcomes.map(packOutcomes));
        flushes.applied(performance.now() - startMs);
        return { ...applied, outcomes, isFlushBehind: options.load?.isFlushBehind[0] === 1 };
      },
      query: (queries) => runTask(options.load, "queries", () => state.query(queries)),
      totals: () => state.totals(),
      digests: () => state.digests(),
      flush: () => flushes.flush(),
      prepareScan: (query) => state.scanRows(query) ?? flushes.flushForScan().then(() => undefined),
      checkpoint: () => new Promise((resolve) => writer.send({ kind: "checkpoint" }, resolve)),
      space: () => state.space(),
      emptyWal: () => new Promise((resolve) => writer.send({ kind: "emptyWal" }, resolve)),
      restore: (file, manifest) => ({
        ...runTask(options.load, "restore", () => state.restore(file, manifest)),
        outcomes: [],
      }),
      close: () => {
        state.close();
        flushes.stop();
        thread?.stop();
      },
    };
  },
  (name, error) => {
    // Stop all flushes, because the state may contain part of a failed apply.
    schedule?.stop();
    thread?.stop();
    const { path } = options;
    const cause = name === "flush" ? blameUnflushed(error) : error;
    return stateFailure(path, name === "open" ? `open ${path}` : `${name} in ${path}`, cause);
  },
);
