/** The timestamp of an anchor, without time zone data. */

import { DAY_MS } from "../../../base/index.ts";

const ANCHOR = /^(\d{4})-(\d\d)-(\d\d)(?:T(\d\d):(\d\d):(\d\d)(?:\.(\d{3}))?Z)?$/;

const DAYS_BEFORE_MONTH = [0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334];

/** Like `Date.parse`, which the state machine must not use. A date counts as midnight in UTC, as it does in `impliedPeriod`. */
export function parseAnchorTime(anchor: string): number | undefined {
  const fields = ANCHOR.exec(anchor)?.slice(1);
  if (fields === undefined) return undefined;
  const [year = 0, month = 0, day = 0, hour = 0, minute = 0, second = 0, ms = 0] = fields.map((text = "0") =>
    Number(text),
  );
  const daysBefore = DAYS_BEFORE_MONTH[month - 1];
  if (daysBefore === undefined) return undefined;
  const leapDays = countLeapYears(month > 2 ? year : year - 1) - countLeapYears(1969);
  const days = 365 * (year - 1970) + leapDays + daysBefore + day - 1;
  return days * DAY_MS + ((hour * 60 + minute) * 60 + second) * 1_000 + ms;
}

function countLeapYears(lastYear: number): number {
  return Math.floor(lastYear / 4) - Math.floor(lastYear / 100) + Math.floor(lastYear / 400);
}
