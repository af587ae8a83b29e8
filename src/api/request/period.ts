/** Handles the options `per`, `zone`, `anchor` and `at`, which select the counter of one period. */

import type { z } from "zod";
import {
  findZone,
  formatAnchor,
  isTimeZone,
  likelyZones,
  periodAt,
  periodsAround,
} from "../../node/service/index.ts";
import {
  keyInPeriod,
  keyProblem,
  PERIOD_UNITS,
  type PeriodChoice,
  type PeriodUnit,
  periodBytes,
  perOf,
  takesAnchor,
} from "../../state-machine/index.ts";
import { ProblemError } from "../http/problem.ts";
import { parseTimestamp } from "./expiry.ts";
import { oneOf, parsedString, parsedTime } from "./fields.ts";
import { choice } from "./query.ts";

/** The start of a subscription: a timestamp, or midnight of a date in the request's time zone. */
export type Anchor = { readonly time: number } | { readonly local: number };

export interface PeriodOptions {
  readonly per?: PeriodUnit | undefined;
  readonly zone?: string | undefined;
  readonly anchor?: Anchor | undefined;
  readonly at?: number | undefined;
}

/** Later timestamps are refused, so that the year in a period's name has four digits in every time zone. */
const TIME_MAX = Date.UTC(9999, 0) - 1;

export function parseTime(text: string): number | undefined {
  const time = parseTimestamp(text);
  return time <= TIME_MAX ? time : undefined;
}

function parseAnchor(text: string): Anchor | undefined {
  const time = parseTime(text);
  if (time !== undefined) return { time };
  const local = parseTime(`${text}T00:00:00Z`);
  return local === undefined ? undefined : { local };
}

function describeZone(text: string): string {
  const likely = likelyZones(text);
  if (likely === undefined) return 'the name of a time zone, such as "Europe/Berlin" or "UTC"';
  return `a name such as ${likely.map((zone) => `"${zone}"`).join(" or ")}, because this abbreviation is ambiguous`;
}

const TIME_FORM = 'a timestamp with a time zone, such as "2026-01-31T09:30:00Z", in the years 1970 to 9998';
const PER =
  "Use a separate counter for each period of this length. The response contains that counter's key.";

/** The fields of a request body. The schema that includes them must be refined with {@link checkPeriod}. */
export const periodOptions = {
  per: oneOf(PERIOD_UNITS).meta({ description: PER }).optional(),
  zone: parsedString(
    (text) => (likelyZones(text) === undefined && isTimeZone(text) ? text : undefined),
    describeZone,
  )
    .optional()
    .meta({
      type: "string",
      description: "The time zone of the periods, such as `Europe/Berlin`. The default is UTC.",
    }),
  anchor: parsedTime(parseAnchor, `a date such as "2026-01-31", or ${TIME_FORM}`)
    .optional()
    .meta({
      type: "string",
      description:
        "The start of a subscription, as a timestamp or a date. Each period then starts on that day of the " +
        "week, month or year and at that time, rounded down to seconds, in the time zone given in `zone`. Requires `per` to be `week`, " +
        "`month` or `year`.",
    }),
  at: parsedTime(parseTime, TIME_FORM).optional().meta({
    type: "string",
    description: "Instead of the current period, use the period that contains this timestamp.",
  }),
};

/** The same options as query parameters. {@link periodQuery} checks their combination. */
export const periodParameters = {
  ...periodOptions,
  per: choice(PERIOD_UNITS).optional().meta({ description: PER }),
};

function findConflict({
  per,
  zone,
  anchor,
  at,
}: PeriodOptions): [field: string, message: string] | undefined {
  if (anchor !== undefined && !takesAnchor(per)) return ["anchor", "needs per to be week, month or year"];
  if (per !== undefined || (zone === undefined && at === undefined)) return undefined;
  return [zone === undefined ? "at" : "zone", "needs per, which sets the period"];
}

/** Why an option needs another `per`. */
export function periodProblem(options: PeriodOptions): string | undefined {
  return findConflict(options)?.join(" ");
}

/** Refuses an option of a request body that needs another `per`. */
export function checkPeriod(options: PeriodOptions, context: z.RefinementCtx): void {
  const conflict = findConflict(options);
  if (conflict !== undefined) context.addIssue({ code: "custom", path: [conflict[0]], message: conflict[1] });
}

/** Like {@link checkPeriod}. An event can have a timestamp without a period. */
export function checkEventPeriod(
  options: PeriodOptions & { readonly event?: string | undefined },
  context: z.RefinementCtx,
): void {
  checkPeriod(options.event === undefined ? options : { ...options, at: undefined }, context);
}

/**
 * Returns the `per` field of a command or query, which `periodAt` takes too.
 * @param key - the counter's key, before the name of the period (such as `2026-12-24`) is appended.
 * @throws {ProblemError} INVALID_KEY if the key would be too long with that name appended.
 */
export function encodePeriod(
  key: string,
  { per: unit, zone = "UTC", anchor }: PeriodOptions & { readonly per: PeriodUnit },
  details: { readonly position?: number } = {},
): string {
  const local = anchor && ("local" in anchor ? anchor.local : findZone(zone).localTime(anchor.time));
  const per = perOf(unit, zone, local === undefined ? undefined : formatAnchor(local, unit));
  const problem = keyProblem(key + "0".repeat(periodBytes(per)));
  if (problem !== undefined)
    throw new ProblemError("INVALID_KEY", `the key with its period ${problem}`, details);
  return per;
}

/**
 * Converts validated options to the fields of a command, which are none without `per`. Anchors and event timestamps are
 * resolved here, to keep that work off the Raft thread.
 * @throws {ProblemError} INVALID_KEY if the key would be too long with the period's name appended.
 */
export function toPeriodChoice(
  key: string,
  { per: unit, zone, anchor, at }: PeriodOptions,
  details?: { readonly position?: number },
): PeriodChoice {
  if (unit === undefined) return {};
  const per = encodePeriod(key, { per: unit, zone, anchor }, details);
  if (at === undefined && anchor === undefined) return { per };
  const periods = at === undefined ? periodsAround(per, Date.now()) : [periodAt(per, at)];
  const resolved = periods.map(({ name, until }) => ({ name, until }));
  return at === undefined ? { per, resolved } : { per, at, resolved };
}

/** Like {@link toPeriodChoice}, for an event. Its ID is also searched in the period before that of `at`. */
export function toEventPeriods(
  key: string,
  options: PeriodOptions,
  details?: { readonly position?: number },
): PeriodChoice {
  const choice = toPeriodChoice(key, options, details);
  const { per, at, resolved = [] } = choice;
  if (per === undefined || at === undefined) return choice;
  const { name, until } = periodAt(per, periodAt(per, at).from - 1);
  return { per, at, resolved: [...resolved, { name, until: Math.max(0, until) }] };
}

/** Like {@link toPeriodChoice}, for query parameters. @throws {ProblemError} INVALID_QUERY, INVALID_KEY. */
export function parsePeriodParameters(key: string, options: PeriodOptions): PeriodChoice {
  const problem = periodProblem(options);
  if (problem !== undefined) throw new ProblemError("INVALID_QUERY", problem);
  return toPeriodChoice(key, options);
}

/**
 * Converts query parameters to the fields of a query for one counter. With `at`, the result is the period's full key.
 * @throws {ProblemError} INVALID_QUERY, INVALID_KEY.
 */
export function periodQuery(
  key: string,
  options: PeriodOptions,
): { readonly key: string } & Omit<PeriodChoice, "at"> {
  const chosen = parsePeriodParameters(key, options);
  const period = chosen.at === undefined ? undefined : chosen.resolved?.[0];
  return period === undefined ? { key, ...chosen } : { key: keyInPeriod(key, period) };
}
