import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { BatchingDelay } from "../../../src/node/service/batching-delay.ts";

/** From this size on the next bundle waits. */
const FROM = 16;

/** After a bundle of so many writes, sent at 100 ms. */
function bundleOf(writes: number): BatchingDelay {
  const gathering = new BatchingDelay();
  gathering.sent(writes, 100);
  return gathering;
}

describe("the delay in which new writes collect into the next batch", () => {
  it.each([0, 1, 15])(
    "is skipped after a small batch of %i writes, even if that batch is still in flight",
    (writes) => {
      const gathering = writes === 0 ? new BatchingDelay() : bundleOf(writes);
      expect(gathering.isOver({ waiting: 1, inFlight: true }, 100)).toBe(true);
      expect(gathering.isOver({ waiting: 1, inFlight: false }, 100)).toBe(true);
    },
  );

  it("continues while a batch of 64 writes is in flight, even if 64 new writes are waiting, and ends when that batch completes", () => {
    const gathering = bundleOf(64);
    expect(gathering.isOver({ waiting: 64, inFlight: true }, 109.9)).toBe(false);
    expect(gathering.isOver({ waiting: 64, inFlight: false }, 109.9)).toBe(true);
  });

  it("ends if enough writes are waiting and the previous batch has been in flight for 10 ms", () => {
    expect(bundleOf(64).isOver({ waiting: 60, inFlight: true }, 110)).toBe(true);
  });

  it("ends once the waiting writes reach 15/16 of the previous batch's size", () => {
    const gathering = bundleOf(64);
    expect(gathering.isOver({ waiting: 59, inFlight: false }, 101)).toBe(false);
    expect(gathering.isOver({ waiting: 60, inFlight: false }, 101)).toBe(true);
  });

  it("waits at most 5 ms for more writes after the previous batch has completed", () => {
    const gathering = bundleOf(64);
    expect(gathering.isOver({ waiting: 10, inFlight: true }, 104)).toBe(false);
    expect(gathering.isOver({ waiting: 10, inFlight: false }, 105)).toBe(false);
    expect(gathering.isOver({ waiting: 11, inFlight: false }, 109.9)).toBe(false);
    expect(gathering.isOver({ waiting: 11, inFlight: false }, 110)).toBe(true);
  });

  it("never holds a write for more than 15 ms", async () => {
    const looks = fc.array(fc.record({ inFlight: fc.boolean(), waiting: fc.nat(63) }), { maxLength: 20 });
    await fc.assert(
      fc.property(looks, fc.integer({ min: FROM, max: 1_000 }), (seen, writes) => {
        const gathering = bundleOf(writes);
        for (const [at, look] of seen.entries()) gathering.isOver(look, 100 + at / 4);
        gathering.isOver({ waiting: 1, inFlight: true }, 110);
        expect(gathering.isOver({ waiting: 1, inFlight: true }, 115)).toBe(true);
      }),
    );
  });

  it("ends within 15 ms plus one interval if only a 5 ms timer polls it", () => {
    for (let phase = 0; phase < 5; phase++) {
      const gathering = bundleOf(64);
      let nowMs = 100 + phase;
      while (!gathering.isOver({ waiting: 40, inFlight: true }, nowMs)) nowMs += 5;
      expect(nowMs).toBeLessThan(100 + 15 + 5);
    }
  });

  it("does not hold a single write that arrives long after a burst", () => {
    expect(bundleOf(64).isOver({ waiting: 1, inFlight: false }, 60_000)).toBe(true);
  });

  it("ends with fewer waiting writes than the previous batch had, so that batches shrink until the delay turns off", () => {
    const gathering = new BatchingDelay();
    let writes = 1_000;
    let bundles = 0;
    for (let nowMs = 0; writes >= FROM; nowMs += 20, bundles++) {
      gathering.sent(writes, nowMs);
      // As few as are taken for enough.
      const before = writes;
      while (gathering.isOver({ waiting: writes - 1, inFlight: false }, nowMs + 1)) writes -= 1;
      expect(writes).toBeLessThan(before);
    }
    expect(bundles).toBeLessThan(100);
  });
});
