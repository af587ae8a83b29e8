/** The thread that answers scans. It reads state.db beside the worker that applies to it, each scan from one state. */

import { workerData } from "node:worker_threads";
import type { Database } from "better-sqlite3";
import { stateFailure } from "../errors.ts";
import type { QueryAnswers, ScanQuery } from "../types.ts";
import { answerCalls } from "../worker.ts";
import { type RowSource, runScan } from "./scan.ts";
import { RowReader } from "./sqlite-rows.ts";
import { openToRead, readMeta } from "./sqlite-schema.ts";
import { VisibleCounters } from "./visible-counters.ts";

/** What the thread is told when it starts. */
export interface ScanWorkerOptions {
  /** The path of state.db. */
  readonly path: string;
  readonly clusterId: string;
  /** One 32-bit number: a scan ends early once it is not 0. */
  readonly stop: SharedArrayBuffer;
}

export interface ScanCalls {
  readonly scan: (query: ScanQuery, limitMs: number) => QueryAnswers;
  /** Lets go of the file, which may then be replaced by another. */
  readonly release: () => void;
  readonly close: () => void;
}

const options = workerData as ScanWorkerOptions;
const stop = new Int32Array(options.stop);

interface Opened {
  readonly database: Database;
  readonly counters: VisibleCounters;
}

let opened: Opened | undefined;

function open(): Opened {
  const database = openToRead(options.path);
  database.pragma("cell_size_check = ON");
  // It checks every row against its hash, so that no sum contains damage.
  return { database, counters: new VisibleCounters(database, new RowReader(database.name)) };
}

function scan(query: ScanQuery, limitMs: number): QueryAnswers {
  opened ??= open();
  const { database, counters } = opened;
  const deadlineMs = performance.now() + limitMs;
  const isTimedOut = (): boolean => performance.now() >= deadlineMs || Atomics.load(stop, 0) !== 0;
  // One transaction: the position is that of the very state that the rows are of.
  return database
    .transaction((): QueryAnswers => {
      const { position, totals } = readMeta(database, options.clusterId);
      const source: RowSource = {
        row: (key) => counters.row(key, totals),
        rows: (prefix, after) => counters.rows(prefix, after, totals),
      };
      const answers = [runScan(query, source, isTimedOut)];
      return { answers, index: position.index, term: position.term };
    })
    .deferred();
}

function release(): void {
  opened?.database.close();
  opened = undefined;
}

answerCalls<ScanCalls>(
  () => ({ scan, release, close: release }),
  (_, error) => stateFailure(options.path, `scan ${options.path}`, error),
);
