/** Medians, ratios and their spread. */

import type { FigureName, FigureRef, Round, Series } from "../types.ts";

/** The median and the range of some numbers. */
export interface Spread {
  readonly median: number;
  readonly min: number;
  readonly max: number;
}

/** @returns undefined if there are no numbers */
export function spreadOf(numbers: readonly number[]): Spread | undefined {
  const sorted = [...numbers].sort((a, b) => a - b);
  const [min, max] = [sorted[0], sorted.at(-1)];
  if (min === undefined || max === undefined) return undefined;
  const half = Math.floor(sorted.length / 2);
  const [below, above] = [sorted[sorted.length % 2 === 0 ? half - 1 : half], sorted[half]];
  return { median: ((below ?? min) + (above ?? max)) / 2, min, max };
}

/** A figure of each round, undefined if it was not measured. Rounds with a wrong count have no figures. */
function perRound(series: Series, figure: FigureName): readonly (number | undefined)[] {
  return series.rounds.map((round: Round) =>
    round.outcome === "measured" ? round.sample.figures[figure] : undefined,
  );
}

/** A figure over the rounds; undefined if it was never measured. */
export function figureOf(all: readonly Series[], { series, figure }: FigureRef): Spread | undefined {
  const found = all.find((one) => one.series === series);
  if (found === undefined) return undefined;
  return spreadOf(perRound(found, figure).filter((value) => value !== undefined));
}

/**
 * The ratio of two figures: that of their medians, with the smallest and the largest ratio within a round. Rounds
 * without both figures are left out of the range.
 */
export function ratioOf(all: readonly Series[], figure: FigureRef, times: FigureRef): Spread | undefined {
  const [ours, theirs] = [figureOf(all, figure), figureOf(all, times)];
  if (ours === undefined || theirs === undefined || theirs.median === 0) return undefined;
  const of = (ref: FigureRef): readonly (number | undefined)[] => {
    const series = all.find((one) => one.series === ref.series);
    return series === undefined ? [] : perRound(series, ref.figure);
  };
  const others = of(times);
  const ratios = of(figure).flatMap((value, round) => {
    const other = others[round];
    return value === undefined || other === undefined || other === 0 ? [] : [value / other];
  });
  const median = ours.median / theirs.median;
  return { median, min: Math.min(median, ...ratios), max: Math.max(median, ...ratios) };
}
