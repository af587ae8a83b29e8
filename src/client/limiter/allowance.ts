/** Estimates from a subject's last result how much the subject may still use. */

import { isConcurrent, type LimitResult, type LimitVerdict } from "./limit.ts";

/** The wait that the cluster gives for a concurrency limit. */
const SLOT_RETRY_MS = 1_000;

export class Allowance {
  readonly result: LimitResult;
  readonly #receivedMs = performance.now();
  #spent = 0n;
  /** The part of `#spent` whose requests have not ended. */
  #running = 0n;

  constructor(result: LimitResult) {
    this.result = result;
  }

  /** Like {@link refusal}, but deducts a cost that fits. */
  spend(cost: bigint): LimitResult | undefined {
    const refusal = this.refusal(cost, this.#spent, this.#running);
    if (refusal !== undefined) return refusal;
    this.#spent += cost;
    this.#running += cost;
    return undefined;
  }

  /** Returns the cost of a request that has ended to the concurrency limits. */
  finish(cost: bigint): void {
    this.#running -= cost;
  }

  /**
   * Returns undefined if `cost` fits after `spent` has been used.
   * @param running - replaces the usage of concurrency limits, whose calls may have ended since the result.
   */
  refusal(cost: bigint, spent: bigint, running?: bigint): LimitResult | undefined {
    const ageMs = Math.floor(performance.now() - this.#receivedMs);
    const { position: _, limits: known, ...only } = this.result;
    const limits = (known ?? [only]).map((verdict) =>
      running !== undefined && isConcurrent(verdict)
        ? estimate({ ...verdict, used: 0n, remaining: verdict.limit }, ageMs, cost, running)
        : estimate(verdict, ageMs, cost, spent),
    );
    const longest = limits.reduce((one, other) => (other.retryAfterMs > one.retryAfterMs ? other : one));
    return longest.allowed ? undefined : { ...longest, position: limits.indexOf(longest), limits };
  }
}

function estimate(
  { slot: _, ...last }: LimitVerdict,
  ageMs: number,
  cost: bigint,
  spent: bigint,
): LimitVerdict {
  const resetMs = (last.resetAfterMs ?? Infinity) - ageMs;
  const remaining = last.remaining > spent ? last.remaining - spent : 0n;
  // Servers of 0.4.0 send only `exceeded`.
  const isEnforced = last.enforce !== false && !last.exceeded;
  const allowed = !isEnforced || resetMs <= 0 || cost <= remaining;
  const waitMs = last.retryAfterMs > ageMs ? last.retryAfterMs - ageMs : resetMs;
  return {
    ...last,
    ...(resetMs !== Infinity && { resetAfterMs: Math.max(0, resetMs) }),
    allowed,
    used: last.used + last.remaining - remaining,
    remaining,
    retryAfterMs: allowed ? 0 : isConcurrent(last) ? SLOT_RETRY_MS : waitMs,
  };
}

/** A generation holds this many subjects. A long key counts once for each {@link ENTRY_CHARACTERS}. */
const GENERATION_ENTRIES = 10_000;
const ENTRY_CHARACTERS = 256;

/** The allowances of recent subjects. Dropping a whole generation is cheaper than keeping the order of use. */
export class Allowances {
  #young = new Map<string, Allowance>();
  #old = new Map<string, Allowance>();
  #entries = 0;

  get(key: string): Allowance | undefined {
    return this.#young.get(key) ?? this.#old.get(key);
  }

  set(key: string, allowance: Allowance): void {
    if (!this.#young.has(key)) this.#entries += Math.ceil(key.length / ENTRY_CHARACTERS);
    this.#young.set(key, allowance);
    if (this.#entries < GENERATION_ENTRIES) return;
    this.#old = this.#young;
    this.#young = new Map();
    this.#entries = 0;
  }
}
