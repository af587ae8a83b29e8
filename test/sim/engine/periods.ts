/** The calendars of the simulated nodes. */

import { type PeriodAt, periodAt } from "../../../src/node/service/index.ts";

/** A simulated minute is this short, so that a run of a few seconds crosses several boundaries. */
const MINUTE_MS = 600;
const HOUR_MS = 3_600_000;

function isMinute(per: string): boolean {
  return per.startsWith("minute ");
}

export const simulatedPeriodAt: PeriodAt = (per, time) => {
  if (!isMinute(per)) return periodAt(per, time);
  const number = Math.floor(time / MINUTE_MS);
  return { name: `m${number}`, from: number * MINUTE_MS, until: (number + 1) * MINUTE_MS };
};

/** The calendar of a node with other time zone data. All nodes must still agree on the counter of an increment. */
export const withOtherData: PeriodAt = (per, time) => {
  const shiftMs = (isMinute(per) ? MINUTE_MS : HOUR_MS) / 2;
  const { name, from, until } = simulatedPeriodAt(per, time - shiftMs);
  return { name, from: from + shiftMs, until: until + shiftMs };
};
