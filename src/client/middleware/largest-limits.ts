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

/** Credit can make the remaining amount exceed the limit. */
function findCapacity({ limit, remaining, quotaRemaining = remaining }: LimitVerdict): bigint {
  return greater(limit, quotaRemaining);
}

function sizeOf(verdict: LimitVerdict): number {
  return verdict.enforce === false ? Infinity : Number(findCapacity(verdict));
}

export class LargestLimits {
  readonly #policies = new Map<string, Seen>();

  note(policy: string, verdict: LimitVerdict): void {
    const size = sizeOf(verdict);
    const seen = this.#policies.get(policy);
    // The limit of a blocked subject says nothing about the others, and a budget's refusal hides `enforce`.
    if (size === 0 || verdict.budget?.allowed === false) return;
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
      const limit = findCapacity(largest);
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
