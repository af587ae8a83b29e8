import type { EventResult } from "../events/event-result.ts";

/** The result for one limit: its state after the call, or before the call if that was refused. */
export interface Verdict {
  /** Whether the cost did not fit. */
  readonly isExceeded: boolean;
  readonly isEnforced: boolean;
  /** The most that can be used at once. */
  readonly capacity: bigint;
  /** Rounded up, and including `held`. It can exceed the capacity. */
  readonly used: bigint;
  /** The time in which a subject earns its whole capacity, ms; undefined if it never does. */
  readonly windowMs: number | undefined;
  /** When the whole capacity is available again, ms since 1970; undefined for never. */
  readonly resetAt: number | undefined;
  /** 0 if the cost fits; undefined if it never will. */
  readonly retryAfterMs: number | undefined;
  /** The key of the counter; undefined for a sliding window or a bucket. */
  readonly counter: string | undefined;
  /** Absent if it is 0. */
  readonly held?: bigint;
  /** Set if the counter has the call's event. */
  readonly event?: EventResult;
  /** By how much grants let `used` exceed the capacity. Absent if it is 0. */
  readonly extra?: bigint;
  readonly slot?: Slot;
  /** When the subject's block ends, ms since 1970. Absent unless `blockFor` is blocking the subject. */
  readonly blockedUntil?: number;
}

/** A call's hold in a concurrency limit. */
export interface Slot {
  readonly id: string;
  /** When the slot expires, ms since 1970. It is the time of the check if that has freed the slot. */
  readonly until: number;
}

/** The largest cost that fits. It is negative if the limit is exceeded. */
export function availableAmount({
  capacity,
  extra = 0n,
  used,
  blockedUntil,
}: Pick<Verdict, "capacity" | "extra" | "used" | "blockedUntil">): bigint {
  return blockedUntil === undefined ? capacity + extra - used : 0n;
}

export function isRefusal({ isExceeded, isEnforced }: Verdict): boolean {
  return isExceeded && isEnforced;
}
