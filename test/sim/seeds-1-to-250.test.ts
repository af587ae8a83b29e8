import { describe, expect, it } from "vitest";
import { requires } from "../support/capability.ts";
import { range, runBatch } from "./batch.ts";

const LONG = { timeout: 1_800_000 };

describe("the simulated cluster", () => {
  it("keeps every promise with seeds 1 to 10", LONG, () => {
    expect(runBatch(range(1, 10)).results).toHaveLength(10);
  });

  it("keeps every promise with seeds 1 to 250, and everything that is counted happens", LONG, (context) => {
    requires(context, "patience");
    const { coverage, results } = runBatch(range(1, 250));
    expect(coverage.missing, "never happened").toEqual([]);
    expect(results).toHaveLength(250);
  });
});
