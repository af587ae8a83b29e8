/** Kills this process if one step of its work spins. The limit is in CPU time, so a busy machine does not reach it. */

import { isMainThread, Worker, workerData } from "node:worker_threads";

const POLL_MS = 100;

interface Watch {
  /** The number of steps that have begun. */
  readonly steps: Int32Array;
  readonly limitSeconds: number;
}

/** Starts the watchdog's thread, and returns the function to call before each step. */
export function startCpuWatchdog(limitSeconds: number): () => void {
  const watch: Watch = { steps: new Int32Array(new SharedArrayBuffer(4)), limitSeconds };
  new Worker(import.meta.filename, { workerData: watch }).unref();
  return () => void Atomics.add(watch.steps, 0, 1);
}

function runWatchdog({ steps, limitSeconds }: Watch): void {
  let step = Atomics.load(steps, 0);
  let atStep = process.cpuUsage();
  setInterval(() => {
    if (Atomics.load(steps, 0) !== step) {
      step = Atomics.load(steps, 0);
      atStep = process.cpuUsage();
    }
    const { user, system } = process.cpuUsage(atStep);
    if ((user + system) / 1e6 > limitSeconds) process.kill(process.pid, "SIGKILL");
  }, POLL_MS);
}

if (!isMainThread) runWatchdog(workerData as Watch);
