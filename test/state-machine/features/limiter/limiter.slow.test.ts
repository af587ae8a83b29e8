/** The promises of the limiter in random states, checked without its model. */

import { describe, expect, it } from "vitest";
import { defined, Prng } from "../../../../src/base/index.ts";
import { cases, least } from "../../../support/cases.ts";
import {
  DAY_MS,
  putOverride,
  putPolicy,
  RuleDrawer,
  SHAPES,
  type Shape,
} from "../../generators/limiter-commands.ts";
import { type LimiterNode, nodeWith } from "../../kits/limiter-node.ts";

/** Calls `probe` in many states of a subject, between its calls and random changes of its rules. */
function explore(probe: (node: LimiterNode, cost: bigint, change: () => void, shape: Shape) => void): void {
  for (let seed = 0; seed < Math.max(SHAPES.length, cases(32)); seed++) {
    const prng = new Prng(seed + 1);
    const shape = defined(SHAPES[seed % SHAPES.length], "test: the shape exists");
    const rules = new RuleDrawer(prng);
    const node = nodeWith(rules.policy(shape));
    const change = (): void => {
      const override = putOverride("p", "x", prng.chance(0.6) ? rules.override(shape) : undefined);
      expect(node.apply(prng.chance(0.5) ? putPolicy("p", rules.policy(shape)) : override).kind).toBe("done");
    };
    for (let step = 0; step < 25; step++) {
      node.time += Math.floor(prng.real() ** 2 * (node.preview().windowMs ?? 0) * 0.2) % (31 * DAY_MS);
      if (prng.chance(0.2)) change();
      node.count(prng.pick([1n, 1n, 2n, -1n]));
      probe(node, prng.pick([1n, 2n, 3n]), change, shape);
    }
  }
}

describe("a limit check", () => {
  it("that was refused is allowed after retryAfterMs, and not 1 ms earlier", () => {
    let waits = 0;
    explore((node, cost, change) => {
      if (cost === 1n) change();
      const { time } = node;
      const { retryAfterMs, capacity } = node.preview(cost);
      expect(retryAfterMs === undefined).toBe(cost > capacity);
      if (!retryAfterMs) return;
      waits++;
      node.time = time + retryAfterMs - 1;
      expect(node.preview(cost).retryAfterMs).toBe(1);
      node.time++;
      expect(node.preview(cost).isExceeded).toBe(false);
      node.time = time;
    });
    expect(waits).toBeGreaterThan(least(100));
  });

  it("as a dry run changes nothing, and returns the same result as the next real call", () => {
    explore((node, cost) => {
      const before = [node.entries, node.table.totals()];
      const verdict = node.preview(cost);
      expect([node.entries, node.table.totals()]).toEqual(before);
      expect(node.count(cost)).toEqual(verdict);
    });
  });

  it("reports the same usage and the same current period after a random change of the policy or of the subject's override", () => {
    explore((node, _cost, change, { algorithm }) => {
      const { used, resetAt, counter } = node.preview();
      if (used === 0n) return;
      change();
      // The time at which a bucket is empty follows its rate.
      expect(node.preview()).toMatchObject({ used, counter, ...(algorithm !== "bucket" && { resetAt }) });
    });
  });
});
