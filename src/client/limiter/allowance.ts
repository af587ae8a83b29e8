/** Estimates from a subject's last result how much the subject may still use. */

import type { LimitResult, LimitVerdict } from "./limit.ts";

export class Allowance {
  readonly result: LimitResult;
  readonly #receivedMs = performance.now();
  #spent = 0n;

  constructor(result: LimitResult) {
    this.result = result;
  }

  /** Like {@link refusal}, but deducts a cost that fits. */
  spend(cost: bigint): LimitResult | undefined {
    const refusal = this.refusal(cost, this.#spent);
    if (refusal === undefined) this.#spent += cost;
    return refusal;
  }

  /** Returns undefined if `cost` fits after `spent` has been used. */
  refusal(cost: bigint, spent: bigint): LimitResult | undefined {
    const ageMs = Math.floor(performance.now() - this.#receivedMs);
    const { position: _, limits: known, ...only } = this.result;
    const limits = (known ?? [only]).map((verdict) => estimate(verdict, ageMs, cost, spent));
    const longest = limits.reduce((one, other) => (other.retryAfterMs > one.retryAfterMs ? other : one));
    return longest.allowed ? undefined : { ...longest, position: limits.indexOf(longest), limits };
  }
}

function estimate(last: LimitVerdict, ageMs: number, cost: bigint, spent: bigint): LimitVerdict {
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
    retryAfterMs: allowed ? 0 : waitMs,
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
