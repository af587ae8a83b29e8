/**
 * A worker that applies entries with the state machine of a given source tree, and reports its own CPU time. It does
 * nothing else, so a CPU profile of this thread shows only applies and flushes.
 */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { GCProfiler, getHeapStatistics } from "node:v8";
import { parentPort, workerData } from "node:worker_threads";
import type { Entry } from "../../src/raft/index.ts";
import { offlineStateOptions } from "./state-options.ts";

export interface ThreadOptions {
  /** The root of the source tree. */
  readonly source: string;
  /** The path of state.db. */
  readonly path: string;
  /** A follower needs no outcomes. */
  readonly isFollower: boolean;
}

/** Entries to apply, or a request to close state.db and exit. */
export type ThreadRequest = { readonly entries: readonly Entry[]; readonly flushes: boolean } | "close";

/** The cost of one request, with its CPU time in µs, and the state's digest afterwards. */
export interface ThreadCost {
  readonly applyUs: number;
  readonly flushUs: number;
  /** The JavaScript objects that the applies have created. */
  readonly allocatedBytes: number;
  readonly digest: number;
}

/** The part of `StateDatabase` that all measured commits have in common. */
interface State {
  apply(entries: readonly Entry[], wantOutcomes: boolean): { readonly outcomes: readonly unknown[] };
  totals(): { readonly digest: number };
  flush?(): void;
  /** The name of `flush` in older commits. */
  commit?(): void;
  close(): void;
}

interface OutcomeCodec {
  readonly packOutcomes: (outcomes: unknown) => unknown;
  readonly unpackOutcomes: (...args: readonly unknown[]) => unknown;
}

const { source, path, isFollower } = workerData as ThreadOptions;

async function load<Module>(file: string): Promise<Module> {
  return (await import(pathToFileURL(join(source, "src", file)).href)) as Module;
}

function cpuUs(work: () => void): number {
  const before = process.threadCpuUsage();
  work();
  const { user, system } = process.threadCpuUsage(before);
  return user + system;
}

/** The growth of the heap, plus the bytes that collections have freed meanwhile. */
function countAllocated(work: () => void): number {
  const profiler = new GCProfiler();
  profiler.start();
  const before = getHeapStatistics().used_heap_size;
  work();
  const grown = getHeapStatistics().used_heap_size - before;
  return profiler
    .stop()
    .statistics.reduce(
      (sum, { beforeGC, afterGC }) =>
        sum + beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize,
      grown,
    );
}

const { StateDatabase } = await load<{ StateDatabase: new (options: object) => State }>(
  "store/state/state-database.ts",
);
// Releases up to 0.5.0 call the folder `counter`.
const folder = existsSync(join(source, "src/counter")) ? "counter" : "state-machine";
const { packOutcomes, unpackOutcomes } = await load<OutcomeCodec>(`${folder}/index.ts`);
// Older commits pack the outcomes of several entries together. Their `unpackOutcomes` has only one parameter.
const pack: (outcomes: readonly unknown[]) => unknown =
  unpackOutcomes.length === 1 ? packOutcomes : (outcomes) => outcomes.map(packOutcomes);

const state = new StateDatabase(offlineStateOptions(path));

parentPort?.on("message", (request: ThreadRequest) => {
  if (request === "close") {
    state.close();
    parentPort?.close();
    return;
  }
  let applyUs = 0;
  const allocatedBytes = countAllocated(() => {
    applyUs = cpuUs(() => {
      for (const entry of request.entries) pack(state.apply([entry], !isFollower).outcomes);
    });
  });
  const flushUs = request.flushes ? cpuUs(() => (state.flush ?? state.commit)?.call(state)) : 0;
  parentPort?.postMessage({
    applyUs,
    flushUs,
    allocatedBytes,
    digest: state.totals().digest,
  } satisfies ThreadCost);
});
