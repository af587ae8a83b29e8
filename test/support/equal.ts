import { isDeepStrictEqual } from "node:util";
import { expect } from "vitest";

/** Like `toEqual`, which is too slow to run on every value of a randomized test. */
export function expectEqual(actual: unknown, expected: unknown, what?: string): void {
  if (!isDeepStrictEqual(actual, expected)) expect(actual, what).toEqual(expected);
}
