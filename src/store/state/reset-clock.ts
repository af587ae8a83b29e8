/** Sets back the time of a state.db that no node uses yet. */

import { randomInt } from "node:crypto";
import type { Database } from "better-sqlite3";
import { applyPayload, LIMITS, type Outcome, WorkingSet } from "../../counter/index.ts";
import { Committer } from "./committer.ts";
import { readMeta } from "./sqlite-schema.ts";
import { WAL_BYTES_MAX } from "./state-store.ts";
import { StoredState } from "./stored-state.ts";

const CACHE_BYTES = 67_108_864;

/**
 * Applies clock resets as a running cluster would, but without log entries, until no expired row is left.
 * @param resetTo - ms since 1970.
 */
export function resetStoredClock(database: Database, resetTo: number): Extract<Outcome, { kind: "done" }> {
  const meta = readMeta(database);
  const stored = new StoredState(database, meta.totals);
  const table = new WorkingSet(stored, meta.totals, { bytesMax: CACHE_BYTES, seed: randomInt(2 ** 32) });
  const committer = new Committer(database, WAL_BYTES_MAX);
  const items = [{ kind: "command", command: { operation: { kind: "resetClock" } } }] as const;
  for (;;) {
    const [item] = applyPayload(table, { format: 4, elapsed: 0, resetTo, items }, LIMITS);
    const done = item?.kind === "command" && item.outcome.kind === "done" ? item.outcome : undefined;
    if (done === undefined && !table.needsFlush) continue;
    stored.endReading();
    committer.commit({ rows: table.beginFlush(), meta: { ...meta, totals: table.totals() }, digests: [] });
    stored.committed(table.totals());
    table.endFlush();
    committer.checkpointIfDue();
    if (done !== undefined) return done;
  }
}
