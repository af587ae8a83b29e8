import { expect, it } from "vitest";
import { DAY_MS, Prng } from "../../../../src/base/index.ts";
import { formatAnchor, periodAt } from "../../../../src/node/service/calendar.ts";
import { PERIOD_UNITS, perOf, takesAnchor } from "../../../../src/state-machine/index.ts";
import {
  findAnchorOffset,
  isPeriodName,
  parseUtcPeriod,
} from "../../../../src/state-machine/storage/periods/period-names.ts";

it("reads the bounds that the calendar gives to a name, exactly in UTC and within a zone's offset elsewhere", () => {
  const prng = new Prng(1);
  const drawTime = (): number => Date.UTC(1990) + prng.between(0, 45_000) * DAY_MS + prng.between(0, DAY_MS);
  for (let run = 0; run < 2_000; run++) {
    const unit = prng.pick(PERIOD_UNITS);
    const anchor = takesAnchor(unit) && prng.chance(0.7) ? formatAnchor(drawTime(), unit) : undefined;
    const zone = prng.pick(["UTC", "UTC", "UTC", "Pacific/Kiritimati", "Etc/GMT+12", "Europe/Berlin"]);
    const { name, from, until } = periodAt(perOf(unit, zone, anchor), drawTime());
    const parsed = parseUtcPeriod(unit, name) ?? { from: Number.NaN, until: Number.NaN };
    if (zone === "UTC") expect(parsed, name).toEqual({ from, until });
    for (const aheadMs of [parsed.from - from, parsed.until - until]) {
      expect(aheadMs, `${name} in ${zone}`).toBeLessThanOrEqual(14 * 3_600_000);
      expect(aheadMs, `${name} in ${zone}`).toBeGreaterThanOrEqual(-12 * 3_600_000);
    }
    expect(PERIOD_UNITS.filter((other) => isPeriodName(other, `${name}~7`))).toEqual([unit]);
  }
});

it("finds a zone's offset between an anchor and the name of any of its periods", () => {
  const prng = new Prng(2);
  const drawTime = (): number => Date.UTC(1971) + prng.between(0, 45_000) * DAY_MS + prng.between(0, DAY_MS);
  for (let run = 0; run < 2_000; run++) {
    const unit = prng.pick(["week", "month", "year"] as const);
    const anchoredAt = drawTime();
    const offsetMs = prng.between(-48, 56) * 900_000;
    const { name } = periodAt(perOf(unit, "UTC", formatAnchor(anchoredAt + offsetMs, unit)), drawTime());
    expect(findAnchorOffset(unit, name, anchoredAt), `${name} from ${anchoredAt}`).toBeCloseTo(offsetMs);
  }
});

it.each(["2030-04-30", "2030-05-01"])("takes no name on the 31st for a period of the anchor %s", (anchor) =>
  expect(findAnchorOffset("month", "2030-07@31T000000", Date.parse(anchor))).not.toBe(0),
);

it.each([
  "",
  "window",
  "2030-13",
  "2030-1",
  "2030-01x",
  "2030-01@32T000000",
  "2030-01@1",
  "0030-01",
  "~2030-01",
])("takes %j for no month", (name) => expect(isPeriodName("month", name)).toBe(false));
