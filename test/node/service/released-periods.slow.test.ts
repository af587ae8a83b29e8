/** Stored periods and the nodes of the latest release depend on the name and the limits of every period in every zone. */

import { expect, it, type TestContext } from "vitest";
import { DAY_MS, Prng } from "../../../src/base/index.ts";
import { periodAt } from "../../../src/node/service/calendar.ts";
import { findZone, firstMinute, HOUR_MS, isTimeZone } from "../../../src/node/service/time-zones.ts";
import { PERIOD_UNITS, perOf } from "../../../src/state-machine/index.ts";
import { ownSeed, sized } from "../../support/cases.ts";
import { importLatestRelease } from "../../support/latest-release.ts";

/** `Intl` accepts these names without listing them. Temporal refuses all except UTC and Asia/Kolkata. */
const UNLISTED = ["UTC", "Asia/Kolkata", "JST", "BST", "US/Pacific-New", "SystemV/EST5EDT", "SystemV/HST10"];
const ZONES = [...Intl.supportedValuesOf("timeZone"), ...UNLISTED];
const NO_ZONES = ["+01:00", "Z", "T1200Z", "Factory", "Etc/Unknown", "Mars/Phobos"];

/** The first and the last timestamp that the API accepts. */
const RANGE_ENDS = [0, Date.UTC(9999, 0) - 1];
/** Liberia dropped the last offset with seconds, -00:44:30, at this timestamp. */
const LIBERIA_CHANGE = Date.parse("1972-01-07T00:44:30Z");
const SHIFTS_MS = [-HOUR_MS, -HOUR_MS / 2, -1, 0, HOUR_MS / 2, HOUR_MS];

interface Release {
  readonly periodAt: typeof periodAt;
  readonly isTimeZone: typeof isTimeZone;
}

function importRelease(context: TestContext): Promise<Release> {
  return importLatestRelease(context, ["src/node/service/calendar.ts", "src/node/service/time-zones.ts"]);
}

/** A change of the zone's offset in the half year after `from`, or else `from`. */
function findClockChange(name: string, from: number): number {
  const zone = findZone(name);
  const until = from + 183 * DAY_MS;
  const hasChanged = (time: number): boolean => zone.offset(time) !== zone.offset(from);
  return hasChanged(until) ? firstMinute(from, until, hasChanged) : from;
}

/** Every unit, and anchors at the local time of `time`, which the clocks may skip or repeat. */
function listCalendars(zone: string, time: number): readonly string[] {
  const clock = new Date(findZone(zone).localTime(time)).toISOString().slice(10, 19).replaceAll(":", "");
  return [
    ...PERIOD_UNITS.map((unit) => perOf(unit, zone)),
    perOf("week", zone, `7${clock}`),
    perOf("month", zone, `31${clock}`),
    perOf("year", zone, `0229${clock}`),
  ];
}

it("accepts the same zone names as the latest release", async (context) => {
  const release = await importRelease(context);
  const names = [...ZONES, ...NO_ZONES];
  expect(names.filter(isTimeZone)).toEqual(names.filter(release.isTimeZone));
});

it("finds the same periods as the latest release in every zone", async (context) => {
  const release = await importRelease(context);
  const random = new Prng(ownSeed(1));
  for (const zone of ZONES) {
    const changes = Array.from({ length: sized(2, 20) }, () =>
      findClockChange(zone, random.between(1, 70 * 365) * DAY_MS),
    );
    if (zone === "Africa/Monrovia") changes.push(LIBERIA_CHANGE);
    const times = [...RANGE_ENDS, ...changes.flatMap((time) => SHIFTS_MS.map((shift) => time + shift))];
    const listPeriods = (find: typeof periodAt): readonly string[] =>
      times.flatMap((time) =>
        listCalendars(zone, time).map((per) => JSON.stringify([per, time, find(per, time)])),
      );
    expect(listPeriods(periodAt)).toEqual(listPeriods(release.periodAt));
  }
});
