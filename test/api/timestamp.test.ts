import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { parseTimestamp } from "../../src/api/expiry.ts";
import { cases } from "../support/cases.ts";

describe("a moment", () => {
  it("is what Date writes, in any zone", () => {
    fc.assert(
      fc.property(
        fc.integer({ min: 0, max: 253_402_300_799_999 }),
        fc.integer({ min: -839, max: 839 }),
        (ms, zone) => {
          expect(parseTimestamp(new Date(ms).toISOString())).toBe(ms);
          const local = new Date(ms + zone * 60_000);
          if (local.getUTCFullYear() < 1970 || local.getUTCFullYear() > 9999) return;
          const two = (value: number) => String(value).padStart(2, "0");
          const offset = `${zone < 0 ? "-" : "+"}${two(Math.floor(Math.abs(zone) / 60))}:${two(Math.abs(zone) % 60)}`;
          expect(parseTimestamp(local.toISOString().replace("Z", offset))).toBe(ms);
        },
      ),
      { numRuns: cases(300) },
    );
  });

  it.each([
    ["2024-02-29T00:00:00Z", 1_709_164_800_000],
    ["2024-02-29 00:00:00z", 1_709_164_800_000],
  ])("%s", (text, ms) => {
    expect(parseTimestamp(text)).toBe(ms);
  });

  it.each([
    "2023-02-29T00:00:00Z",
    "2024-04-31T00:00:00Z",
    "2024-13-01T00:00:00Z",
    "2024-01-01T24:00:01Z",
    "2024-01-01T00:00:00",
    "2024-01-01",
    "1969-12-31T23:59:59Z",
    "tomorrow",
    "",
  ])("is not %j", (text) => {
    expect(parseTimestamp(text)).toBeNaN();
  });
});
