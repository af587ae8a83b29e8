/** The promises of a sliding window to its callers. */

import { describe, expect, it } from "vitest";
import { Prng } from "../../../../src/base/index.ts";
import { cases, least, ownSeed } from "../../../support/cases.ts";
import { DAY_MS, HOUR_MS, resetSubject } from "../../generators/limiter-commands.ts";
import { type LimiterNode, nodeWith } from "../../kits/limiter-node.ts";

function sliding(max: number, windowMs: number, format?: 4 | 5): LimiterNode {
  return nodeWith({ max: BigInt(max), algorithm: "sliding", windowMs }, format);
}

function countAllowed(node: LimiterNode, calls: number, pauseMs: number, cost = 1): number {
  let allowed = 0;
  for (let call = 0; call < calls; call++, node.time += pauseMs)
    if (!node.count(BigInt(cost)).isExceeded) allowed++;
  return allowed;
}

interface Case {
  readonly prng: Prng;
  readonly node: LimiterNode;
  readonly max: number;
  readonly windowMs: number;
  readonly where: string;
}

function* drawCases(count: number, format?: 4 | 5): Generator<Case> {
  for (let number = 0; number < cases(count); number++) {
    const seed = ownSeed(1) + number;
    const prng = new Prng(seed);
    const [max, windowMs] = [prng.pick([1, 2, 3, 7, 10, 1_000]), prng.pick([7, 60, 60_000, DAY_MS])];
    const node = sliding(max, windowMs, format);
    node.time += prng.between(0, windowMs);
    yield { prng, node, max, windowMs, where: `seed ${seed}` };
  }
}

/** Pauses often end at the edges of the fixed windows that hold the counts. */
function pause({ prng, node, windowMs }: Case): void {
  const leftMs = windowMs - (node.time % windowMs);
  node.time += prng.pick([
    0,
    1,
    leftMs - 1,
    leftMs,
    Math.floor(prng.real() ** 2 * windowMs),
    Math.floor(windowMs / 5),
  ]);
}

function callAtRandom(drawn: Case, calls: number): void {
  const { prng, node, max } = drawn;
  for (let call = 0; call < calls; call++) {
    pause(drawn);
    node.count(BigInt(prng.pick([1, -1, prng.between(0, max), Math.ceil(max / 3)])));
  }
}

/** Returns whether a cost had to wait. */
function expectExactWait({ prng, node, max, where }: Case): boolean {
  const cost = BigInt(prng.between(1, max));
  const { time } = node;
  const { retryAfterMs } = node.preview(cost);
  if (retryAfterMs === 0) return false;
  const waits = [-1, 0].map((offsetMs) => {
    node.time = time + (retryAfterMs ?? 0) + offsetMs;
    return node.preview(cost).retryAfterMs;
  });
  expect(waits, where).toEqual([1, 0]);
  node.time = time;
  return true;
}

describe("a sliding-window rate limit", () => {
  it("of 1 a day allows a second call after 25 hours, which the older log format 4 refused", () => {
    expect(
      ([4, 5] as const).map((format) => countAllowed(sliding(1, DAY_MS, format), 2, 25 * HOUR_MS)),
    ).toEqual([1, 2]);
  });

  it("of 2 a minute allows all 30 calls that are 33 s apart, where the older log format 4 allowed 18", () => {
    const nodes = [sliding(2, 60_000, 4), sliding(2, 60_000)];
    for (const node of nodes) node.time += 3_000;
    expect(nodes.map((node) => countAllowed(node, 30, 33_000))).toEqual([18, 30]);
  });

  it("allows all evenly spaced calls if no window has more than the limit", () => {
    for (const { prng, node, max, windowMs, where } of drawCases(100)) {
      const cost = Math.ceil(max / prng.between(1, 10));
      const fitting = Math.floor(max / cost);
      const shortestMs = Math.ceil(windowMs / fitting);
      const pauseMs = shortestMs + prng.pick([0, 1, Math.floor(prng.real() ** 2 * shortestMs)]);
      expect(countAllowed(node, 4 * fitting, pauseMs, cost), where).toBe(4 * fitting);
    }
  });

  it("allows its full limit at once, and no more, after one window without calls", () => {
    for (const drawn of drawCases(60)) {
      const { node, max, windowMs, where } = drawn;
      callAtRandom(drawn, 8);
      node.time += windowMs;
      expect([node.count(BigInt(max)).retryAfterMs, node.count().retryAfterMs], where).toEqual([0, windowMs]);
    }
  });

  // A burst at the end of a window reaches this maximum in format 4.
  it.each([4, 5] as const)(
    "admits at most limit * (1 + span / window) in any time span up to one window, under random calls in log format %i",
    (format) => {
      for (const drawn of drawCases(40, format)) {
        const { prng, node, max, windowMs, where } = drawn;
        const calls: { time: number; cost: number }[] = [];
        for (let step = 0; step < 20; step++) {
          pause(drawn);
          const cost = prng.chance(0.4) ? 1 : max - Number(node.preview().used);
          if (!node.count(BigInt(cost)).isExceeded) calls.unshift({ time: node.time, cost });
          let sum = 0;
          const excesses = calls.filter(({ time, cost }) => {
            sum += cost;
            return node.time - time <= windowMs && sum > max + (max * (node.time - time)) / windowMs;
          });
          expect(excesses, where).toEqual([]);
        }
      }
    },
  );

  it("allows a refused call after its retryAfterMs, and not 1 ms earlier", () => {
    let waits = 0;
    for (const drawn of drawCases(60))
      for (let step = 0; step < 12; step++) {
        callAtRandom(drawn, 1);
        if (expectExactWait(drawn)) waits++;
      }
    expect(waits).toBeGreaterThan(least(200));
  });

  it("lowers its usage on a refund, and clears it on a reset, even if the calls were made in the previous window", () => {
    const node = sliding(10, HOUR_MS);
    node.time += HOUR_MS - 1;
    node.count(10n);
    node.time++;
    node.count(-4n);
    expect(node.preview().used).toBe(6n);
    node.run(resetSubject("p", "x"));
    expect(node.preview().used).toBe(0n);
  });

  it("reports the same usage and retryAfterMs before and after the log format is upgraded from 4 to 5", () => {
    for (const drawn of drawCases(100, 4)) {
      const { node, max, windowMs, where } = drawn;
      callAtRandom(drawn, 6);
      pause(drawn);
      const before = node.preview(BigInt(max));
      const { used } = node.preview();
      node.format = 5;
      expect(node.preview(BigInt(max)).retryAfterMs, where).toBe(before.retryAfterMs);
      expectExactWait(drawn);
      const { isExceeded } = node.count();
      expect(node.preview().used, where).toBe(isExceeded ? used : used + 1n);
      node.time += windowMs;
      if (!isExceeded) expect(node.preview().used, where).toBe(0n);
    }
  });
});
