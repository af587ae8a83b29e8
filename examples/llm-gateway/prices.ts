/** Prices and rounding. Every amount in the cluster is in microdollars, which are millionths of a dollar. */

import type { Usage } from "./model.ts";

/** Microdollars for a million tokens. A price for one token would be a fraction, such as 0.15. */
export interface Price {
  readonly input: bigint;
  readonly cachedInput: bigint;
  readonly output: bigint;
}

export const CENT = 10_000n;
export const DOLLAR = 1_000_000n;

export const PRICES: ReadonlyMap<string, Price> = new Map([
  ["small", { input: 15n * CENT, cachedInput: 3n * CENT, output: 60n * CENT }],
  ["large", { input: 3n * DOLLAR, cachedInput: 30n * CENT, output: 15n * DOLLAR }],
]);

const TOKENS_PER_PRICE = 1_000_000n;

/** Rounds up to a microdollar, so that no call is free, and no budget can be passed with tiny calls. */
export function computeCost(price: Price, usage: Usage): bigint {
  const cached = BigInt(usage.prompt_tokens_details?.cached_tokens ?? 0);
  const input = (BigInt(usage.prompt_tokens) - cached) * price.input + cached * price.cachedInput;
  // Reasoning tokens are part of `completion_tokens`, although the caller never sees them.
  const exact = input + BigInt(usage.completion_tokens) * price.output;
  return (exact + TOKENS_PER_PRICE - 1n) / TOKENS_PER_PRICE;
}

/** Stripe takes whole cents. Round only an invoice's total, because most calls cost less than half a cent. */
export function roundToCents(microdollars: bigint): bigint {
  return (microdollars + CENT / 2n) / CENT;
}
