import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { isTimeZone, likelyZones, periodAt } from "../../../src/node/service/index.ts";
import {
  keyInPeriod,
  PERIOD_UNITS,
  type PeriodUnit,
  periodBytes,
  perOf,
} from "../../../src/state-machine/index.ts";
import { cases } from "../../support/cases.ts";

function at(unit: PeriodUnit, zone: string, moment: string): [name: string, until: string] {
  const { name, until } = periodAt(perOf(unit, zone), Date.parse(moment));
  return [name, new Date(until).toISOString()];
}

describe("a calendar period", () => {
  it.each([
    ["hour", "UTC", "2026-12-24T14:59:59.999Z", "2026-12-24T14", "2026-12-24T15:00:00.000Z"],
    ["day", "UTC", "2026-12-24T23:59:59.999Z", "2026-12-24", "2026-12-25T00:00:00.000Z"],
    ["month", "UTC", "2026-12-01T00:00:00.000Z", "2026-12", "2027-01-01T00:00:00.000Z"],
    // It is the next day there already.
    ["day", "Europe/Berlin", "2026-12-24T23:00:00.000Z", "2026-12-25", "2026-12-25T23:00:00.000Z"],
    ["month", "Pacific/Auckland", "2026-12-31T12:00:00.000Z", "2027-01", "2027-01-31T11:00:00.000Z"],
    ["hour", "Asia/Kathmandu", "2026-12-24T14:14:00.000Z", "2026-12-24T19", "2026-12-24T14:15:00.000Z"],
  ] as const)(
    "of one %s in %s that contains %s is named %s and ends at %s",
    (unit, zone, moment, name, until) => {
      expect(at(unit, zone, moment)).toEqual([name, until]);
    },
  );

  it("of one day lasts 23 hours when daylight saving time begins, and 25 hours when it ends", () => {
    // 23 hours on the last Sunday in March, and 25 on that in October.
    expect(at("day", "Europe/Berlin", "2026-03-28T23:00:00Z")[1]).toBe("2026-03-29T22:00:00.000Z");
    expect(at("day", "Europe/Berlin", "2026-10-24T22:00:00Z")[1]).toBe("2026-10-25T23:00:00.000Z");
    expect(at("hour", "Europe/Berlin", "2026-03-29T00:30:00Z")[0]).toBe("2026-03-29T01");
    expect(at("hour", "Europe/Berlin", "2026-03-29T01:30:00Z")[0]).toBe("2026-03-29T03");
  });

  it("gets a distinct name for the hour that repeats when the clocks go back", () => {
    const hours = ["2026-10-25T00:30Z", "2026-10-25T01:30Z", "2026-10-25T02:30Z"];
    expect(hours.map((moment) => at("hour", "Europe/Berlin", moment))).toEqual([
      ["2026-10-25T02", "2026-10-25T01:00:00.000Z"],
      ["2026-10-25T02b", "2026-10-25T02:00:00.000Z"],
      ["2026-10-25T03", "2026-10-25T03:00:00.000Z"],
    ]);
    // There clocks go back by half an hour, from 2:00 to 1:30.
    const halves = ["2027-04-03T14:45Z", "2027-04-03T15:15Z", "2027-04-03T15:45Z"];
    expect(halves.map((moment) => at("hour", "Australia/Lord_Howe", moment))).toEqual([
      ["2027-04-04T01", "2027-04-03T15:00:00.000Z"],
      ["2027-04-04T01b", "2027-04-03T15:30:00.000Z"],
      ["2027-04-04T02", "2027-04-03T16:30:00.000Z"],
    ]);
  });

  it("at a random time is followed by a period with a later name, and a repeated lookup inside it returns the same period", async () => {
    const zones = fc.constantFrom("UTC", "Europe/Berlin", "America/New_York", "Asia/Kolkata", "Pacific/Apia");
    const from = Date.parse("2026-01-01T00:00Z");
    const moment = fc.integer({ min: from, max: from + 5 * 365 * 86_400_000 });
    await fc.assert(
      fc.property(fc.constantFrom(...PERIOD_UNITS), zones, moment, fc.nat(), (unit, zone, time, within) => {
        const per = perOf(unit, zone);
        const period = periodAt(per, time);
        expect(period.until).toBeGreaterThan(time);
        const next = periodAt(per, period.until);
        expect(next.name > period.name).toBe(true);
        expect(periodAt(per, time + (within % (period.until - time)))).toMatchObject({
          name: period.name,
          until: period.until,
        });
        expect(keyInPeriod("", period).length).toBeLessThanOrEqual(periodBytes(per));
      }),
      { numRuns: cases(100) },
    );
  });

  it("in a time zone with an ambiguous abbreviation such as CST gets suggested IANA zones; one such as UTC or CET gets no suggestions", () => {
    // ICU accepts the three-letter IDs of Java and of the time zone database.
    const ambiguous = "ACT ART AST BET BST CST ECT EST IST MIT MST NST PNT PRT PST SST VST".split(" ");
    const clear = "AET AGT CAT CET CNT CTT EAT EET GMT HST IET JST MET NET PLT PRC ROC ROK UCT UTC WET".split(
      " ",
    );
    for (const zone of clear) expect([isTimeZone(zone), likelyZones(zone)]).toEqual([true, undefined]);
    for (const zone of ambiguous) {
      expect(likelyZones(zone)?.every(isTimeZone)).toBe(true);
      // An older node may still forward a command with the abbreviation.
      expect(periodAt(perOf("year", zone), Date.parse("2030-06-01")).name).toBe("2030");
    }
  });

  it("accepts IANA time zone names, and rejects offsets and unknown names", () => {
    for (const zone of ["UTC", "Europe/Berlin", "europe/berlin", "Asia/Kolkata", "Etc/GMT+5"])
      expect(isTimeZone(zone)).toBe(true);
    for (const zone of ["", "+02:00", "Berlin", "Europe/Berlin ", "Mars/Phobos", "x".repeat(10_000)])
      expect(isTimeZone(zone)).toBe(false);
  });
});
