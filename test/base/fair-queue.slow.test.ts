import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { FairQueue } from "../../src/base/index.ts";

/** The first letter of an item is its caller. */
function queueWith(items: string): FairQueue<string> {
  const queue = new FairQueue<string>();
  for (const item of items.split(" ")) queue.push(item.charAt(0), item);
  return queue;
}

function shiftAll(queue: FairQueue<string>): string {
  return Array.from({ length: queue.size }, () => queue.shift()).join(" ");
}

describe("a fair queue", () => {
  it("serves the callers in turn, and the items of each caller in order", () => {
    const queue = queueWith("a1 a2 a3 b1 c1 c2");
    expect(shiftAll(queue)).toBe("a1 b1 c1 a2 c2 a3");
    expect([queue.size, queue.shift()]).toEqual([0, undefined]);
  });

  it("serves a new caller's first item before the next item of the caller that it has just served", () => {
    const queue = queueWith("a1 a2");
    queue.shift();
    queue.push("b", "b1");
    expect(shiftAll(queue)).toBe("b1 a2");
  });

  it("serves a caller's preferred items before its other items, without changing the callers' turns", () => {
    const queue = queueWith("a1 a2! a3! b1 b2");
    const items = Array.from({ length: 5 }, () => queue.shift((item) => item.endsWith("!")));
    expect(items.join(" ")).toBe("a2! b1 a3! b2 a1");
  });

  it("makes room for a new caller by evicting the newest item of the caller with the most items", () => {
    const queue = queueWith("b1 b2 a1 a2 a3 c1 c2");
    expect(queue.evictFor("d")).toBe("a3");
    expect(shiftAll(queue)).toBe("b1 a1 c1 b2 a2 c2");
  });

  it("evicts nothing to make room for a caller unless another caller has at least two more items queued", () => {
    const queue = queueWith("a1 a2 b1");
    expect([queue.evictFor("a"), queue.evictFor("b"), queue.size]).toEqual([undefined, undefined, 3]);
    expect(queueWith("a1 b1").evictFor("c")).toBeUndefined();
  });

  it("is empty after it is drained", () => {
    const queue = queueWith("a1 b1 a2");
    expect(queue.drain().sort()).toEqual(["a1", "a2", "b1"]);
    expect([queue.size, queue.shift()]).toEqual([0, undefined]);
  });

  it("never serves a caller twice while another caller waits", async () => {
    const steps = fc.array(fc.constantFrom("a", "a", "b", "c", "shift", "shift"), { size: "large" });
    await fc.assert(
      fc.property(steps, (all) => {
        const queue = new FairQueue<string>();
        const queued: string[] = [];
        /** For each waiting caller: the callers that were served since its wait began. */
        const passed = new Map<string, string[]>();
        for (const step of all) {
          if (step !== "shift") {
            queue.push(step, step);
            queued.push(step);
            passed.set(step, passed.get(step) ?? []);
            continue;
          }
          const served = queue.shift();
          expect(served === undefined).toBe(queued.length === 0);
          if (served === undefined) continue;
          queued.splice(queued.indexOf(served), 1);
          passed.delete(served);
          for (const others of passed.values()) {
            expect(others).not.toContain(served);
            others.push(served);
          }
          if (queued.includes(served)) passed.set(served, []);
        }
        expect(queue.size).toBe(queued.length);
      }),
    );
  });
});
