/**
 * Compares two sides by *slices*: short stretches in which both do the same work. A disturbance of the machine then hits both
 * sides, or only a few slices, which the median ignores.
 */

import { numberText } from "../report/format.ts";
import { median } from "../rows/numbers.ts";

/** The length of a slice in which nodes are loaded. */
export const SLICE_MS = 500;

export type Pair<T> = readonly [baseline: T, other: T];

/** What one side has spent, by the name of a column. */
export type Costs = Readonly<Record<string, number>>;

export interface Slice {
  readonly operations: number;
  readonly costs: Pair<Costs>;
}

export interface Comparison {
  /** The cost of one operation. */
  readonly baseline: number;
  readonly other: number;
  /** The median of the slices' ratios. It is steadier than the ratio of the sums, but misses rare work, such as a full collection. */
  readonly median: number;
}

export function subtractCosts(after: Costs, before: Costs): Costs {
  return Object.fromEntries(
    Object.entries(after).map(([column, cost]) => [column, cost - (before[column] ?? 0)]),
  );
}

export function compareSlices(slices: readonly Slice[], column: string): Comparison {
  const sum = (value: (slice: Slice) => number): number => slices.reduce((all, one) => all + value(one), 0);
  const cost = (side: 0 | 1) => (slice: Slice) => slice.costs[side][column] ?? 0;
  const operations = sum((slice) => slice.operations);
  const measured = slices.filter((slice) => cost(0)(slice) > 0);
  return {
    baseline: sum(cost(0)) / operations,
    other: sum(cost(1)) / operations,
    median:
      measured.length === 0 ? Number.NaN : median(measured.map((slice) => cost(1)(slice) / cost(0)(slice))),
  };
}

export function formatComparison({ baseline, other, median }: Comparison): string {
  if (baseline === 0) return "";
  return `${numberText(baseline)} → ${numberText(other)} (${(other / baseline).toFixed(2)}, median ${median.toFixed(2)})`;
}

export function swap<T>([first, second]: Pair<T>): Pair<T> {
  return [second, first];
}
