import { PAGE_MAX } from "../../../base/index.ts";
import { keyInPeriod, type PeriodUnit, type Policy } from "../../../state-machine/index.ts";
import { ProblemError } from "../../http/problem.ts";
import { KEY } from "../../request/parameters.ts";
import { findRange, PERIODS_MAX, RANGE } from "../../request/period-range.ts";
import { query, wholeNumber } from "../../request/query.ts";
import { route } from "../../route.ts";
import { refuseStarPrefix } from "../../steps/literal-prefix.ts";
import { ageMsOf, FRESHNESS, PREFIX, READ_ERRORS, readAsCaller, readResponse } from "../../steps/read.ts";
import { historyText, type PeriodRange, readFields, topText } from "../../steps/response-bodies.ts";
import { jsonContent, POSITION } from "../content.ts";
import { findPolicySubject, findSubjectRange } from "./subject-range.ts";

const TOP_DEFAULT = 10;

// `toLocaleString` would load the locale data at every start.
const RANGE_RULE = `A range can have at most ${`${PERIODS_MAX}`.replace(/\d{3}$/, ",$&")} periods.`;
const TWO_DAYS = { from: "2026-12-23T00:00:00.000Z", to: "2026-12-25T00:00:00.000Z" };

function refuseOtherPeriod({ name, settings: { unit } }: Policy, per: PeriodUnit): never {
  const detail =
    `The policy ${name} has a counter for each ${unit}, not for each ${per}. For the daily totals of its events, ` +
    "use GET /v1/usage with subject and groupBy=day, or raftally usage with --group-by day.";
  throw new ProblemError("INVALID_QUERY", detail);
}

const readHistory = route({
  method: "GET",
  path: "/v1/counters/:key/history",
  permission: "read",
  shed: "first",
  id: "readHistory",
  tag: "Reading",
  summary: "Read a counter over a range of periods",
  description:
    "Reads a counter that is incremented with `per`. Select a time range with `from`, `to` or `last`. The response has the " +
    "value of each period that overlaps the range, oldest first, and the total of these values. All values are read from one " +
    `consistent snapshot. A period without a counter has the value 0. ${RANGE_RULE}\n\n` +
    "The key `POLICY:SUBJECT` has the subject's own periods, whatever `anchor` is. Its `zone` is by default the subject's.",
  help: "?per=day&from=&to=&last=",
  param: KEY,
  query: query({ ...RANGE, ...FRESHNESS }),
  responses: {
    200: {
      description: "The periods.",
      headers: ["Raftally-Age-Ms"],
      content: jsonContent("History", {
        days: {
          key: "visits",
          ...TWO_DAYS,
          total: 5,
          periods: [
            { period: "2026-12-23", start: "2026-12-23T00:00:00.000Z", value: 0 },
            { period: "2026-12-24", start: "2026-12-24T00:00:00.000Z", value: 5 },
          ],
          ...POSITION,
        },
      }),
    },
  },
  errors: READ_ERRORS,
  curl: { target: "/v1/counters/visits/history?per=day&last=7" },
  async handle({ call, param: key, query: given }, { service }) {
    const readRange = async (range: PeriodRange) => {
      const keys = range.periods.map((period) => keyInPeriod(key, period));
      return { range, read: await readAsCaller(call, service, { kind: "getMany", keys }, given) };
    };
    // This read also checks the caller's permission, before any response can reveal a subject's calendar.
    const plain = await readRange(await findRange(service, key, given));
    const owner = await findPolicySubject(service, key);
    const hasPolicyUnit = owner?.policy.settings.unit === given.per;
    const isEmpty = ({ read }: typeof plain): boolean =>
      read.answer.values.every((value) => value === undefined);
    // A program may count its own days under the prefix of a monthly policy.
    if (owner && !hasPolicyUnit && isEmpty(plain)) refuseOtherPeriod(owner.policy, given.per);
    const own =
      owner && hasPolicyUnit ? await readRange(await findSubjectRange(call, service, owner, given)) : plain;
    // Increments with an anchor that the subject lacks have counters outside its periods.
    const { range, read } = given.anchor !== undefined && isEmpty(own) && !isEmpty(plain) ? plain : own;
    const { values, held } = read.answer;
    return readResponse(
      call,
      read.age,
      historyText({ key, range, values, held }, readFields(read, ageMsOf(read))),
    );
  },
});

const rankKeys = route({
  method: "GET",
  path: "/v1/top",
  permission: "read",
  shed: "first",
  id: "rankKeys",
  tag: "Reading",
  summary: "Rank keys by their totals over a range of periods",
  description:
    "Ranks the keys that start with `prefix` and are incremented with `per`. For each key, the node adds " +
    "up the values of the periods in the range. The response lists the keys with the highest totals, and " +
    "sorts equal totals by key. All values are read from one consistent snapshot. Only periods of the " +
    "length given in `per` are included, so `per=day` ignores hourly counters. If the prefix has only other lengths, the request fails. `leftOut` is the number of " +
    "counters that are ignored because their `anchor` differs from that of the request. " +
    `${RANGE_RULE}\n\n` +
    "The request scans all counters with the prefix. A scan that takes too long fails with `QUERY_TOO_LARGE`.",
  help: "?prefix=&per=day&from=&to=&last=&limit=",
  query: query({
    prefix: PREFIX,
    ...RANGE,
    limit: wholeNumber(1, PAGE_MAX)
      .default(TOP_DEFAULT)
      .meta({ example: 10, description: "The maximum number of keys to return." }),
    ...FRESHNESS,
  }),
  responses: {
    200: {
      description: "The keys with the highest totals.",
      headers: ["Raftally-Age-Ms"],
      content: jsonContent("Top", {
        items: {
          prefix: "items:",
          ...TWO_DAYS,
          total: 12,
          count: 2,
          keys: [
            { key: "items:acme", total: 7 },
            { key: "items:globex", total: 5 },
          ],
          ...POSITION,
        },
      }),
    },
  },
  errors: [...READ_ERRORS, "QUERY_TOO_LARGE"],
  curl: { target: "/v1/top?prefix=items:&per=day&last=7" },
  async handle({ call, query: given }, { service }) {
    const { prefix = "", limit } = given;
    await refuseStarPrefix(call, service, given);
    const range = await findRange(service, "", given);
    const periods = range.periods.map(({ name }) => name);
    const { neighbors } = range;
    const read = await readAsCaller(call, service, { kind: "top", prefix, periods, neighbors, limit }, given);
    if (read.answer.otherUnit !== undefined) {
      const detail = `No counter with this prefix is for one ${given.per}, but ${read.answer.otherUnit} exists. Send the per of the increments.`;
      throw new ProblemError("INVALID_QUERY", detail);
    }
    return readResponse(call, read.age, topText(prefix, range, read.answer, readFields(read, ageMsOf(read))));
  },
});

export const HISTORY_ROUTES = [readHistory, rankKeys];
