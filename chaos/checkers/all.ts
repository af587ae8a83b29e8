/** Runs every checker on a history. */

import type { History } from "../history/reader.ts";
import { checkArithmetic } from "./arithmetic.ts";
import { checkCounting, countsUp } from "./counting.ts";
import { BUDGET, checkLinearizable } from "./linearizable.ts";
import { checkReplays } from "./replays.ts";
import type { Verdict } from "./verdict.ts";
import { checkWitness } from "./witness.ts";

export interface CheckerOptions {
  /** See {@link BUDGET}. */
  readonly budget?: number;
}

/**
 * The verdict of every checker. A history is valid only if every verdict is `true`. An exact checker covers each
 * counter: the fast one if the counter only counts up, otherwise the search.
 */
export function runCheckers(
  { calls }: History,
  { budget = BUDGET }: CheckerOptions = {},
): readonly Verdict[] {
  return [
    checkArithmetic(calls),
    checkCounting(calls),
    checkLinearizable(calls, { selects: (counter) => !countsUp(counter), budget }),
    checkWitness(calls),
    checkReplays(calls),
  ];
}
