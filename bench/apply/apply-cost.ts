/** Measures the CPU time that the state machine needs for an increment, without Raft and without a network. */

import { once } from "node:events";
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import Sqlite from "better-sqlite3";
import { sourceOf } from "../contenders/installed.ts";
import { fastOnly } from "../rows/nodes.ts";
import { type Contender, contender, type Sample, type StartContext, type Timing } from "../types.ts";
import { type IncrementKind, IncrementLog } from "./entries.ts";
import type { ThreadCost, ThreadOptions, ThreadRequest } from "./thread.ts";

/** Converts the seconds of a run to increments, so that a fast and a slow commit apply the same entries. */
const INCREMENTS_PER_SECOND = 20_000;
/** The number of increments between two flushes. */
const FLUSH_INCREMENTS = 100_000;
/** Three times the size of a semi-space, as in a node's apply thread (src/cli/serve/memory.ts). */
const YOUNG_GENERATION_MB = 12;

const KINDS: Readonly<Record<IncrementKind, string>> = {
  plain: "plain increments",
  "limit-ttl": "increments with a limit and a TTL",
  keyed: "increments with an idempotency key, in a full window",
  event: "increments with an event ID",
  hold: "holds, each confirmed by the next entry",
  usage: "usage events of a monthly policy",
};

/** Applies and flushes this many increments, and returns the CPU time for one of them. */
async function applyAll(
  worker: Worker,
  log: IncrementLog,
  increments: number,
  signal: AbortSignal,
): Promise<ThreadCost> {
  const first = log.increments;
  let [applyUs, flushUs] = [0, 0];
  for (let left = increments; left > 0; left -= FLUSH_INCREMENTS) {
    signal.throwIfAborted();
    worker.postMessage(log.next(Math.min(left, FLUSH_INCREMENTS)) satisfies ThreadRequest);
    const [cost] = (await once(worker, "message")) as [ThreadCost];
    applyUs += cost.applyUs;
    flushUs += cost.flushUs;
  }
  const count = log.increments - first;
  return { applyUs: applyUs / count, flushUs: flushUs / count };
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
  const worker = new Worker(new URL("./thread.ts", import.meta.url), {
    workerData: { source: sourceOf(context), path } satisfies ThreadOptions,
    resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
  });
  const exited = new Promise((resolve) => worker.once("exit", resolve));
  const log = new IncrementLog(kind, keys);
  let cost: ThreadCost;
  try {
    await applyAll(worker, log, keys, signal);
    await applyAll(worker, log, warmupSeconds * INCREMENTS_PER_SECOND, signal);
    cost = await applyAll(worker, log, seconds * INCREMENTS_PER_SECOND, signal);
  } finally {
    worker.postMessage("close" satisfies ThreadRequest);
    await exited;
  }
  return {
    figures: { applyCost: cost.applyUs, flushCost: cost.flushUs },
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
      connections: 0,
      keys,
      run: (context, timing) => measure(context, { kind, keys }, timing),
    })),
  });
}
