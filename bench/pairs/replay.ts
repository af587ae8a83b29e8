/** Applies the same entries with the state machines of two commits, in alternating slices. */

import { join } from "node:path";
import { SUBJECTS } from "../application/job.ts";
import { ApplyThread, FLUSH_INCREMENTS } from "../apply/apply-thread.ts";
import { type IncrementKind, IncrementLog } from "../apply/entries.ts";
import type { ThreadCost } from "../apply/thread.ts";
import type { Costs, Pair, Slice } from "./slices.ts";

export const REPLAY_COLUMNS = ["apply, µs", "flush, µs", "allocated, bytes"] as const;

/** Linux updates a running thread's CPU time only at each tick, so a slice must last many ticks. */
const SLICE_INCREMENTS = 10_000;
const WARMUP_SLICES = 5;

export interface Replay {
  readonly kind: IncrementKind;
  readonly sources: Pair<string>;
  /** An empty directory for both databases. */
  readonly directory: string;
  readonly slices: number;
  readonly isFollower: boolean;
  readonly signal: AbortSignal;
}

function toCosts({
  applyUs,
  flushUs,
  allocatedBytes,
}: ThreadCost): Record<(typeof REPLAY_COLUMNS)[number], number> {
  return { "apply, µs": applyUs, "flush, µs": flushUs, "allocated, bytes": allocatedBytes } satisfies Costs;
}

/** @throws {Error} if the digests of the two states differ. */
export async function replay({
  kind,
  sources,
  directory,
  slices,
  isFollower,
  signal,
}: Replay): Promise<Slice[]> {
  const start = (side: 0 | 1): ApplyThread =>
    new ApplyThread({ source: sources[side], path: join(directory, `${side}.db`), isFollower });
  const threads = [start(0), start(1)] as const;
  const log = new IncrementLog(kind, SUBJECTS);
  const measured: Slice[] = [];
  try {
    for (let number = -WARMUP_SLICES; number < slices; number++) {
      signal.throwIfAborted();
      const entries = log.next(SLICE_INCREMENTS);
      const flushes = log.increments % FLUSH_INCREMENTS === 0;
      const isSwapped = number % 2 !== 0;
      const first = await threads[isSwapped ? 1 : 0].apply(entries, flushes);
      const second = await threads[isSwapped ? 0 : 1].apply(entries, flushes);
      if (first.digest !== second.digest)
        throw new Error(`${kind}: the digests differ after ${log.increments} increments`);
      const [baseline, other] = isSwapped ? [second, first] : [first, second];
      if (number >= 0)
        measured.push({ operations: SLICE_INCREMENTS, costs: [toCosts(baseline), toCosts(other)] });
    }
    return measured;
  } finally {
    await Promise.all(threads.map((thread) => thread.close()));
  }
}
