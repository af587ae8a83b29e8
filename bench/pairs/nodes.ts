/** Loads the nodes of two commits at the same time and the same rate. */

import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { LOADS, type Load, type LoadName } from "./loads.ts";
import { Side } from "./side.ts";
import { type Pair, SLICE_MS, type Slice, subtractCosts, swap } from "./slices.ts";

export interface NodePair {
  readonly name: LoadName;
  readonly sources: Pair<string>;
  /** An empty directory for both sides. */
  readonly directory: string;
  readonly seconds: number;
  readonly signal: AbortSignal;
}

/** The sides take turns at going first in a round. */
async function runSlice(sides: Pair<Side>, { callers, roundMs, weight = 1 }: Load): Promise<Slice> {
  const before = [sides[0].cpuTimes(), sides[1].cpuTimes()] as const;
  const rounds = 2 * Math.round(SLICE_MS / roundMs / 2);
  for (let round = 0; round < rounds; round++)
    await Promise.all([
      sleep(roundMs),
      ...(round % 2 === 0 ? sides : swap(sides)).map((side) => side.run(1)),
    ]);
  return {
    operations: rounds * callers * weight,
    costs: [subtractCosts(sides[0].cpuTimes(), before[0]), subtractCosts(sides[1].cpuTimes(), before[1])],
  };
}

/** @throws {Error} if a call fails, or a node has a wrong count. */
export async function loadNodes({ name, sources, directory, seconds, signal }: NodePair): Promise<Slice[]> {
  const started: Side[] = [];
  const start = async (source: string): Promise<Side> => {
    const own = join(directory, String(started.length));
    mkdirSync(own);
    const side = await Side.start({ directory: own, source, world: { fsyncMs: 0, rttMs: 0 }, signal }, name);
    started.push(side);
    return side;
  };
  try {
    const sides = [await start(sources[0]), await start(sources[1])] as const;
    const load = LOADS[name];
    // The warm-up has as many rounds as the measurement, without pauses.
    await Promise.all(sides.map((side) => side.run(Math.ceil((seconds * 1_000) / load.roundMs))));
    const slices: Slice[] = [];
    while (slices.length * SLICE_MS < seconds * 1_000) {
      signal.throwIfAborted();
      slices.push(await runSlice(sides, load));
    }
    for (const side of sides) await side.checkCount();
    return slices;
  } finally {
    await Promise.all(started.map((side) => side.stop()));
  }
}
