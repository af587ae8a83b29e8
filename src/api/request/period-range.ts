import { setImmediate as nextTurn } from "node:timers/promises";
import { z } from "zod";
import {
  type CalendarPeriod,
  type NodeService,
  type PeriodSpan,
  periodAt,
} from "../../node/service/index.ts";
import { PERIOD_UNITS, type PeriodUnit, perOf, takesAnchor } from "../../state-machine/index.ts";
import { ProblemError } from "../http/problem.ts";
import { quote } from "../http/target.ts";
import type { PeriodRange } from "../steps/response-bodies.ts";
import { parseTimestamp, timestampHint } from "./expiry.ts";
import { encodePeriod, type PeriodOptions, periodParameters } from "./period.ts";
import { wholeNumber } from "./query.ts";

/** The maximum number of periods in a range. It allows a day of minutes, two months of hours, or four years of days. */
export const PERIODS_MAX = 1_500;
/** Other requests get a turn after this many periods, because a whole range takes tens of ms. */
const PERIODS_PER_TURN = 100;
const LAST_DEFAULT = 30;
/** Ranges end before the year 9000, so that every period has a name and timestamps with a four-digit year. */
const TIME_MS_MAX = Date.UTC(9000, 0);

export const RANGE = {
  per: z.enum(PERIOD_UNITS, { error: `is required, and must be one of ${PERIOD_UNITS.join(", ")}` }).meta({
    example: "day",
    description: "The length of the periods. Use the same `per` as in the increments.",
  }),
  zone: periodParameters.zone,
  anchor: periodParameters.anchor,
  from: z
    .string()
    .optional()
    .meta({
      description:
        "The start of the range: a timestamp, or a date such as `2026-12-01`, `2026-12` or `2026`. A date is " +
        "interpreted in the time zone given in `zone`. The range includes the whole period that contains this " +
        "time. In a UTC offset such as `+01:00`, write the plus sign as `%2B`.",
    }),
  to: z
    .string()
    .optional()
    .meta({
      description:
        "The end of the range, by default the current time. With a timestamp, the range ends just before that time. " +
        "With a date, the range includes that date.",
    }),
  last: wholeNumber(1, PERIODS_MAX)
    .optional()
    .meta({
      example: 7,
      description:
        "The number of periods, counted back from the end of the range. Use `last` as an alternative to " +
        `\`from\`. The default is ${LAST_DEFAULT}.`,
    }),
};

export interface RangeQuery extends Omit<PeriodOptions, "at"> {
  readonly per: PeriodUnit;
  readonly from?: string | undefined;
  readonly to?: string | undefined;
  readonly last?: number | undefined;
}

interface CalendarRange extends PeriodRange {
  /** The names of the periods right before and after the range. */
  readonly neighbors: readonly [before: string, after: string];
}

/**
 * Lists the periods that overlap a range.
 * @param key - the key whose periods will be read; "" for a query about many keys.
 * @throws {ProblemError} INVALID_QUERY; INVALID_KEY if the key is too long to have such periods.
 */
export async function findRange(
  service: NodeService,
  key: string,
  query: RangeQuery,
): Promise<CalendarRange> {
  if (query.anchor !== undefined && !takesAnchor(query.per))
    throw invalid("anchor needs per to be week, month or year");
  const per = encodePeriod(key, query);
  const range = await listPeriods(await findSpan(service, query), (time) => periodAt(per, time));
  return { ...range, neighbors: [periodAt(per, range.from - 1).name, periodAt(per, range.to).name] };
}

/** @throws {ProblemError} INVALID_QUERY */
export async function findSpan(service: NodeService, query: RangeQuery): Promise<PeriodSpan> {
  // One period beyond the maximum shows that the range is too long.
  const { zone = "UTC", last = query.from === undefined ? LAST_DEFAULT : PERIODS_MAX + 1 } = query;
  if (query.from !== undefined && query.last !== undefined)
    throw invalid("specify either from or last, not both");
  const start = query.from === undefined ? 0 : parseTime("from", query.from, zone).from;
  const end =
    query.to === undefined ? (await clusterTime(service)) + 1 : parseTime("to", query.to, zone).until;
  if (start >= end)
    throw invalid(`from must be before ${query.to === undefined ? "now, unless to is given" : "to"}`);
  return { start, end, last };
}

/**
 * @param findPeriod - returns the period that contains a time.
 * @throws {ProblemError} INVALID_QUERY if the span has too many periods.
 */
export async function listPeriods(
  { start, end, last }: PeriodSpan,
  findPeriod: (time: number) => CalendarPeriod,
): Promise<PeriodRange> {
  const newest = findPeriod(end - 1);
  const periods = [newest];
  let oldest = newest;
  while (oldest.from > start && periods.length < last) {
    if (periods.length % PERIODS_PER_TURN === 0) await nextTurn();
    oldest = findPeriod(oldest.from - 1);
    periods.push(oldest);
  }
  if (periods.length > PERIODS_MAX)
    throw invalid(`the range has more than ${PERIODS_MAX} periods; read it in parts`);
  return { periods: periods.reverse(), from: oldest.from, to: newest.until };
}

/** The time by which the cluster assigns increments to periods, ms since 1970. */
async function clusterTime(service: NodeService): Promise<number> {
  const { clockAheadMs = 0 } = await service.status();
  return Date.now() - clockAheadMs;
}

const DATE = /^[0-9]{4}(?:-[0-9]{2}){0,2}$/;
/** The unit of a date, by the length of its text. */
const DATE_UNITS: Readonly<Record<number, PeriodUnit>> = { 4: "year", 7: "month", 10: "day" };

/** Parses a date to its start and end in the zone. A timestamp starts and ends at the same time. */
function parseTime(
  name: string,
  text: string,
  zone: string,
): { readonly from: number; readonly until: number } {
  const unit = DATE.test(text) ? DATE_UNITS[text.length] : undefined;
  const time = parseTimestamp(unit === undefined ? text : `${`${text}-01-01`.slice(0, 10)}T12:00:00Z`);
  if (!(time < TIME_MS_MAX)) {
    const form =
      'a date such as "2026-12-01" or a timestamp such as "2026-12-01T00:00:00Z", in the years 1970 to 8999';
    throw invalid(`${name} must be ${form}; got ${quote(text)}${timestampHint(text)}`);
  }
  if (unit === undefined) return { from: time, until: time };
  const per = perOf(unit, zone);
  const period = periodAt(per, time);
  // At noon UTC, the next day has already begun in zones that are 12 hours or more ahead.
  return period.name > text ? periodAt(per, period.from - 1) : period;
}

function invalid(detail: string): ProblemError {
  return new ProblemError("INVALID_QUERY", detail);
}
