import { describe, expect, it } from "vitest";
import { durationMs, formatTimeSpanUp, isAmbiguousDuration } from "../../src/base/index.ts";

describe("a duration string", () => {
  it.each([
    ["250ms", 250],
    ["90s", 90_000],
    ["1h30m", 5_400_000],
    ["1.5 hours", 5_400_000],
    ["2 Days", 172_800_000],
    ["1w", 604_800_000],
    ["2 weeks 1d", 1_296_000_000],
    ["5M", 300_000],
  ])("%s is parsed as %i ms", (text, ms) => {
    expect(durationMs(text)).toBe(ms);
  });

  it.each(["", "5", "5x", "m", "1h 30", "-1s", "1e3s", "s5"])("%j is rejected as invalid", (text) => {
    expect(durationMs(text)).toBeNaN();
  });

  it.each(["1M", "1 M", "1.5M", "12M", "1M15d", "1d1M", "1M1h"])(
    "%j is ambiguous, because M could mean months or minutes",
    (text) => {
      expect(isAmbiguousDuration(text)).toBe(true);
    },
  );

  it.each(["1m", "1MIN", "1 Minute", "500MS", "1H30M", "1h 30 M", "1M30S", "M", "1Mo"])(
    "%j is not flagged as ambiguous between months and minutes",
    (text) => {
      expect(isAmbiguousDuration(text)).toBe(false);
    },
  );

  it("with a million characters is rejected", () => {
    expect(durationMs("1s".repeat(500_000))).toBeNaN();
  });
});

it.each([
  [1, "1 s"],
  [119_001, "2 min"],
  [120_001, "3 min"],
  [521_000, "9 min"],
  [3_600_000, "1 h"],
  [3_600_001, "1 h 1 min"],
  [172_800_001, "2 d 1 h"],
])("an upper limit of %i ms is rounded up to %s", (ms, text) => {
  expect(formatTimeSpanUp(ms)).toBe(text);
});
