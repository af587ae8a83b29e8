/** Measures a million counters instead of a thousand: the rate, and how long a node takes to start. */

import {
  incrementSample,
  leaderUrl,
  type Raftally,
  startRaftally,
  sumBelow,
} from "../contenders/raftally-cluster.ts";
import { httpLoad } from "../load/http.ts";
import { type HttpWork, KEY_MARK, markDigits } from "../load/http-work.ts";
import { type Contender, contender, type Sample, type Timing, type WorkloadOf } from "../types.ts";
import { inBatches } from "./batches.ts";
import { withCosts } from "./costs.ts";
import { fastOnly, stopAll, timedStart } from "./nodes.ts";
import { median } from "./numbers.ts";

const CONNECTIONS = 64;
const FEW = 1_000;
/** The common start of the first million keys. */
const PREFIX = "many:000000";

/** All keys have the same length. */
export function keyOf(number: number): string {
  return `many:${markDigits(number)}`;
}

/** The size of the measurement; tests make it smaller. */
export interface Size {
  /** Counters: a multiple of 1,000. */
  readonly many: number;
  readonly restarts: number;
}

const MILLION: Size = { many: 1_000_000, restarts: 5 };

/** A cluster, and whether its counters exist. */
interface Large extends Raftally, Size {
  isFilled: boolean;
}

async function incrementsOf(large: Large, keys: number, timing: Timing): Promise<Sample> {
  const before = await sumBelow(large, PREFIX);
  const work: HttpWork = {
    urls: [await leaderUrl(large)],
    connections: CONNECTIONS,
    method: "POST",
    paths: [`/v1/counters/many:${KEY_MARK}/increment`],
    keys,
    weight: 1,
  };
  const { figures, check } = await withCosts(large, timing, async () =>
    incrementSample(large, PREFIX, await httpLoad(work, timing, large.directory)),
  );
  return { figures, check: { ...check, found: check.found - before } };
}

async function fill(large: Large, timing: Timing): Promise<void> {
  if (large.isFilled) return;
  const { many } = large;
  await inBatches({
    url: await leaderUrl(large),
    keys: many,
    increments: many,
    nameOf: keyOf,
    signal: timing.signal,
    onProgress: (done) => timing.progress(`${done.toLocaleString("en")} counters made`),
  });
  large.isFilled = true;
}

async function ofMany(large: Large, timing: Timing): Promise<Sample> {
  await fill(large, timing);
  return await incrementsOf(large, large.many, timing);
}

/** Restarts all nodes at once several times, and measures until the last of them is ready. */
function restarts(how: "gracefully" | "killed"): (large: Large, timing: Timing) => Promise<Sample> {
  return async (large, timing) => {
    await fill(large, timing);
    const { cluster, restarts: count } = large;
    const before = await sumBelow(large, PREFIX);
    const tookMs: number[] = [];
    for (let restart = 1; restart <= count; restart++) {
      await stopAll(cluster, how);
      tookMs.push(Math.max(...(await timedStart(cluster, timing.signal))));
      timing.progress(`${restart} of ${count} restarts, ${Math.round(tookMs.at(-1) ?? 0)} ms`);
    }
    return {
      figures: { ready: median(tookMs), max: Math.max(...tookMs) },
      check: {
        about: "the sum of all counters",
        acknowledged: before,
        found: await sumBelow(large, PREFIX),
        underway: 0,
      },
    };
  };
}

function restartWorkloads(keys: number): readonly WorkloadOf<Large>[] {
  return [
    {
      id: "restart",
      about: "stopped by SIGTERM, and started until ready",
      connections: 0,
      keys,
      run: restarts("gracefully"),
    },
    {
      id: "restart-killed",
      about: "killed by SIGKILL, and started until ready",
      connections: 0,
      keys,
      run: restarts("killed"),
    },
  ];
}

const COMMON = { packages: [], rounds: 1, fullOnly: true, probe: fastOnly } as const;

/** Three nodes with `size.many` counters. */
export function manyKeys(size: Size = MILLION): Contender {
  return contender<Large>({
    ...COMMON,
    id: "raftally-million",
    name: "Raftally, a million counters",
    about: "three nodes; every counter as likely as any other",
    start: async (context) => ({ ...size, ...(await startRaftally(context, 3)), isFilled: false }),
    stop: ({ cluster }) => cluster.stop(),
    workloads: [
      {
        id: "thousand",
        about: "single increments over 1,000 counters, before there are more",
        connections: CONNECTIONS,
        keys: FEW,
        run: (large, timing) => incrementsOf(large, FEW, timing),
      },
      {
        id: "million",
        about: "single increments over all of them",
        connections: CONNECTIONS,
        keys: size.many,
        run: ofMany,
      },
      ...restartWorkloads(size.many),
    ],
  });
}

/** One node with `size.many` counters. */
export function manyKeysAlone(size: Size = MILLION): Contender {
  return contender<Large>({
    ...COMMON,
    id: "raftally-million-alone",
    name: "Raftally, a million counters on one node",
    about: "a cluster of one",
    start: async (context) => ({
      ...size,
      ...(await startRaftally(context, 1, { flags: ["--new-cluster"] })),
      isFilled: false,
    }),
    stop: ({ cluster }) => cluster.stop(),
    workloads: restartWorkloads(size.many),
  });
}
