import { expect, it } from "vitest";
import { compareSlices, formatComparison, type Slice } from "../../../bench/pairs/slices.ts";

const slice = (baseline: number, other: number): Slice => ({
  operations: 10,
  costs: [{ cpu: baseline }, { cpu: other }],
});

it("one disturbed slice changes the ratio of the sums, but not the median", () => {
  const compared = compareSlices([slice(100, 80), slice(200, 160), slice(100, 960), slice(0, 0)], "cpu");
  expect(formatComparison(compared)).toBe("10 → 30 (3.00, median 0.80)");
});

it("a column without any cost stays empty", () => {
  expect(formatComparison(compareSlices([slice(0, 0)], "cpu"))).toBe("");
});
