/** Histograms that are cheap to update, because they keep a count for each bucket instead of the recorded values. */

/**
 * A histogram in the form that Prometheus uses: buckets with upper bounds. It is plain data, so it can be sent between
 * threads.
 */
export interface Histogram {
  /** For each bucket, its upper bound and the number of values that are at most that bound. */
  readonly cumulative: readonly (readonly [bound: number, count: number])[];
  readonly count: number;
  readonly sum: number;
}

export class Buckets {
  readonly #bounds: readonly number[];
  /** One count for each upper bound, and a last one for the values above all bounds. */
  readonly #counts: Float64Array;
  #sum = 0;
  #count = 0;

  /** @param bounds - the upper bounds of the buckets, in ascending order. */
  constructor(bounds: readonly number[]) {
    this.#bounds = bounds;
    this.#counts = new Float64Array(bounds.length + 1);
  }

  observe(value: number): void {
    let at = 0;
    while (at < this.#bounds.length && value > (this.#bounds[at] ?? 0)) at += 1;
    this.#counts[at] = (this.#counts[at] ?? 0) + 1;
    this.#sum += value;
    this.#count += 1;
  }

  read(): Histogram {
    let below = 0;
    const cumulative = this.#bounds.map((bound, at) => {
      below += this.#counts[at] ?? 0;
      return [bound, below] as const;
    });
    return { cumulative, count: this.#count, sum: this.#sum };
  }
}

/** Adds two histograms, which must have the same bounds. */
export function addHistograms(one: Histogram, other: Histogram): Histogram {
  return {
    cumulative: one.cumulative.map(([bound, count], at) => [bound, count + (other.cumulative[at]?.[1] ?? 0)]),
    count: one.count + other.count,
    sum: one.sum + other.sum,
  };
}
