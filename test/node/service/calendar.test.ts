import * as fc from "fast-check";
import { describe, expect, it, vi } from "vitest";
import { periodAt, periodsAround } from "../../../src/node/service/index.ts";
import { PERIOD_UNITS, type PeriodUnit, periodBytes, perOf } from "../../../src/state-machine/index.ts";
import { cases, ownSeed } from "../../support/cases.ts";

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];

/** The name, start and end of a period, with the timestamps shortened to whole seconds in UTC. */
function describePeriod(per: string, timestamp: string): string {
  const { name, from, until } = periodAt(per, Date.parse(timestamp));
  return [name, ...[from, until].map((time) => new Date(time).toISOString().slice(0, 19))].join(" ");
}

describe("a calendar period", () => {
  it.each([
    [
      "the last millisecond of a minute",
      "minute utc",
      "2026-12-24T15:04:59.999Z",
      "2026-12-24T1504 2026-12-24T15:04:00 2026-12-24T15:05:00",
    ],
    [
      "the first occurrence of a minute that repeats when the clocks go back",
      "minute europe/berlin",
      "2026-10-25T00:30Z",
      "2026-10-25T0230 2026-10-25T00:30:00 2026-10-25T00:31:00",
    ],
    [
      "the second occurrence of a minute that repeats when the clocks go back",
      "minute europe/berlin",
      "2026-10-25T01:30Z",
      "2026-10-25T02b30 2026-10-25T01:30:00 2026-10-25T01:31:00",
    ],
    [
      "week 53, which extends into January",
      "week utc",
      "2027-01-03T23:59:59Z",
      "2026-W53 2026-12-28T00:00:00 2027-01-04T00:00:00",
    ],
    [
      "week 1, which begins in December",
      "week utc",
      "2024-12-30T00:00Z",
      "2025-W01 2024-12-30T00:00:00 2025-01-06T00:00:00",
    ],
    [
      "a week in which daylight saving time begins",
      "week europe/berlin",
      "2026-03-29T12:00Z",
      "2026-W13 2026-03-22T23:00:00 2026-03-29T22:00:00",
    ],
    [
      "a year that begins in Auckland before it does in UTC",
      "year pacific/auckland",
      "2027-12-31T11:00Z",
      "2028 2027-12-31T11:00:00 2028-12-31T11:00:00",
    ],
    [
      "the year 1969 in New York, at the Unix epoch",
      "year america/new_york",
      "1970-01-01T00:00Z",
      "1969 1969-01-01T05:00:00 1970-01-01T05:00:00",
    ],
    // The clocks skip midnight.
    [
      "a day whose midnight is skipped in Havana",
      "day america/havana",
      "2026-03-08T05:00Z",
      "2026-03-08 2026-03-08T05:00:00 2026-03-09T04:00:00",
    ],
    // Samoa skipped 30 December 2011.
    [
      "the day after the date that Samoa skipped",
      "day pacific/apia",
      "2011-12-30T10:00Z",
      "2011-12-31 2011-12-30T10:00:00 2011-12-31T10:00:00",
    ],
    // The clocks go back by two hours, and from 03:45 to 02:45.
    [
      "a repeated hour where the clocks go back by two hours",
      "hour antarctica/troll",
      "2026-10-25T02:30Z",
      "2026-10-25T02b 2026-10-25T02:00:00 2026-10-25T03:00:00",
    ],
    [
      "a repeated hour where the clocks go back from 03:45 to 02:45",
      "hour pacific/chatham",
      "2026-04-04T15:05Z",
      "2026-04-05T03b 2026-04-04T14:15:00 2026-04-04T15:15:00",
    ],
  ])("gets the correct name, start and end for %s", (_, per, timestamp, expected) => {
    expect(describePeriod(per, timestamp)).toBe(expected);
  });
});

describe("a billing month that starts on a custom day and time (its anchor)", () => {
  it.each([
    [
      "on 28 February, just before an anchor on the 31st takes effect",
      "utc 31T093000",
      "2027-02-28T09:29:59Z",
      "2027-01@31T093000 2027-01-31T09:30:00 2027-02-28T09:30:00",
    ],
    [
      "on 28 February, exactly when an anchor on the 31st takes effect",
      "utc 31T093000",
      "2027-02-28T09:30:00Z",
      "2027-02@31T093000 2027-02-28T09:30:00 2027-03-31T09:30:00",
    ],
    [
      "on 28 February, for an anchor on the 30th",
      "utc 30T093000",
      "2027-02-28T09:30:00Z",
      "2027-02@30T093000 2027-02-28T09:30:00 2027-03-30T09:30:00",
    ],
    [
      "on 29 February of a leap year, for an anchor on the 31st",
      "utc 31T000000",
      "2028-02-29T00:00Z",
      "2028-02@31T000000 2028-02-29T00:00:00 2028-03-31T00:00:00",
    ],
    [
      "on 28 February of a leap year, for an anchor on the 29th",
      "utc 29T000007",
      "2028-02-28T12:00Z",
      "2028-01@29T000007 2028-01-29T00:00:07 2028-02-29T00:00:07",
    ],
    // 02:30 is skipped on 29 March 2026, and occurs twice on 25 October 2026.
    [
      "if daylight saving time skips the time of the anchor",
      "europe/berlin 29T023000",
      "2026-03-29T01:00Z",
      "2026-03@29T023000 2026-03-29T01:00:00 2026-04-29T00:30:00",
    ],
    [
      "if the time of the anchor occurs twice as the clocks go back",
      "europe/berlin 25T023000",
      "2026-10-25T01:15Z",
      "2026-10@25T023000 2026-10-25T00:30:00 2026-11-25T01:30:00",
    ],
  ])("gets the correct name, start and end %s", (_, anchor, timestamp, expected) => {
    expect(describePeriod(`month ${anchor}`, timestamp)).toBe(expected);
  });

  it("is looked up with its neighbours: the result lists the months within a day of the timestamp, plus the month before them", () => {
    const names = (timestamp: string) =>
      periodsAround("month utc 15T120000", Date.parse(timestamp)).map(({ name }) => name.slice(0, 7));
    expect(names("2026-03-14T11:59:59Z")).toEqual(["2026-01", "2026-02"]);
    expect(names("2026-03-14T12:00:00Z")).toEqual(["2026-01", "2026-02", "2026-03"]);
    expect(names("2026-03-16T11:59:59Z")).toEqual(["2026-01", "2026-02", "2026-03"]);
    expect(names("2026-03-16T12:00:00Z")).toEqual(["2026-02", "2026-03"]);
  });

  it("is computed without a call to Intl if another anchor on the same day is cached", () => {
    const now = Date.parse("2031-05-20T00:00Z");
    periodsAround("month asia/tokyo 07T000000", now);
    periodsAround("month asia/tokyo 07T235959", now);
    const format = vi.spyOn(Intl.DateTimeFormat.prototype as { readonly format: unknown }, "format", "get");
    for (let second = 10; second < 60; second++) periodsAround(`month asia/tokyo 07T1200${second}`, now);
    expect(format).not.toHaveBeenCalled();
    periodsAround("month asia/tokyo 15T120000", now);
    expect(format).toHaveBeenCalled();
    format.mockRestore();
  });
});

const ZONES = [
  ...["UTC", "Europe/Berlin", "America/New_York", "America/Havana", "America/Santiago", "Africa/Casablanca"],
  ...["Asia/Kathmandu", "Australia/Lord_Howe", "Pacific/Chatham", "Pacific/Kiritimati", "Antarctica/Troll"],
];
const CLOCKS = new Map(
  ZONES.map((timeZone) => [
    timeZone,
    new Intl.DateTimeFormat("sv-SE", { timeZone, dateStyle: "short", timeStyle: "medium" }),
  ]),
);

/** What the clocks of a zone show, such as "2026-12-24T15:04:05". The model reads this text and never uses an offset. */
function clock(zone: string, time: number): string {
  return CLOCKS.get(zone)?.format(time).replace(" ", "T") ?? "";
}

/** The readings of the last three hours, newest first: one at `time`, and one just before each quarter of an hour. */
function recentClocks(zone: string, time: number): string[] {
  const quarter = time - (time % (15 * MINUTE));
  return [time, ...Array.from({ length: 12 }, (_, back) => quarter - back * 15 * MINUTE - 1)].map((at) =>
    clock(zone, at),
  );
}

function modelHour(readings: readonly string[]): string {
  const hour = readings[0]?.slice(0, 13) ?? "";
  const beforeJump = readings.findIndex((reading, back) => back > 0 && reading > (readings[back - 1] ?? ""));
  const isRepeated = beforeJump > 0 && readings.slice(beforeJump).some((reading) => reading.startsWith(hour));
  return isRepeated ? `${hour}b` : hour;
}

/** Walks to the week's Thursday, and counts the Thursdays of its year up to there. */
function modelWeek(day: string): string {
  const date = new Date(day);
  while (date.getUTCDay() !== 0) date.setUTCDate(date.getUTCDate() + 1);
  date.setUTCDate(date.getUTCDate() - 3);
  const year = date.getUTCFullYear();
  let week = 0;
  for (; date.getUTCFullYear() === year; week++) date.setUTCDate(date.getUTCDate() - 7);
  return `${year}-W${pad(week)}`;
}

function modelBillingMonth(reading: string, anchor: string): string {
  const [year, month] = [Number(reading.slice(0, 4)), Number(reading.slice(5, 7))];
  const days = [31, year % 4 === 0 ? 29 : 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31][month - 1] ?? 0;
  const start = pad(Math.min(days, Number(anchor.slice(0, 2)))) + anchor.slice(2);
  if (reading.slice(8).replaceAll(":", "") >= start) return `${year}-${pad(month)}@${anchor}`;
  return month === 1 ? `${year - 1}-12@${anchor}` : `${year}-${pad(month - 1)}@${anchor}`;
}

function pad(number: number): string {
  return String(number).padStart(2, "0");
}

function modelName(unit: PeriodUnit, zone: string, anchor: string | undefined, time: number): string {
  const readings = recentClocks(zone, time);
  if (unit === "hour") return modelHour(readings);
  if (unit === "minute") return modelHour(readings) + readings[0]?.slice(14, 16);
  // A longer period does not begin again when the clocks go back.
  const latest = readings.toSorted().at(-1) ?? "";
  if (anchor !== undefined) return modelBillingMonth(latest, anchor);
  return unit === "week"
    ? modelWeek(latest.slice(0, 10))
    : latest.slice(0, { day: 10, month: 7, year: 4 }[unit]);
}

/** The whole hour in which the zone's clocks next change, or `time` if their offset is the same 200 days later. */
function nextClockChange(zone: string, time: number): number {
  const noon = time - (time % DAY) + 12 * HOUR;
  const shown = clock(zone, noon).slice(11);
  let [low, high] = [0, 200 * 24];
  if (clock(zone, noon + 200 * DAY).slice(11) === shown) return time;
  const isUnchanged = (hours: number) =>
    Date.parse(`${clock(zone, noon + hours * HOUR)}Z`) - hours * HOUR === Date.parse(`${clock(zone, noon)}Z`);
  while (high - low > 1) {
    const middle = (low + high) >> 1;
    if (isUnchanged(middle)) low = middle;
    else high = middle;
  }
  return noon + high * HOUR;
}

describe("a random period in a random time zone", () => {
  const situations = fc
    .record({
      unit: fc.constantFrom(...PERIOD_UNITS, "billing" as const, "billing" as const),
      zone: fc.constantFrom(...ZONES),
      year: fc.integer({ min: 2020, max: 2040 }),
      within: fc.noBias(fc.integer({ min: 0, max: 366 * DAY })),
      near: fc.constantFrom("nothing", "clock change", "clock change", "new year", "end of February"),
      shift: fc.noBias(fc.integer({ min: -3 * HOUR, max: 3 * HOUR })),
      anchorDay: fc.option(fc.constantFrom(1, 15, 28, 29, 30, 31), { freq: 2 }),
      anchorShift: fc.noBias(fc.integer({ min: -HOUR, max: HOUR })),
    })
    .map(({ unit, zone, year, within, near, shift, anchorDay, anchorShift }) => {
      const anywhere = Date.UTC(year, 0) + within;
      const days = (within % 7) - 3;
      const time =
        shift +
        {
          nothing: anywhere,
          "clock change": nextClockChange(zone, anywhere),
          "new year": Date.UTC(year, 0, 1 + days),
          "end of February": Date.UTC(year, 2, 1 + days),
        }[near];
      if (unit !== "billing") return { unit, zone, time, anchor: undefined };
      // An anchor near the local time can be skipped or repeated when the clocks change.
      const reading = new Date(Date.parse(`${clock(zone, time)}Z`) + anchorShift).toISOString();
      const day = anchorDay === null ? reading.slice(8, 10) : pad(anchorDay);
      return { unit: "month" as const, zone, time, anchor: day + reading.slice(10, 19).replaceAll(":", "") };
    });

  it("has the same name, start and end as in a model that reads the zone's local time", async () => {
    await fc.assert(
      fc.property(situations, ({ unit, zone, anchor, time }) => {
        const per = perOf(unit, zone, anchor);
        const period = periodAt(per, time);
        const isInside = (at: number) => modelName(unit, zone, anchor, at) === period.name;
        const { name, from, until } = period;
        expect([from - 1, from, time, until - 1, until].map(isInside)).toEqual([
          false,
          true,
          true,
          true,
          false,
        ]);
        expect([periodAt(per, from), periodAt(per, until - 1)]).toEqual([period, period]);
        expect(periodAt(per, until).from).toBe(until);
        expect(name.length).toBeLessThan(periodBytes(per));
        // In these two zones the clocks go back across the start of an hour, so "01b" follows "02".
        if (!/Troll|Chatham/.test(zone)) expect(periodAt(per, until).name > name).toBe(true);
      }),
      { numRuns: cases(1_000), seed: ownSeed(37) },
    );
  });
});
