import { expect, it, vi } from "vitest";
import { memoize } from "../../src/base/index.ts";

it("memoize computes a result once, and again only after many other keys have evicted it", () => {
  const compute = vi.fn((key: number) => 2 * key);
  const double = memoize(compute);
  expect([0, 1, 0, 1].map(double)).toEqual([0, 2, 0, 2]);
  expect(compute).toHaveBeenCalledTimes(2);
  for (let key = 2; key < 1_000; key++) double(key);
  expect(double(1)).toBe(2);
  expect(compute).toHaveBeenLastCalledWith(1);
});
