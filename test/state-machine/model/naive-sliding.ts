/** The sliding window of payload format 5 in the naive model. */

/** The calls of one window: `head` at the time `first`, and `tail` spread evenly from then until `last`. */
export interface Calls {
  readonly first: number;
  readonly last: number;
  readonly head: bigint;
  readonly tail: bigint;
}

/** The cost of the calls after a time, rounded up. */
export function costAfter(calls: Calls | undefined, time: number): bigint {
  if (calls === undefined || time >= calls.last) return 0n;
  const { first, last, head, tail } = calls;
  return time < first ? head + tail : tail - (tail * BigInt(time - first)) / BigInt(last - first);
}

/** A refund takes back the latest calls first. Returns undefined if no cost is left. */
export function withCall(calls: Calls | undefined, cost: bigint, now: number): Calls | undefined {
  const { first = now, last = now, head = 0n, tail = 0n } = calls ?? {};
  if (head + tail + cost <= 0n) return undefined;
  if (cost >= 0n && now === first) return { first, last: now, head: head + cost, tail };
  if (cost >= 0n) return { first, last: Math.max(first, now), head, tail: tail + cost };
  return tail + cost > 0n
    ? { first, last, head, tail: tail + cost }
    : { first, last: first, head: head + tail + cost, tail: 0n };
}

/** Payload format 4 kept no times, so its counts are spread over their whole windows. */
export function spreadCounts(counts: ReadonlyMap<number, bigint>, windowMs: number): Calls[] {
  return [...counts].map(([window, tail]) => ({
    first: window * windowMs,
    last: (window + 1) * windowMs,
    head: 0n,
    tail,
  }));
}
