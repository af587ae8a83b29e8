/**
 * The movable wall clock of a test node. It replaces `Date.now`, so that libraries such as the limiter behind
 * `--rate-limit` follow it too. Timeouts use the monotonic clock, which does not move.
 */

import { getEnvironmentData, setEnvironmentData } from "node:worker_threads";

const KEY = "raftally:clock-offset";

/**
 * Makes the clock of this process movable. Call it before starting any thread.
 * @returns a function that moves the clock by a whole number of ms.
 */
export function createSharedClock(): (ms: number) => void {
  const offset = new BigInt64Array(new SharedArrayBuffer(BigInt64Array.BYTES_PER_ELEMENT));
  setEnvironmentData(KEY, offset);
  followSharedClock();
  return (ms) => void Atomics.add(offset, 0, BigInt(ms));
}

/** Makes this thread follow the clock of {@link createSharedClock}. Does nothing in a process without that clock. */
export function followSharedClock(): void {
  const offset = getEnvironmentData(KEY);
  if (!(offset instanceof BigInt64Array)) return;
  const realNow = Date.now;
  Date.now = () => realNow() + Number(Atomics.load(offset, 0));
}
