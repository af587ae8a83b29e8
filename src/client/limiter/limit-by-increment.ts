/** Checks plain quotas with increments that have a maximum, because `/v1/limit` takes no `once`, and only `LIMITS_MAX` limits. */

import { durationMs, LIMITS_MAX } from "../../base/index.ts";
import type { Increment } from "../counters/increment.ts";
import { type Int64, int64 } from "../encoding/checks.ts";
import { RaftallyError, Refused } from "../errors.ts";
import type { Changed } from "../types.ts";
import { invalid, type KeyedQuota, type LimitResult } from "./limit.ts";

interface QuotaAdd extends Increment {
  readonly key: string;
  readonly by: bigint;
  readonly max: bigint;
}

/**
 * @param write - applies the charges atomically, and resolves with their counters in the same order.
 * @throws {Refused} INVALID_BODY, and any error of `write` except LIMIT_REACHED.
 */
export async function limitByIncrement(
  quotas: readonly KeyedQuota[],
  write: (charges: readonly QuotaAdd[]) => Promise<readonly Changed[]>,
): Promise<LimitResult> {
  const charges = toCharges(quotas);
  try {
    const counters = await write(charges);
    const left = charges.map(({ max }, position) => max - (counters[position]?.value ?? max));
    const least = left.reduce((a, b) => (b < a ? b : a));
    const position = left.indexOf(least);
    const { max = 0n, per } = charges[position] ?? {};
    const held = counters[position]?.held;
    const usage = {
      limit: max,
      used: max - least - (held ?? 0n),
      ...(held && { held }),
      remaining: least > 0n ? least : 0n,
    };
    // The counter of a period expires some time after the period, or never.
    const times = knownTimes(per === undefined ? counters[position]?.expiresAt : undefined, quotas[position]);
    return { allowed: true, ...usage, ...times, exceeded: false, retryAfterMs: 0, position };
  } catch (error) {
    if (!(error instanceof Refused) || error.code !== "LIMIT_REACHED") throw error;
    const { limit, position = 0 } = error;
    const max = charges[position]?.max ?? 0n;
    const neverFits = charges.some((charge) => charge.by > charge.max);
    const retryAfterMs = neverFits ? Infinity : (limit?.retryAfterMs ?? Infinity);
    const { value = max, held, remaining = 0n } = limit ?? {};
    const usage = { limit: max, used: value - (held ?? 0n), ...(held && { held }), remaining };
    const times = knownTimes(limit?.expiresAt, quotas[position]);
    return { allowed: false, ...usage, ...times, exceeded: false, retryAfterMs, position };
  }
}

/**
 * A refused increment sets no TTL, so a quota that was used up before it had a window would refuse forever. A refused limit
 * check does start such a window. This sends one, with a `max` of 0 for the quota that has refused, so that it counts nothing.
 */
export async function startMissingWindow(
  result: LimitResult,
  quotas: readonly KeyedQuota[],
  check: (quotas: readonly KeyedQuota[]) => Promise<LimitResult>,
): Promise<LimitResult> {
  const { allowed, windowMs, resetAt, used, held, position } = result;
  if (allowed || windowMs === undefined || resetAt !== undefined || (used === 0n && !held)) return result;
  const { key, window } = quotas[position] as Required<KeyedQuota>;
  // The other quotas can lack their TTLs too, or have a longer wait. A check cannot carry a `once` ID.
  const others = quotas.filter(({ once }, at) => at !== position && once === undefined);
  const checked = [{ key, max: 0, window, algorithm: "fixed" } as const, ...others].slice(0, LIMITS_MAX);
  try {
    const [own, ...verdicts] = (await check(checked)).limits ?? [];
    if (own?.resetAt === undefined) return result;
    const neverFits = toCharges(quotas).some((charge) => charge.by > charge.max);
    const retryAfterMs = neverFits ? Infinity : (own.resetAfterMs ?? Infinity);
    let longest: LimitResult = { ...result, resetAt: own.resetAt, retryAfterMs };
    for (const [at, { key: _key, resetAfterMs: _resetAfterMs, ...verdict }] of verdicts.entries())
      if (verdict.retryAfterMs > longest.retryAfterMs)
        longest = { ...verdict, position: quotas.indexOf(others[at] as KeyedQuota) };
    return longest;
  } catch (error) {
    // The refusal stands, and the next one tries again.
    if (error instanceof RaftallyError) return result;
    throw error;
  }
}

function knownTimes(
  resetAt: string | undefined,
  quota: KeyedQuota | undefined,
): Pick<LimitResult, "resetAt" | "windowMs"> {
  const windowMs = durationMs(quota?.window ?? "");
  return { ...(resetAt !== undefined && { resetAt }), ...(windowMs > 0 && { windowMs }) };
}

/** @throws {Refused} INVALID_BODY. */
export function toCharges(quotas: readonly KeyedQuota[]): readonly QuotaAdd[] {
  const counters = new Set<string>();
  return quotas.map((quota) => {
    const charge = toCharge(quota);
    const counter = JSON.stringify([quota.key, quota.per, quota.anchor, quota.at]);
    if (counters.has(counter)) {
      throw invalid(`two quotas would share the counter ${JSON.stringify(quota.key)}; give each its own key`);
    }
    counters.add(counter);
    return charge;
  });
}

function toCharge({ max, cost = 1, window, dryRun: _, ...rest }: KeyedQuota): QuotaAdd {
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
