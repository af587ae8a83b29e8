import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { parseExpiry as parseInApi } from "../../../src/api/index.ts";
import { type ExpiryOptions, parseExpiry, parseTime } from "../../../src/cli/import/values/expiries.ts";
import { cases, ownSeed } from "../../support/cases.ts";

const RUNS = { seed: ownSeed(39_118), numRuns: cases(1_000) };
const LAST = Date.parse("9999-12-31T23:59:59.999Z");
const instant = fc.integer({ min: Date.UTC(2002, 0), max: Date.UTC(2200, 0) });
const NO_DATE: unknown = expect.toBeMessage("expiry: no such date");
const TTL_OR_TIME: unknown = expect.toBeMessage("expiry: TTL or Unix time");

/** Returns Unix ms for a timestamp, the text of a duration, `never`, or why the cell is invalid. */
function read(text: string, options: ExpiryOptions = {}, column = "expires"): unknown {
  const parsed = parseExpiry(text, column, options);
  if (parsed.kind === "timestamp") return parsed.at;
  return parsed.kind === "duration" ? parsed.text : parsed.kind === "invalid" ? parsed.why : "never";
}

describe("an imported expiry timestamp", () => {
  it("parses to the same instant with any UTC offset, separator or Unix time unit", async () => {
    const quarters = fc.integer({ min: -48, max: 56 });
    const marks = fc.tuple(fc.constantFrom("T", " "), fc.constantFrom("", " "), fc.constantFrom("", ":"));
    await fc.assert(
      fc.property(instant, quarters, marks, (at, ahead, [middle, space, colon]) => {
        const local = new Date(at + ahead * 900_000).toISOString().slice(0, -1).replace("T", middle);
        const offset = new Date(Math.abs(ahead) * 900_000).toISOString().slice(11, 16).replace(":", colon);
        expect(read(`${local}${space}${ahead < 0 ? "-" : "+"}${offset}`, { zone: "Asia/Tokyo" })).toBe(at);
        expect(read(local)).toBeMessage("expiry: no zone");
        expect([read(String(at)), read(String(at / 1_000))]).toEqual([at, at]);
      }),
      RUNS,
    );
  });

  it("without an offset is read as local time in the given zone", async () => {
    const zones = ["Europe/Berlin", "America/Santiago", "Australia/Lord_Howe", "Asia/Kathmandu"].map(
      (zone) => ({
        zone,
        clock: new Intl.DateTimeFormat("sv", { timeZone: zone, dateStyle: "short", timeStyle: "medium" }),
      }),
    );
    await fc.assert(
      fc.property(instant, fc.constantFrom(...zones), (ms, { zone, clock }) => {
        const at = ms - (ms % 1_000);
        const parsed = parseExpiry(clock.format(at), "expires", { zone });
        if (parsed.kind === "timestamp" && parsed.isClockChange === true)
          expect(clock.format(parsed.at)).toBe(clock.format(at));
        else expect(parsed).toEqual({ kind: "timestamp", at });
      }),
      RUNS,
    );
  });

  it("with random date and time fields is accepted by the importer exactly if the HTTP API accepts it, and as the same instant", async () => {
    const pad = (max: number): fc.Arbitrary<string> =>
      fc.nat(max).map((part) => String(part).padStart(2, "0"));
    await fc.assert(
      fc.property(fc.tuple(pad(99), pad(13), pad(32), pad(25), pad(61), pad(61)), ([y, m, d, h, min, s]) => {
        const text = `20${y}-${m}-${d}T${h}:${min}:${s}Z`;
        const wanted = parseInApi(text);
        expect(read(text)).toEqual(wanted !== undefined && "at" in wanted ? wanted.at : NO_DATE);
      }),
      RUNS,
    );
  });

  it.each([
    ["2031-03-30 02:30", "2031-03-30T01:00:00Z"],
    ["2031-10-26 02:30", "2031-10-26T00:30:00Z"],
  ])(
    "%s, which a daylight saving change skips or repeats in the zone Europe/Berlin, is accepted but flagged",
    (text, wanted) => {
      const parsed = parseExpiry(text, "expires", { zone: "Europe/Berlin" });
      expect(parsed).toEqual({ kind: "timestamp", at: Date.parse(wanted), isClockChange: true });
    },
  );

  it.each([
    ["a trailing +0000 UTC means UTC", "2031-05-06 07:08:09 +0000 UTC", Date.UTC(2031, 4, 6, 7, 8, 9)],
    ["2031/5/6 7:08 GMT+02 means 05:08 UTC on 6 May", "2031/5/6 7:08 GMT+02", Date.UTC(2031, 4, 6, 5, 8)],
    ["06.05.2031 means 6 May", "06.05.2031 07:08", Date.UTC(2031, 4, 6, 7, 8)],
    [
      "05/06/2031 is refused, because it could be May or June",
      "05/06/2031",
      expect.toBeMessage("expiry: day or month"),
    ],
    ["the ambiguous zone CST is refused", "2031-05-06 07:08 CST", expect.toBeMessage("expiry: unknown form")],
    ["20310506 is refused as ambiguous between seconds and a date", "20310506", TTL_OR_TIME],
    ["an offset that leads past 9999 gives the end of 9999", "9999-12-31T23:59:59-05:00", LAST],
    ["the year +010000 gives the end of 9999", "+010000-01-01T00:00:00.000Z", LAST],
    ["the year +128781 gives the end of 9999", "+128781-06-07T08:09:10.000Z", LAST],
    ["the unsigned year 12345 gives the end of 9999", "12345-06-07 08:09:10", LAST],
    ["30 February is refused, even after the year 9999", "+012345-02-30T00:00:00.000Z", NO_DATE],
    ["the year 999999 is refused as an invalid date", "999999-01-01T00:00:00Z", NO_DATE],
    ["infinity means no expiry", "infinity", "never"],
  ])("is parsed so that %s", (_, text, wanted) => {
    expect(read(text, { zone: "UTC" })).toEqual(wanted);
  });

  it("in Unix ms is refused as out of range if the format is Unix seconds", () => {
    expect(read("1935000000000", { expiresFormat: "unix" })).toBeMessage("expiry: out of range");
  });
});

describe("an imported date with an English month name", () => {
  const DATE = Date.UTC(2031, 1, 3);
  const UNKNOWN: unknown = expect.toBeMessage("expiry: unknown form");
  const SHORT_YEAR: unknown = expect.toBeMessage("expiry: short year");

  it.each([
    ["3 Feb 2031", DATE],
    ["3\u00a0February  2031", DATE],
    ["Feb 3, 2031", DATE],
    ["Feb. 3rd 2031", DATE],
    ["03-Feb-2031", DATE],
    ["03FEB2031", DATE],
    ["2031-Feb-03", DATE],
    ["Monday, February 3, 2031", DATE],
    ["1st Sept 2031", Date.UTC(2031, 8, 1)],
    ["Feb 3, 2031, 3:04\u202fPM", Date.UTC(2031, 1, 3, 15, 4)],
    ["February 3, 2031 at 12:04 AM", Date.UTC(2031, 1, 3, 0, 4)],
    ["03-Feb-2031 07:08:09.5+02:00", Date.UTC(2031, 1, 3, 5, 8, 9, 500)],
    ["Mon, 03 Feb 2031 07:08:09 GMT", Date.UTC(2031, 1, 3, 7, 8, 9)],
    ["29 Feb 2031", NO_DATE],
    ["0 Feb 2031", NO_DATE],
    ["3 Feb 2031 25:00", NO_DATE],
    ["03-Feb-31", SHORT_YEAR],
    ["Feb 3, 31", SHORT_YEAR],
    ["Feb 2031", UNKNOWN],
    ["3 Feb", UNKNOWN],
    ["3 Ju 2031", UNKNOWN],
    ["3 Febx 2031", UNKNOWN],
    ["3 Feb 2031 soon", UNKNOWN],
  ])("%j is read as %s, with any --date-order", (text, wanted) => {
    for (const dateOrder of [undefined, "dmy", "mdy"] as const)
      expect(read(text, { zone: "UTC", dateOrder })).toEqual(wanted);
  });

  it("is the same local time as its numeric form, for an expiry and for an event", async () => {
    const formats = ["en-US", "en-GB"].flatMap((locale) =>
      (["medium", "long", "full"] as const).map(
        (dateStyle) => new Intl.DateTimeFormat(locale, { timeZone: "UTC", dateStyle, timeStyle: "medium" }),
      ),
    );
    const zone = "Europe/Berlin";
    await fc.assert(
      fc.property(instant, fc.constantFrom(...formats), (at, format) => {
        const named = format.format(at);
        const numeric = new Date(at).toISOString().slice(0, 19);
        expect(parseExpiry(named, "", { zone })).toEqual(parseExpiry(numeric, "", { zone }));
        expect(parseTime(named, zone, undefined)).toEqual(parseTime(numeric, zone, undefined));
        expect(read(named)).toBeMessage("expiry: no zone");
      }),
      RUNS,
    );
  });
});

describe("a spreadsheet's serial date", () => {
  it.each(["47882", "47882.5", "47882,5"])("%s is refused with its cause", (text) => {
    expect(read(text)).toBeMessage("expiry: serial date");
    expect(parseTime(text, "UTC", undefined)).toMatchObject({ why: `"${text}" ${read(text)}` });
  });

  it("is a TTL if the column's name or --expires-format says so", () => {
    expect([read("47882", {}, "ttl"), read("47882", { expiresFormat: "ttl" })]).toEqual(["47882s", "47882s"]);
  });
});

describe("an imported TTL", () => {
  it("in ms is converted to a duration that the API parses to the same value", async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 3_155_760_000_000 }), (afterMs) => {
        expect(parseInApi(String(read(String(afterMs), { expiresFormat: "ttl-ms" })))).toEqual({ afterMs });
      }),
      RUNS,
    );
  });

  it.each([
    ["TTL is read as seconds", "TTL", "90", "90s"],
    ["pttl is read as milliseconds", "pttl", "90", "0.09s"],
    ["ttlMs is read as milliseconds", "ttlMs", "1500", "1.5s"],
    ["expires_in_days is read as days", "expires_in_days", "2", "172800s"],
    ["ttl means no expiry if it is -1", "ttl", "-1", "never"],
    ["ttl is refused if it is 0", "ttl", "0", expect.toBeMessage("expiry: zero")],
    ["ttl is refused if it is large enough to be a Unix time", "ttl", "1935000000", TTL_OR_TIME],
    ["ttl_months is refused, because months vary in length", "ttl_months", "2", TTL_OR_TIME],
    ["expires is refused if it is a small number without a unit", "expires", "90", TTL_OR_TIME],
  ])("in a column named %s", (_, column, text, wanted) => {
    expect(read(text, {}, column)).toEqual(wanted);
  });
});

it.each(["dmy", "mdy", undefined] as const)(
  "a date with points and a two-digit year is read like one with slashes (--date-order %s)",
  async (dateOrder) => {
    const part = fc.integer({ min: 1, max: 31 });
    const time = fc.constantFrom("", " 14:30", ", 2:30 PM");
    await fc.assert(
      fc.property(part, part, fc.integer({ min: 10, max: 99 }), time, (first, second, year, rest) => {
        const parse = (separator: string) =>
          parseExpiry([first, second, year].join(separator) + rest, "", { zone: "UTC", dateOrder });
        expect(parse(".")).toEqual(parse("/"));
      }),
      RUNS,
    );
  },
);

it("a date with points and a four-digit year starts with the day, even with --date-order mdy", () => {
  expect(parseTime("03.04.2026", "UTC", "mdy")).toMatchObject({ at: Date.UTC(2026, 3, 3) });
});
