/** Measures the CPU time that the state machine needs for an increment, without Raft and without a network. */

import { join } from "node:path";
import Sqlite from "better-sqlite3";
import { sourceOf } from "../contenders/installed.ts";
import { fastOnly } from "../rows/nodes.ts";
import {
  type Contender,
  contender,
  type Figures,
  type Sample,
  type StartContext,
  type Timing,
} from "../types.ts";
import { ApplyThread, FLUSH_INCREMENTS } from "./apply-thread.ts";
import { FORMATS, type IncrementKind, IncrementLog, KINDS } from "./entries.ts";

/** Converts the seconds of a run to increments, so that a fast and a slow commit apply the same entries. */
const INCREMENTS_PER_SECOND = 20_000;

/** Applies and flushes this many increments, and returns the CPU time for one of them. */
async function applyAll(
  thread: ApplyThread,
  log: IncrementLog,
  increments: number,
  signal: AbortSignal,
): Promise<Figures> {
  const first = log.increments;
  let [applyUs, flushUs] = [0, 0];
  for (let left = increments; left > 0; left -= FLUSH_INCREMENTS) {
    signal.throwIfAborted();
    const cost = await thread.apply(log.next(Math.min(left, FLUSH_INCREMENTS)), true);
    applyUs += cost.applyUs;
    flushUs += cost.flushUs;
  }
  const count = log.increments - first;
  return { applyCost: applyUs / count, flushCost: flushUs / count };
}

function storedSum(path: string): bigint {
  const database = new Sqlite(path);
  try {
    return database.prepare("SELECT sum(value) FROM counters").pluck().safeIntegers().get() as bigint;
  } finally {
    database.close();
  }
}

async function measure(
  context: StartContext,
  { kind, keys }: { readonly kind: IncrementKind; readonly keys: number },
  { warmupSeconds, seconds, signal }: Timing,
): Promise<Sample> {
  const path = join(context.directory, `${kind}.db`);
  const thread = new ApplyThread({ source: sourceOf(context), path, isFollower: false });
  const log = new IncrementLog(kind, keys);
  let figures: Figures;
  try {
    await applyAll(thread, log, keys, signal);
    await applyAll(thread, log, warmupSeconds * INCREMENTS_PER_SECOND, signal);
    figures = await applyAll(thread, log, seconds * INCREMENTS_PER_SECOND, signal);
  } finally {
    await thread.close();
  }
  return {
    figures,
    check: {
      about: "the sum of the counters in state.db",
      acknowledged: BigInt(log.increments),
      found: storedSum(path),
      underway: 0,
    },
  };
}

/** The state machine alone, with random increments of this many counters. */
export function applyCost(keys: number): Contender {
  return contender<StartContext>({
    id: "raftally-apply",
    name: "Raftally's state machine",
    about: `one thread applies log entries to ${keys.toLocaleString("en")} random keys in a SQLite file`,
    packages: [],
    probe: fastOnly,
    start: (context) => Promise.resolve(context),
    stop: () => Promise.resolve(),
    workloads: (Object.keys(KINDS) as IncrementKind[]).map((kind) => ({
      id: kind,
      about: KINDS[kind],
      ...(FORMATS[kind] === 8 && { since: "0.8.0" }),
      connections: 0,
      keys,
      run: (context, timing) => measure(context, { kind, keys }, timing),
    })),
  });
}
