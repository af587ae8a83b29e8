/** The apply thread: the worker that owns state.db. */

import { workerData } from "node:worker_threads";
import { packOutcomes } from "../../counter/index.ts";
import { blameEntry, withEntries } from "../entry-failure.ts";
import { stateFailure } from "../errors.ts";
import { serveCalls } from "../worker.ts";
import { CommitSchedule } from "./commit-schedule.ts";
import { CommitThread } from "./commit-thread.ts";
import { StateDatabase } from "./state-database.ts";
import { type StateCalls, type StateWorkerOptions, unpackEntries } from "./state-protocol.ts";

const options = workerData as StateWorkerOptions;
let thread: CommitThread | undefined;
let schedule: CommitSchedule | undefined;
let database: StateDatabase | undefined;

/**
 * Blames a failed commit on the entries applied since the previous commit. Rows reach SQLite only when they are
 * committed, so a value that SQLite rejects makes the commit fail, not the apply.
 */
function blameUncommitted(error: unknown): unknown {
  if (database === undefined || database.committed === database.position.index) return error;
  return blameEntry(error, database.position, database.committed + 1);
}

serveCalls<StateCalls>(
  (fail) => {
    const onFailure = (error: unknown): void => fail("commit", error);
    const writer = new CommitThread({ ...options, onFailure });
    thread = writer;
    const state = new StateDatabase(options, thread);
    const commits = new CommitSchedule(state, thread, onFailure);
    schedule = commits;
    database = state;
    return {
      open: () => state.position,
      apply: (packed, wantOutcomes, skip) => {
        const startMs = performance.now();
        const entries = unpackEntries(packed);
        const applied = state.apply(entries, wantOutcomes, skip);
        const outcomes = withEntries(entries, () => applied.outcomes.map(packOutcomes));
        commits.applied(performance.now() - startMs);
        return { ...applied, outcomes };
      },
      query: (queries) => state.query(queries),
      totals: () => state.totals(),
      digests: () => state.digests(),
      commit: () => commits.commit(),
      prepareScan: (query) => state.scanRows(query) ?? commits.commitForScan().then(() => undefined),
      checkpoint: () => new Promise((resolve) => writer.send({ kind: "checkpoint" }, resolve)),
      space: () => state.space(),
      emptyWal: () => new Promise((resolve) => writer.send({ kind: "emptyWal" }, resolve)),
      restore: (file, manifest) => ({ ...state.restore(file, manifest), outcomes: [] }),
      close: () => {
        state.close();
        commits.stop();
        thread?.stop();
      },
    };
  },
  (name, error) => {
    // Stop all commits, because the state may contain part of a failed apply.
    schedule?.stop();
    thread?.stop();
    const { path } = options;
    const cause = name === "commit" ? blameUncommitted(error) : error;
    return stateFailure(path, name === "open" ? `open ${path}` : `${name} in ${path}`, cause);
  },
);
