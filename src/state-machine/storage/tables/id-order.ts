/**
 * Keeps IDs in order by incremental quicksort. Only the ranges that are read get sorted, so the first read takes linear
 * time, and later reads take little even if IDs are added between them.
 */

import { compareKeys } from "../../keys.ts";

/** A range with more IDs is split before it is read. */
const RANGE_IDS_MAX = 16;
const PIVOT_SAMPLES = 9;

interface IdRange {
  /** The IDs from this one on belong to this range or a later one. The first range has no lower limit. */
  readonly from: string;
  /** Unsorted, and possibly with duplicates. */
  ids: string[];
}

export class IdOrder {
  readonly #ranges: IdRange[];

  constructor(ids: Iterable<string>) {
    this.#ranges = [{ from: "", ids: [...ids] }];
  }

  add(id: string): void {
    this.#ranges[this.#find(id)]?.ids.push(id);
  }

  /** The first `limit` IDs after `after` that exist. An ID that does not exist is forgotten until it is added again. */
  page(after: string, limit: number, exists: (id: string) => boolean): readonly string[] {
    const ranges = this.#ranges;
    const found: string[] = [];
    for (let at = this.#find(after); at < ranges.length && found.length < limit;) {
      const range = ranges[at] as IdRange;
      const upper = split(range);
      if (upper !== undefined) {
        ranges.splice(at + 1, 0, upper);
        if (compareKeys(upper.from, after) <= 0) at++;
        continue;
      }
      range.ids = [...new Set(range.ids)].filter(exists).sort(compareKeys);
      for (const id of range.ids) if (compareKeys(id, after) > 0) found.push(id);
      if (range.ids.length === 0 && ranges.length > 1) ranges.splice(at, 1);
      else at++;
    }
    return found.slice(0, limit);
  }

  #find(id: string): number {
    let low = 0;
    let high = this.#ranges.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if (compareKeys((this.#ranges[middle] as IdRange).from, id) <= 0) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}

/** Moves about half of a large range into a new range, which it returns. */
function split(range: IdRange): IdRange | undefined {
  const { ids } = range;
  if (ids.length <= RANGE_IDS_MAX) return undefined;
  const step = Math.floor(ids.length / PIVOT_SAMPLES);
  const samples = Array.from({ length: PIVOT_SAMPLES }, (_, at) => ids[at * step] as string);
  const upper: IdRange = { from: samples.sort(compareKeys)[PIVOT_SAMPLES >> 1] as string, ids: [] };
  const lower: string[] = [];
  for (const id of ids) (compareKeys(id, upper.from) < 0 ? lower : upper.ids).push(id);
  if (lower.length === 0) return undefined;
  range.ids = lower;
  return upper;
}
