/** Publishes what the state machine's threads are doing in shared memory, because a stalled thread cannot send a message. */

import { QUERY_KINDS, type StateQuery } from "../../state-machine/index.ts";
import type { StateLoad } from "../types.ts";

const TASKS = {
  apply: "applying entries",
  queries: "running queries",
  scan: "reading the rows of a scan",
  beginFlush: "collecting the rows of a flush",
  awaitFlush: "waiting for a flush to state.db",
  restore: "restoring a snapshot",
} as const;
const IDS: readonly (string | undefined)[] = [undefined, ...Object.keys(TASKS), ...QUERY_KINDS];
const NAMES = [undefined, ...Object.values(TASKS), ...QUERY_KINDS.map((kind) => `running the query ${kind}`)];

/* The positions in `StateLoad.task`. */
const ID = 0;
const SERIAL = 1;

export interface RunningTask {
  /** Describes the innermost task. */
  readonly name: string;
  /** Changes with each outermost task. */
  readonly serial: number;
}

export function runTask<T>(
  load: StateLoad | undefined,
  task: keyof typeof TASKS | StateQuery["kind"],
  run: () => T,
): T {
  if (load === undefined) return run();
  const words = load.task;
  const outer = words[ID] ?? 0;
  if (outer === 0) Atomics.add(words, SERIAL, 1);
  words[ID] = IDS.indexOf(task);
  try {
    return run();
  } finally {
    words[ID] = outer;
  }
}

export function readTask({ task }: StateLoad): RunningTask | undefined {
  const name = NAMES[Atomics.load(task, ID)];
  return name === undefined ? undefined : { name, serial: Atomics.load(task, SERIAL) };
}

/* The positions in `StateLoad.flushTask`. The count is odd while a task runs. */
const COUNT = 0;
const ALLOWANCE = 1;

/** @param allowanceMs - how long the task may take on a healthy node. */
export function runFlushTask(words: Int32Array | undefined, allowanceMs: number, run: () => void): void {
  if (words === undefined) return run();
  words[ALLOWANCE] = allowanceMs;
  Atomics.add(words, COUNT, 1);
  try {
    run();
  } finally {
    Atomics.add(words, COUNT, 1);
  }
}

/** Returns the flush thread's latest task. */
export function readFlushTask({ flushTask }: StateLoad): {
  readonly id: number;
  readonly allowanceMs: number;
  readonly isDone: boolean;
} {
  const count = Atomics.load(flushTask, COUNT);
  return { id: Math.ceil(count / 2), allowanceMs: flushTask[ALLOWANCE] ?? 0, isDone: count % 2 === 0 };
}
