import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { parseTimestamp } from "../../../src/api/request/expiry.ts";
import { formatTimestamp } from "../../../src/api/steps/response-bodies.ts";
import { cases, ownSeed } from "../../support/cases.ts";

describe("parseTimestamp", () => {
  it("parses the ISO strings of Date, with any UTC offset", async () => {
    await fc.assert(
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

  it("parses the timestamp formats of Python, Go and PostgreSQL", async () => {
    const nanos = fc.tuple(fc.nat(999_999_999), fc.nat(9)).map(([ns, zeros]) => ns - (ns % 10 ** zeros));
    const quarters = fc.integer({ min: -48, max: 56 });
    await fc.assert(
      fc.property(fc.integer({ min: 0, max: 2e11 }), nanos, quarters, (seconds, ns, zone) => {
        const [date, time] = new Date((seconds + zone * 900) * 1_000).toISOString().split(/[T.]/);
        const offset =
          (zone < 0 ? "-" : "+") + new Date(Math.abs(zone) * 900_000).toISOString().slice(11, 16);
        const [compact, short] = [offset.replace(":", ""), offset.replace(":00", "")];
        const fraction = `.${`${ns}`.padStart(9, "0")}`;
        const python = ns < 1_000 ? "" : fraction.slice(0, 7);
        const [go, postgres] = [fraction, python].map((digits) => digits.replace(/\.?0*$/, ""));
        for (const text of [
          `${date} ${time}${python}${offset}`,
          `${date}T${time}${python}${offset}`,
          `${date}T${time}${python}${compact}`,
          `${date}T${time}${go}${zone === 0 ? "Z" : offset}`,
          `${date} ${time}${go} ${compact} ${short.replace(":", "")}`,
          `${date} ${time}${go} ${compact} ChST m=+31536000.000640668`,
          `${date} ${time}${postgres}${short}`,
        ])
          expect(parseTimestamp(text), text).toBe(seconds * 1_000 + Math.floor(ns / 1e6));
      }),
      { numRuns: cases(500), seed: ownSeed(1) },
    );
  });

  it.each([
    ["2024-02-29T00:00:00Z", 1_709_164_800_000],
    ["2024-02-29T00:00Z", 1_709_164_800_000],
    ["2024-02-29T01:30+01:30", 1_709_164_800_000],
    ["1970-01-01 00:00:00-00:44:30", 2_670_000],
    ["2024-02-29 00:00:00z", 1_709_164_800_000],
  ])("parses %s to the matching Unix time in ms", (text, ms) => {
    expect(parseTimestamp(text)).toBe(ms);
  });

  it.each([
    ["February 29 in a common year", "2023-02-29T00:00:00Z"],
    ["April 31", "2024-04-31T00:00:00Z"],
    ["month 13", "2024-13-01T00:00:00Z"],
    ["a time after 24:00", "2024-01-01T24:00:01Z"],
    ["a time without a UTC offset", "2024-01-01T00:00:00"],
    ["a time without seconds or an offset", "2024-01-01T00:00"],
    ["a time without minutes", "2024-01-01T00Z"],
    ["a fraction of a minute", "2024-01-01T00:00.5Z"],
    ["one-digit seconds", "2024-01-01T00:00:5Z"],
    ["a date without a time", "2024-01-01"],
    ["a time before 1970", "1969-12-31T23:59:59Z"],
    ["a zone name without an offset", "2024-01-01 00:00:00 CET"],
    ["a BC suffix", "2024-01-01 00:00:00+00 BC"],
    ["an offset without a sign", "2024-01-01 00:00:00 01"],
    ["a one-digit offset", "2024-01-01 00:00:00+1"],
    ["an offset of 24 hours", "2024-01-01 00:00:00+24"],
    ["an offset with 60 minutes", "2024-01-01 00:00:00+01:60"],
    ["a time that its offset puts before 1970", "1970-01-01 00:00:00 +0100 CET"],
    ["a Unix time", "1704067200"],
    ["a word", "tomorrow"],
    ["an empty string", ""],
  ])("rejects %s: %j", (_, text) => {
    expect(parseTimestamp(text)).toBeNaN();
  });
});

describe("formatTimestamp", () => {
  it.each([253_402_300_799_999, 253_402_300_800_000, 4e15, 8.64e15])(
    "clamps %d ms to the end of the year 9999, the last time in RFC 3339",
    (ms) => {
      expect(formatTimestamp(ms)).toBe("9999-12-31T23:59:59.999Z");
      expect(parseTimestamp(formatTimestamp(ms))).toBe(253_402_300_799_999);
    },
  );

  it("returns the same text as Date.toISOString for random sequences of times around midnight, whichever time it formatted before", async () => {
    const start = fc.integer({ min: -99_999_990, max: 2_932_890 }).map((day) => day * 86_400_000);
    const offset = fc.oneof(fc.integer({ min: -1e8, max: 1e8 }), fc.constantFrom(-1, -0.5, 0, 0.5));
    await fc.assert(
      fc.property(fc.oneof(start, fc.constant(0)), fc.array(offset), (midnight, offsets) => {
        const times = offsets.map((ms) => midnight + ms);
        expect(times.map(formatTimestamp)).toEqual(times.map((ms) => new Date(ms).toISOString()));
      }),
      { numRuns: cases(1_000), seed: ownSeed(1) },
    );
  });
});
