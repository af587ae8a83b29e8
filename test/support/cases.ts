/** Scales tests with many cases down: quick tests for `npm run quick`, and slow tests unless `TEST_FULL=1`. */

export const IS_QUICK: boolean = process.env["RAFTALLY_TEST_QUICK"] === "1";

/** `.ci/run --all`, `.ci/run --since` and the mutant runner (except for data mutants) set this. */
const IS_FULL: boolean = process.env["TEST_FULL"] === "1";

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

/** Returns all cases, or every twentieth in `npm run quick`. */
export function some<T>(all: readonly T[]): readonly T[] {
  return IS_QUICK ? all.filter((_, at) => at % 20 === 0) : all;
}

/** Chooses the size of a slow test. Its assertions, including those of coverage, must hold at both sizes. */
export function sized<T>(short: T, full: T): T {
  return IS_FULL ? full : short;
}

/** The number of cases of a slow test: `all` in a full run, and otherwise a quarter. */
export function slowCases(all: number): number {
  return sized(Math.ceil(all / 4), all);
}

/** The releases or versions that a slow test loops over: `all` in a full run, and otherwise the first and the last. */
export function rangeEnds<T>(all: readonly T[]): readonly T[] {
  return all.filter((_, at) => IS_FULL || at === 0 || at === all.length - 1);
}
