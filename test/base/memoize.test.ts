import { expect, it, vi } from "vitest";
import { memoize, memoizeLatest } from "../../src/base/index.ts";

it("memoize computes a result once, and again only after many other keys have evicted it", () => {
  const compute = vi.fn((key: number) => 2 * key);
  const double = memoize(compute);
  expect([0, 1, 0, 1].map(double)).toEqual([0, 2, 0, 2]);
  expect(compute).toHaveBeenCalledTimes(2);
  for (let key = 2; key < 1_000; key++) double(key);
  expect(double(1)).toBe(2);
  expect(compute).toHaveBeenLastCalledWith(1);
});

it("memoizeLatest reuses a result only for the same object as in the previous successful call", () => {
  const measure = memoizeLatest((list: readonly number[]) => {
    if (list.length === 0) throw new Error("empty");
    return { length: list.length };
  });
  const [list, empty] = [[1], []];
  const first = measure(list);
  expect(() => measure(empty)).toThrow("empty");
  expect(() => measure(empty)).toThrow("empty");
  expect(measure(list)).toBe(first);
  expect(measure([1])).not.toBe(first);
});
