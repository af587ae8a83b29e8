/** Prices and rounding. Every amount in the cluster is in microdollars, which are millionths of a dollar. */

/** Microdollars for a million tokens. A price for one token would be a fraction, such as 0.15. */
export interface Price {
  readonly input: bigint;
  readonly output: bigint;
}

export const CENT = 10_000n;
export const DOLLAR = 1_000_000n;

export const PRICES: ReadonlyMap<string, Price> = new Map([
  ["small", { input: 15n * CENT, output: 60n * CENT }],
  ["large", { input: 3n * DOLLAR, output: 15n * DOLLAR }],
]);

const TOKENS_PER_PRICE = 1_000_000n;

/** Rounds up to a microdollar, so that no call is free, and no budget can be passed with tiny calls. */
export function computeCost(price: Price, inputTokens: number, outputTokens: number): bigint {
  const exact = BigInt(inputTokens) * price.input + BigInt(outputTokens) * price.output;
  return (exact + TOKENS_PER_PRICE - 1n) / TOKENS_PER_PRICE;
}

/** Stripe takes whole cents. Round only an invoice's total, because most calls cost less than half a cent. */
export function roundToCents(microdollars: bigint): bigint {
  return (microdollars + CENT / 2n) / CENT;
}
