import { describe, expect, it } from "vitest";
import { describeResult, scaleBars } from "../../src/dashboard/panels/click-results.ts";

describe("the chart of click durations", () => {
  it("draws each bar in proportion to the slowest click, which is the top of the scale", () => {
    expect(scaleBars([40, 4_000, 1_000])).toEqual({ topMs: 4_000, heights: [1, 100, 25] });
  });

  it("keeps the bars low if every click was fast", () => {
    expect(scaleBars([2, 5])).toEqual({ topMs: 50, heights: [4, 10] });
  });
});

it("the result of a click has the value, the duration and the retries, and names no node", () => {
  const click = { kind: "counted", key: "visits", by: 1n, value: 42n, revision: 2, term: 7 } as const;
  const { text } = describeResult({ ...click, ms: 847, retries: 1, replayed: false });
  expect(text).toBeMessage("retried click", 42, "847 ms");
});
