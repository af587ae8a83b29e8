/** Runs a range of seeds as a test. Each seed must pass, and together they must cover everything. */

import { availableParallelism } from "node:os";
import { Coverage } from "../engine/coverage.ts";
import type { RunResult } from "../engine/world.ts";
import { storyOf } from "../tool/failure.ts";
import { runPool } from "../tool/pool.ts";

export interface Batch {
  readonly coverage: Coverage;
  readonly results: readonly RunResult[];
}

/** @throws {Error} for the first seed that fails, with its last events and the command to repeat it. */
export async function runBatch(seeds: Iterable<number>): Promise<Batch> {
  const waiting = [...seeds];
  const coverage = new Coverage();
  const results: RunResult[] = [];
  const failed: number[] = [];
  await runPool({
    jobs: availableParallelism(),
    next: () => {
      const seed = failed.length === 0 ? waiting.shift() : undefined;
      return seed === undefined ? undefined : { drawn: { seed }, check: false };
    },
    done: ({ seed, broken, result }) => {
      if (broken === undefined && result !== undefined) results.push(result);
      else failed.push(seed);
    },
  });
  if (failed.length > 0) throw new Error(storyOf({ seed: Math.min(...failed) }));
  for (const result of results) coverage.add(result.coverage);
  return { coverage, results };
}

export function* range(first: number, last: number): Iterable<number> {
  for (let seed = first; seed <= last; seed++) yield seed;
}
