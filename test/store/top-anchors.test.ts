import { expect, it } from "vitest";
import { Prng } from "../../src/base/index.ts";
import { type CalendarPeriod, formatAnchor, periodAt } from "../../src/node/service/calendar.ts";
import { compareKeys, perOf } from "../../src/state-machine/index.ts";
import { topKeys } from "../../src/store/state/top-keys.ts";
import { cases } from "../support/cases.ts";

/** No two of these anchors start a period together, except with the calendar's own start. */
const ANCHORS = ["2024-01-01T00:00Z", "2024-01-01T09:30Z", "2025-06-11T00:00Z", "2025-12-28T23:00Z"].map(
  Date.parse,
);

function consecutive(per: string, time: number, count: number): CalendarPeriod[] {
  const periods: CalendarPeriod[] = [];
  while (periods.length < count) periods.push(periodAt(per, periods.at(-1)?.until ?? time));
  return periods;
}

it.each(["week", "month", "year"] as const)(
  "a ranking of keys by %s leaves out counters whose billing periods start on other dates than the requested periods, and reports how many",
  (unit) => {
    const prng = new Prng(1);
    const pers = [undefined, ...ANCHORS].map((anchor) =>
      perOf(unit, "UTC", anchor === undefined ? anchor : formatAnchor(anchor, unit)),
    );
    for (let left = 5 + cases(100); left > 0; left--) {
      const start = Date.UTC(2026, 0, prng.between(1, 730));
      const counters = pers
        .flatMap((per, at) =>
          consecutive(per, start, 8).map((period) => ({ ...period, key: `c:${at}:${period.name}` })),
        )
        .filter(() => prng.chance(0.8));
      const around = consecutive(prng.pick(pers), start, prng.between(4, 6)).slice(1);
      const range = around.slice(1, -1);
      const periods = range.map(({ name }) => name);
      const [from = 0, until = 0] = [range[0]?.from, range.at(-1)?.until];
      const overlapping = counters.filter((one) => one.from < until && one.until > from);
      const count = overlapping.filter(({ name }) => periods.includes(name)).length;
      const rows = [...counters.map(({ key }) => key), "c:0:2026-06-01", "c:0:window"]
        .sort(compareKeys)
        .map((key) => ({ key, value: 1n, revision: 1 }));
      const neighbors = [around[0]?.name ?? "", around.at(-1)?.name ?? ""] as const;
      expect(
        topKeys({ kind: "top", prefix: "c:", periods, neighbors, limit: 9 }, rows),
        `${periods}`,
      ).toMatchObject({
        total: BigInt(count),
        leftOut: overlapping.length - count,
      });
    }
  },
);
