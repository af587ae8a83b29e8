import { expect, it } from "vitest";
import { range, runBatch } from "./batch.ts";

it("keeps every promise with seeds 1 to 250, and everything that is counted happens", {
  timeout: 1_800_000,
}, async () => {
  const { coverage, results } = await runBatch(range(1, 250));
  expect(coverage.missing, "never happened").toEqual([]);
  expect(results).toHaveLength(250);
});
