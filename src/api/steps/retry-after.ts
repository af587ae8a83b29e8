/** Computes the `Retry-After` of a refusal: the earliest time at which the command fits, if there are no other writes. */

import type { NodeService } from "../../node/service/index.ts";
import type { Change, MetLimit, RequiredRange } from "../../state-machine/index.ts";
import { HoldReader, type HoldSnapshot, type RefusedAt } from "./hold-reader.ts";

/** A refusal waits this long for its counters' holds, and then uses earlier snapshots, if there are any. */
const HOLDS_WAIT_MS = 1_000;

/** With `hasOffset`, `value` is what a limit has used, which differs from its counter's value after a reset. */
type Range = Pick<RequiredRange, "key" | "value" | "min" | "max" | "hasHolds"> &
  Partial<RequiredRange & { readonly hasOffset: boolean }>;

const readers = new WeakMap<NodeService, HoldReader>();

/**
 * The wait in ms for a refusal without `ranges`, which only the counter's reset can end. Undefined if waiting cannot help.
 * @param change - the change that was refused.
 */
export function waitForReset(change: Change | undefined, { expiry }: MetLimit): number | undefined {
  // A resize needs its hold, which a reset deletes.
  if (expiry === undefined || change?.kind !== "add") return undefined;
  const { by, min = by, max = by } = change;
  return (by >= 0n && by > max) || (by <= 0n && by < min) ? undefined : Math.max(0, expiry.inMs);
}

/** The wait in ms until all counters are in their ranges. Undefined if that never happens. */
export async function waitForRanges(
  service: NodeService,
  ranges: readonly Range[],
  at: RefusedAt,
): Promise<number | undefined> {
  const keys = ranges.filter(({ hasHolds }) => hasHolds).map(({ key }) => key);
  const snapshots = keys.length === 0 ? undefined : await readHolds(service, keys, at);
  const counters = ranges.map((range) => {
    const spans = spansInRange(range, snapshots?.get(range.key), at);
    return { spans, span: spans.next().value };
  });
  // Holds of both signs can move a counter into its range and out again, so the latest first fit is not enough.
  for (let time = at.time; ;) {
    const start = time;
    for (const counter of counters) {
      while (counter.span !== undefined && counter.span.until <= time)
        counter.span = counter.spans.next().value;
      if (counter.span === undefined) return undefined;
      time = Math.max(time, counter.span.from);
    }
    if (time === start) return time - at.time;
  }
}

/** Reads one counter at a time, so that a large batch does not fill the node's queues. */
async function readHolds(
  service: NodeService,
  keys: readonly string[],
  at: RefusedAt,
): Promise<ReadonlyMap<string, HoldSnapshot | undefined>> {
  const reader = readers.getOrInsertComputed(service, () => new HoldReader(service));
  const snapshots = new Map(keys.map((key) => [key, reader.latest(key)]));
  const timeout = Promise.withResolvers<undefined>();
  const timer = setTimeout(timeout.resolve, HOLDS_WAIT_MS, undefined);
  try {
    for (const key of keys) {
      const snapshot = await Promise.race([reader.read(key, at), timeout.promise]);
      if (snapshot === undefined) break;
      snapshots.set(key, snapshot);
    }
    return snapshots;
  } finally {
    clearTimeout(timer);
  }
}

/** Yields the spans of cluster time in which the counter's value is in its range, in order. A span excludes `until`. */
function* spansInRange(
  range: Range,
  snapshot: HoldSnapshot | undefined,
  { index, time: now }: RefusedAt,
): Generator<{ readonly from: number; readonly until: number }, undefined> {
  const { min, max, resetAt = Infinity, deadline = Infinity, ownHolds = [] } = range;
  const fits = (value: bigint): boolean => min <= value && value <= max;
  const { times = [], amounts = [] } = snapshot?.page?.expiries ?? {};
  // A snapshot from before the refusal has an outdated value, and may list holds that have been undone since.
  const current = snapshot !== undefined && snapshot.index >= index ? snapshot.page : undefined;
  let value = current === undefined || range.hasOffset ? range.value : (current.row?.value ?? 0n);
  const own = new Map<number, bigint>();
  for (const { by, expiresAt } of ownHolds) own.set(expiresAt, (own.get(expiresAt) ?? 0n) + by);
  const end = Math.min(resetAt, deadline);
  let from = now;
  for (let position = 0; position < times.length; position++) {
    const until = times[position] ?? end;
    if (until >= end) break;
    if (until > from && fits(value)) yield { from, until };
    if (until > now || current !== undefined) value -= (amounts[position] ?? 0n) - (own.get(until) ?? 0n);
    from = Math.max(from, until);
  }
  if (fits(value)) yield { from, until: end };
  if (resetAt < deadline && fits(0n)) yield { from: resetAt, until: deadline };
}
