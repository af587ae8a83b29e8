/** Selects the best rows of a scan in bounded memory. */

import { compareKeys } from "../../state-machine/index.ts";
import type { KeyTotal } from "../types.ts";

/**
 * Keeps the rows with the lowest or highest values. Among equal values the lower key wins.
 * The rows are stored in a binary heap with the worst row at the root, so rejecting a row costs one comparison.
 */
export class TopRows<Row extends KeyTotal> {
  readonly #limit: number;
  /** 1 keeps the lowest values, and -1 the highest. */
  readonly #sign: 1 | -1;
  readonly #heap: Row[] = [];

  /** @param limit - rows to keep, at least 1. */
  constructor(limit: number, best: "lowest" | "highest") {
    this.#limit = limit;
    this.#sign = best === "lowest" ? 1 : -1;
  }

  add(row: Row): void {
    const heap = this.#heap;
    if (heap.length < this.#limit) {
      heap.push(row);
      this.#siftUp(heap.length - 1);
      return;
    }
    const [worst] = heap;
    if (worst === undefined || this.#compare(row, worst) > 0) return;
    heap[0] = row;
    this.#siftDown();
  }

  /** The rows kept, best first. */
  sorted(): Row[] {
    return this.#heap.toSorted((a, b) => this.#compare(a, b));
  }

  #compare(a: Row, b: Row): number {
    if (a.value === b.value) return compareKeys(a.key, b.key);
    return a.value < b.value ? -this.#sign : this.#sign;
  }

  #isWorse(a: number, b: number): boolean {
    const one = this.#heap[a];
    const other = this.#heap[b];
    return one !== undefined && other !== undefined && this.#compare(one, other) > 0;
  }

  #swap(a: number, b: number): void {
    const one = this.#heap[a];
    const other = this.#heap[b];
    if (one === undefined || other === undefined) return;
    this.#heap[a] = other;
    this.#heap[b] = one;
  }

  #siftUp(from: number): void {
    let at = from;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (!this.#isWorse(at, parent)) return;
      this.#swap(at, parent);
      at = parent;
    }
  }

  #siftDown(): void {
    let at = 0;
    for (;;) {
      const left = 2 * at + 1;
      let worst = at;
      if (this.#isWorse(left, worst)) worst = left;
      if (this.#isWorse(left + 1, worst)) worst = left + 1;
      if (worst === at) return;
      this.#swap(at, worst);
      at = worst;
    }
  }
}
