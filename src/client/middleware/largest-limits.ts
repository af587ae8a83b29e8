/** The limits that subjects without a result get during an outage. They are a guess, so the largest is used. */

import { greater } from "../../base/index.ts";
import type { LimitVerdict } from "../limiter/limit.ts";
import { Allowance } from "./allowance.ts";

/** A limit is forgotten after only smaller ones have been seen for this long. */
const FORGET_MS = 600_000;

interface Seen {
  largest: LimitVerdict;
  /** The largest of the verdicts since the last one of that size, and when the first of them arrived. */
  smaller?: { verdict: LimitVerdict; readonly sinceMs: number } | undefined;
}

/** Credit can make `remaining` exceed the limit. */
function sizeOf({ enforce, limit, remaining }: LimitVerdict): number {
  return enforce === false ? Infinity : Number(greater(limit, remaining));
}

export class LargestLimits {
  readonly #policies = new Map<string, Seen>();

  note(policy: string, verdict: LimitVerdict): void {
    const size = sizeOf(verdict);
    const seen = this.#policies.get(policy);
    // The limit of a blocked subject says nothing about the others.
    if (size === 0) return;
    if (seen === undefined) this.#policies.set(policy, { largest: verdict });
    else if (size >= sizeOf(seen.largest)) [seen.largest, seen.smaller] = [verdict, undefined];
    else {
      seen.smaller ??= { verdict, sinceMs: performance.now() };
      if (size > sizeOf(seen.smaller.verdict)) seen.smaller.verdict = verdict;
      if (performance.now() - seen.smaller.sinceMs >= FORGET_MS)
        [seen.largest, seen.smaller] = [seen.smaller.verdict, undefined];
    }
  }

  /** Returns undefined unless each policy has a known limit. */
  allowance(policies: readonly string[]): Allowance | undefined {
    const limits = policies.flatMap((policy): LimitVerdict[] => {
      const largest = this.#policies.get(policy)?.largest;
      if (largest === undefined) return [];
      const { enforce, windowMs } = largest;
      const limit = greater(largest.limit, largest.remaining);
      const unused = { allowed: true, exceeded: false, limit, used: 0n, remaining: limit, retryAfterMs: 0 };
      const window = windowMs !== undefined && { windowMs, resetAfterMs: windowMs };
      return [{ ...unused, ...window, ...(enforce === false && { enforce }) }];
    });
    const [first] = limits;
    return first && limits.length === policies.length
      ? new Allowance({ ...first, position: 0, limits }, { lostCost: 0n })
      : undefined;
  }
}
