/** Rate limits and quotas: increments with a maximum, for which a reached limit is a result and not an error. */

import { checkKey, type Int64, int64 } from "./checks.ts";
import { Refused } from "./errors.ts";
import type { Increment } from "./increment.ts";
import { PERIOD, type PeriodOptions } from "./period.ts";
import { CHECKED_LATER, type Fields, Shape, STRING } from "./shape.ts";

/** Give `window` or `per`. A quota with neither never resets. */
export interface Quota extends PeriodOptions, Pick<Increment, "once"> {
  /** The total cost that is allowed in one window or period. */
  readonly max: Int64;
  /** How much of the quota this call uses: 0 or more, 1 by default. */
  readonly cost?: Int64;
  /** The length of a fixed window that starts with its first call, such as `1m`. */
  readonly window?: string;
  /** With `per`: how long a period's counter is kept after the period, such as `60d`. By default it is kept forever. */
  readonly expires?: string;
}

/** One of several quotas that a call must fit. */
export interface KeyedQuota extends Quota {
  readonly key: string;
}

export interface LimitResult {
  /** If true, the cost was counted in every quota. If false, nothing was counted. */
  readonly allowed: boolean;
  /** How much of the quota is left after this call. Never negative. */
  readonly remaining: bigint;
  /**
   * The time until the quota resets, in ms, or 0 if the call is allowed. `Infinity` if waiting does not help, because
   * the cost exceeds `max`, the counter never resets, or `at` selects the period.
   */
  readonly retryAfterMs: number;
  /**
   * The zero-based position of the quota that the result describes: the quota with the least left if the call is
   * allowed, and otherwise the used-up quota with the longest wait.
   */
  readonly position: number;
}

export interface Charge extends Increment {
  readonly key: string;
  readonly by: bigint;
  readonly max: bigint;
}

const QUOTA: Fields<Quota> = {
  max: CHECKED_LATER,
  cost: CHECKED_LATER,
  window: { ...STRING, expected: 'a duration such as "1m"' },
  expires: { ...STRING, expected: 'a duration such as "60d"' },
  once: STRING,
  ...PERIOD,
};

const invalid = (message: string): Error => new Refused("INVALID_BODY", message, []);
const SINGLE = new Shape(QUOTA, { subject: "the quota", toError: invalid });
const KEYED = new Shape({ key: CHECKED_LATER, ...QUOTA }, { subject: "a quota", toError: invalid });

/** @throws {Refused} INVALID_KEY, INVALID_BODY. */
export function chargeForQuota(key: string, quota: Quota): Charge {
  SINGLE.check(quota);
  return toCharge({ ...quota, key });
}

/** @throws {Refused} INVALID_KEY, INVALID_BODY. */
export function chargesForQuotas(quotas: readonly KeyedQuota[]): readonly Charge[] {
  if (quotas.length === 0) throw invalid("limit() needs at least one quota");
  const counters = new Set<string>();
  return quotas.map((quota) => {
    KEYED.check(quota);
    const charge = toCharge(quota);
    const counter = JSON.stringify([quota.key, quota.per, quota.anchor, quota.at]);
    if (counters.has(counter)) {
      throw invalid(`two quotas would share the counter ${JSON.stringify(quota.key)}; give each its own key`);
    }
    counters.add(counter);
    return charge;
  });
}

function toCharge({ max, cost = 1, window, ...rest }: KeyedQuota): Charge {
  checkKey(rest.key);
  if (window !== undefined && rest.per !== undefined) throw invalid("specify either window or per, not both");
  if (rest.expires !== undefined && rest.per === undefined) {
    throw invalid('expires needs per; for a window that starts with its first call, use "window"');
  }
  const charge = { ...rest, by: nonNegative("cost", cost), max: nonNegative("max", max) };
  return window === undefined ? charge : { ...charge, expires: window };
}

function nonNegative(name: string, value: Int64): bigint {
  const exact = int64(name, value);
  if (exact < 0n) throw invalid(`${name} must not be negative`);
  return exact;
}

/**
 * Converts the outcome of a write to the result of `limit()`.
 * @param write - applies `charges`, and resolves with their counters in the same order.
 * @throws any error of `write` except LIMIT_REACHED.
 */
export async function limitResult(
  charges: readonly Charge[],
  write: Promise<readonly { readonly value: bigint }[]>,
): Promise<LimitResult> {
  try {
    const counters = await write;
    const left = charges.map(({ max }, position) => max - (counters[position]?.value ?? max));
    const least = left.reduce((a, b) => (b < a ? b : a));
    return {
      allowed: true,
      remaining: least > 0n ? least : 0n,
      retryAfterMs: 0,
      position: left.indexOf(least),
    };
  } catch (error) {
    if (!(error instanceof Refused) || error.code !== "LIMIT_REACHED") throw error;
    const { limit, position = 0 } = error;
    const neverFits = charges.some(({ by, max }) => by > max);
    const retryAfterMs = neverFits ? Infinity : (limit?.retryAfterMs ?? Infinity);
    return { allowed: false, remaining: limit?.remaining ?? 0n, retryAfterMs, position };
  }
}
