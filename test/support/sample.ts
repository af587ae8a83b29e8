import * as fc from "fast-check";
import { xorshift128plus } from "pure-rand/generator/xorshift128plus";

/** Like `fc.sample`, but for code that cannot await it. */
export function sample<T>(
  arbitrary: fc.Arbitrary<T>,
  { seed, numRuns }: { readonly seed: number; readonly numRuns: number },
): T[] {
  const generator = xorshift128plus(seed);
  return Array.from({ length: numRuns }, (_, run) => {
    generator.jump();
    // One value in `bias` is near a limit of its range.
    const bias = 2 + Math.floor(Math.log10(run + 1));
    return arbitrary.generate(new fc.Random(generator), bias).value;
  });
}
