import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { Heap, type HeapNode } from "../../../../src/state-machine/storage/tables/heap.ts";
import { cases } from "../../../support/cases.ts";

interface Node extends HeapNode {
  readonly rank: number;
}

describe("a heap", () => {
  it("always returns the smallest element first, as a sorted array does, after random insertions and removals of any element", async () => {
    const anyRanks = fc.array(fc.nat(30), { minLength: 60, maxLength: 60 });
    const anySteps = fc.array(fc.nat(59), { maxLength: 300, size: "max" });
    await fc.assert(
      fc.property(anyRanks, anySteps, (ranks, steps) => {
        const heap = new Heap<Node>((a, b) => a.rank < b.rank);
        const nodes = ranks.map((rank): Node => ({ rank, position: -1 }));
        const present = new Set<Node>();
        const sorted = (): number[] => [...present].map(({ rank }) => rank).sort((a, b) => a - b);
        for (const node of steps.flatMap((step) => nodes[step] ?? [])) {
          // Removing a node that is not in the heap must change nothing.
          heap.remove(node);
          if (!present.delete(node)) {
            present.add(node);
            heap.add(node);
          }
          expect(heap.first?.rank).toBe(sorted()[0]);
        }
        const drained: number[] = [];
        for (let node = heap.first; node !== undefined; node = heap.first) {
          drained.push(node.rank);
          heap.remove(node);
        }
        expect(drained).toEqual(sorted());
      }),
      { numRuns: cases(200) },
    );
  });
});
