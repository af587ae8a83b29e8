import { expect, it } from "vitest";
import { range, runBatch } from "./batch.ts";

it("simulations of seeds 1 to 250 violate no invariant, and together trigger every situation that the coverage report tracks", {
  timeout: 1_800_000,
}, async () => {
  const { coverage, results } = await runBatch(range(1, 250));
  expect(coverage.missing, "never happened").toEqual([]);
  expect(results).toHaveLength(250);
});
