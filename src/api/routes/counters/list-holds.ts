import { z } from "zod";
import { PAGE_MAX } from "../../../base/index.ts";
import { idProblem } from "../../../state-machine/index.ts";
import { pageCursor } from "../../request/cursor.ts";
import { KEY } from "../../request/parameters.ts";
import { periodParameters } from "../../request/period.ts";
import { query, wholeNumber } from "../../request/query.ts";
import { route } from "../../route.ts";
import {
  ageMsOf,
  FRESHNESS,
  READ_ERRORS,
  readAsCaller,
  readOneCounter,
  readResponse,
} from "../../steps/read.ts";
import { holdsText } from "../../steps/response-bodies.ts";
import { jsonContent, POSITION } from "../content.ts";
import { findPagedCounter } from "./paged-counter.ts";

const PAGE_DEFAULT = 100;

export const listHolds = route({
  method: "GET",
  path: "/v1/counters/:key/holds",
  permission: "read",
  shed: "first",
  id: "listHolds",
  tag: "Reading",
  summary: "List a counter's holds",
  description:
    "Returns the counter's value and revision, the total of all its holds, and one page of holds sorted by " +
    "ID. All of these are read from one consistent snapshot. To get the counter's value without the holds, " +
    "subtract `held` from `value`. An expired hold is listed until the cluster has undone it. A counter " +
    "that does not exist has the value 0 and the revision 0.",
  help: "?limit=&cursor=",
  param: KEY,
  query: query({
    ...periodParameters,
    limit: wholeNumber(0, PAGE_MAX).default(PAGE_DEFAULT).meta({
      example: 100,
      description: "The maximum number of holds to return. With 0, the response has only the totals.",
    }),
    cursor: z.string().optional().meta({ description: "The `next` value of the previous page." }),
    ...FRESHNESS,
  }),
  responses: {
    200: {
      description: "One page of holds.",
      headers: ["Raftally-Age-Ms"],
      content: jsonContent("Holds", {
        one: {
          key: "seats",
          value: 8,
          revision: 12,
          held: -2,
          count: 1,
          holds: [{ once: "order-1", by: -2, expiresAt: "2026-12-24T08:15:00.000Z" }],
          ...POSITION,
        },
      }),
    },
  },
  errors: [...READ_ERRORS, "WRONG_TYPE", "QUERY_TOO_LARGE", "UPGRADE_PENDING", "CLOCK_SKEW"],
  curl: { target: "/v1/counters/seats/holds" },
  async handle({ call, param, query: given }, { service }) {
    const isPosition = (id: string): boolean => idProblem(id) === undefined;
    const { key, after } = await findPagedCounter(call, service, { key: param, given, isPosition });
    const request = { key, after, limit: given.limit };
    const few = await readAsCaller(call, service, { kind: "holds", ...request }, given);
    const read =
      few.answer.page === undefined
        ? await readAsCaller(call, service, { kind: "scanHolds", ...request }, given)
        : { ...few, answer: { page: few.answer.page } };
    const { page } = read.answer;
    if (page.row === undefined) await readOneCounter(call, service, { key }, given);
    const last = page.holds.at(-1);
    const next = page.more && last !== undefined ? pageCursor.encode([key, last.id]) : undefined;
    return readResponse(call, read.age, holdsText({ ...page, key, next }, read, ageMsOf(read)));
  },
});
