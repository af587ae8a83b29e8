import { describe, expect, it } from "vitest";
import { figureOf, ratioOf, spreadOf } from "../../../bench/report/statistics.ts";
import type { FigureRef } from "../../../bench/types.ts";
import { sampleOf, seriesOf } from "./results.ts";

function rate(series: string): FigureRef {
  return { series, figure: "rate" };
}

const OURS = seriesOf("a/x", [400, 300, 500]);
const THEIRS = seriesOf("b/y", [100, 60, 200]);

describe("the summary of benchmark rounds", () => {
  it("has the median, minimum and maximum of an odd or even number of values", () => {
    expect(spreadOf([3, 1, 2])).toEqual({ median: 2, min: 1, max: 3 });
    expect(spreadOf([4, 1, 3, 2])).toEqual({ median: 2.5, min: 1, max: 4 });
    expect(spreadOf([7])).toEqual({ median: 7, min: 7, max: 7 });
    expect(spreadOf([])).toBeUndefined();
  });

  it("omits rounds that failed or had a wrong count", () => {
    const wrong = { outcome: "wrong", sample: sampleOf({ rate: 1_000_000 }) } as const;
    const series = {
      ...OURS,
      rounds: [...OURS.rounds.slice(0, 2), wrong, ...seriesOf("a/x", [undefined]).rounds],
    };
    expect(figureOf([series], rate("a/x"))).toEqual({ median: 350, min: 300, max: 400 });
  });

  it("is undefined for a series or figure that was never measured", () => {
    expect(figureOf([OURS], rate("b/y"))).toBeUndefined();
    expect(figureOf([OURS], { series: "a/x", figure: "p99" })).toBeUndefined();
    expect(figureOf([seriesOf("a/x", [undefined])], rate("a/x"))).toBeUndefined();
  });
});

describe("the ratio of two benchmark series", () => {
  it("divides the medians, and ranges from the lowest to the highest ratio of a single round", () => {
    expect(ratioOf([OURS, THEIRS], rate("a/x"), rate("b/y"))).toEqual({ median: 4, min: 2.5, max: 5 });
  });

  it("omits a round from its range if either series failed in that round", () => {
    const gap = seriesOf("b/y", [100, undefined, 200]);
    expect(ratioOf([OURS, gap], rate("a/x"), rate("b/y"))).toEqual({ median: 400 / 150, min: 2.5, max: 4 });
  });

  it("is undefined if the divisor is 0 or missing", () => {
    expect(ratioOf([OURS, seriesOf("b/y", [0, 0, 0])], rate("a/x"), rate("b/y"))).toBeUndefined();
    expect(ratioOf([OURS], rate("a/x"), rate("b/y"))).toBeUndefined();
  });
});
