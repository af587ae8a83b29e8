/** A scan thread. It reads state.db concurrently with the apply thread, and each scan sees one consistent state. */

import { workerData } from "node:worker_threads";
import type { Database } from "better-sqlite3";
import type { SubjectKeys } from "../../state-machine/index.ts";
import { stateFailure } from "../errors.ts";
import type { QueryAnswers, ScanQuery } from "../types.ts";
import { serveCalls } from "../worker.ts";
import { withHeldAmounts } from "./held-amounts.ts";
import { packedCounters } from "./packed-counters.ts";
import { boundedSource, type RowSource, runScan, stopIfDue } from "./scan.ts";
import { isCancelled, realEnvironment, type ScanLimit, watchLimits } from "./scan-limits.ts";
import { RowReader } from "./sqlite-rows.ts";
import { openToRead, readMeta } from "./sqlite-schema.ts";
import type { ScanRows } from "./state-protocol.ts";
import { subjectKeys } from "./subject-keys.ts";
import { VisibleCounters } from "./visible-counters.ts";

export interface ScanWorkerOptions {
  readonly path: string;
  readonly clusterId: string;
  readonly reserveBytes: number | undefined;
  /** A 32-bit flag. A non-zero value aborts the running scan. */
  readonly stop: SharedArrayBuffer;
}

export interface ScanCalls {
  /** @param given - the rows to scan instead of state.db. */
  readonly scan: (query: ScanQuery, limit: ScanLimit, given: ScanRows | undefined) => QueryAnswers;
  /** Closes state.db, so that a snapshot can replace the file. */
  readonly release: () => void;
  readonly close: () => void;
}

const options = workerData as ScanWorkerOptions;
const stop = new Int32Array(options.stop);

let opened: { readonly database: Database; readonly keys: SubjectKeys } | undefined;

function open(): NonNullable<typeof opened> {
  const database = openToRead(options.path);
  database.pragma("cell_size_check = ON");
  return { database, keys: subjectKeys(database) };
}

function scan(query: ScanQuery, limit: ScanLimit, given: ScanRows | undefined): QueryAnswers {
  const passedLimit = watchLimits(limit, realEnvironment(options.path, options.reserveBytes));
  const whyStop = (): string | undefined =>
    Atomics.load(stop, 0) === 0 && !isCancelled(query) ? passedLimit() : "aborted";
  if (given !== undefined) {
    const { rows, index, term } = given;
    return { answers: [runScan(query, boundedSource(rows), whyStop)], index, term };
  }
  opened ??= open();
  const { database, keys } = opened;
  // RowReader checks every row against its hash, so that a damaged row cannot end up in a scan's result.
  const counters = new VisibleCounters(database, new RowReader(database.name), () => stopIfDue(whyStop));
  // Use one transaction, so that the position and the rows come from the same state.
  return database
    .transaction((): QueryAnswers => {
      const { position, totals } = readMeta(database, options.clusterId);
      const stored: RowSource = {
        row: (key) => counters.row(key, totals),
        rows: (prefix, after) =>
          counters.rows(prefix, after, totals, query.kind === "scan" && query.withSmall),
        manyRows: (prefix, after) => packedCounters({ database, counters, totals }, prefix, after),
        smallValues: (prefix) => counters.smallValues(prefix, totals),
        subjectKeys: () => keys,
        holds: (key) => ({ holds: counters.holds(key, totals), time: totals.time }),
      };
      const source = totals.heldCounters
        ? withHeldAmounts(stored, database, new RowReader(database.name))
        : stored;
      const { index, term } = position;
      if (query.kind === "sum" && query.countsOnly === true && query.prefix !== "") {
        const total = { prefix: query.prefix, sum: 0n, counters: counters.count(query.prefix, totals) };
        return { answers: [{ kind: "sum", total, groups: [], more: false }], index, term };
      }
      return { answers: [runScan(query, source, whyStop)], index, term };
    })
    .deferred();
}

function release(): void {
  opened?.database.close();
  opened = undefined;
}

serveCalls<ScanCalls>(
  () => ({ scan, release, close: release }),
  (_, error) => stateFailure(options.path, `scan ${options.path}`, error),
);
