import { z } from "zod";
import { PAGE_MAX } from "../../base/index.ts";
import { idProblem, keyProblem } from "../../counter/index.ts";
import { ProblemError } from "../http/problem.ts";
import { KEY } from "../request/parameters.ts";
import { periodParameters, periodQuery } from "../request/period.ts";
import { query, wholeNumber } from "../request/query.ts";
import { route } from "../route.ts";
import { ageMsOf, FRESHNESS, READ_ERRORS, readAsCaller, readResponse } from "../steps/read.ts";
import { holdsText } from "../steps/response-bodies.ts";
import { jsonContent, POSITION } from "./content.ts";

const PAGE_DEFAULT = 100;

export const listHolds = route({
  method: "GET",
  path: "/v1/counters/:key/holds",
  permission: "read",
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
  errors: [...READ_ERRORS, "QUERY_TOO_LARGE", "UPGRADE_PENDING", "CLOCK_SKEW"],
  curl: { target: "/v1/counters/seats/holds" },
  async handle({ call, param, query: given }, { service }) {
    const counter = periodQuery(param, given);
    const isCurrentPeriod = counter.per !== undefined;
    const cursor =
      given.cursor === undefined ? undefined : decodeCursor(given.cursor, counter.key, isCurrentPeriod);
    let key = cursor?.key ?? counter.key;
    // A read of the counter finds the current period by the cluster's time.
    if (isCurrentPeriod && cursor === undefined)
      key = (await readAsCaller(call, service, { kind: "get", ...counter }, given)).answer.key ?? key;
    const request = { key, after: cursor?.id, limit: given.limit };
    const few = await readAsCaller(call, service, { kind: "holds", ...request }, given);
    const read =
      few.answer.page === undefined
        ? await readAsCaller(call, service, { kind: "scanHolds", ...request }, given)
        : { ...few, answer: { page: few.answer.page } };
    const { page } = read.answer;
    const last = page.holds.at(-1);
    const next = page.more && last !== undefined ? encodeCursor({ key, id: last.id }) : undefined;
    return readResponse(call, read.age, holdsText({ ...page, key, next }, read, ageMsOf(read)));
  },
});

/** The last hold of a page. It includes the counter's key, so that a listing stays in its period when the next begins. */
interface Cursor {
  readonly key: string;
  readonly id: string;
}

function encodeCursor({ key, id }: Cursor): string {
  return Buffer.from(`${key}\0${id}`).toString("base64url");
}

/** @throws {ProblemError} INVALID_QUERY unless the cursor belongs to `wanted` or, if `isPeriodic`, to one of its periods. */
function decodeCursor(text: string, wanted: string, isPeriodic: boolean): Cursor {
  const [key = "", id = ""] = Buffer.from(text, "base64url").toString().split("\0");
  const isValid = (keyProblem(key) ?? idProblem(id)) === undefined && encodeCursor({ key, id }) === text;
  if (isValid && (isPeriodic ? key.startsWith(`${wanted}:`) : key === wanted)) return { key, id };
  throw new ProblemError("INVALID_QUERY", "cursor must be the `next` of a page of this counter's holds");
}
