/** Scales tests with many cases down for `npm run quick`, which tries a twentieth of the cases. */

export const IS_QUICK: boolean = process.env["RAFTALLY_TEST_QUICK"] === "1";

/** The seed of the property tests. Only the nightly run sets another, so that a commit always gives the same result. */
export const SEED: number = Number(process.env["TEST_SEED"] || 1);

/** Returns a test's own seed, shifted at night. */
export function ownSeed(seed: number): number {
  return seed + SEED - 1;
}

/** @param all the number of cases in `npm test`. */
export function cases(all: number): number {
  return IS_QUICK ? Math.ceil(all / 20) : all;
}

/** Scales a coverage threshold. It drops more than the number of cases, because a small sample varies more. */
export function least(all: number): number {
  return IS_QUICK ? Math.floor(all / 50) : all;
}

/** Shortens a timeout that a test expects to expire, ms. `npm run quick` assumes an otherwise idle machine. */
export function brief(ms: number): number {
  return IS_QUICK ? ms / 4 : ms;
}

/** Returns all cases, or every twentieth in `npm run quick`. */
export function some<T>(all: readonly T[]): readonly T[] {
  return IS_QUICK ? all.filter((_, at) => at % 20 === 0) : all;
}
