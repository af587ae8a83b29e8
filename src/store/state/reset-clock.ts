/** Sets back the time of a state.db that no node uses yet. */

import { randomInt } from "node:crypto";
import type { Database } from "better-sqlite3";
import { CLOCK_RESET_VERSION, WORK_LIMIT_VERSION } from "../../base/index.ts";
import { applyPayload, LIMITS, type Outcome, payloadFormat, WorkingSet } from "../../state-machine/index.ts";
import { Flusher } from "./flusher.ts";
import { readMeta } from "./sqlite-schema.ts";
import { WAL_BYTES_MAX } from "./state-store.ts";
import { StoredState } from "./stored-state.ts";

const CACHE_BYTES = 67_108_864;
const WORK_LIMIT = 100_000;

/**
 * Applies clock resets as a running cluster would, but without log entries, until no expired row is left.
 * @param resetTo - ms since 1970.
 */
export function resetStoredClock(database: Database, resetTo: number): Extract<Outcome, { kind: "done" }> {
  const meta = readMeta(database);
  const stored = new StoredState(database, meta.totals);
  const workingSet = new WorkingSet(stored, meta.totals, { bytesMax: CACHE_BYTES, seed: randomInt(2 ** 32) });
  const flusher = new Flusher(database, WAL_BYTES_MAX);
  const items = [{ kind: "command", command: { operation: { kind: "resetClock" } } }] as const;
  const version = Math.max(CLOCK_RESET_VERSION, meta.position.configuration.version ?? 0);
  const format = payloadFormat(version);
  const workLimit = version >= WORK_LIMIT_VERSION ? WORK_LIMIT : undefined;
  for (;;) {
    const [item] = applyPayload(workingSet, { format, elapsed: 0, workLimit, resetTo, items }, LIMITS);
    const done = item?.kind === "command" && item.outcome.kind === "done" ? item.outcome : undefined;
    if (done === undefined && !workingSet.needsFlush) continue;
    stored.endReading();
    flusher.flush({
      rows: workingSet.beginFlush(),
      meta: { ...meta, totals: workingSet.totals() },
      digests: [],
    });
    stored.flushed(workingSet.totals());
    workingSet.endFlush();
    flusher.checkpointIfDue();
    if (done !== undefined) return done;
  }
}
