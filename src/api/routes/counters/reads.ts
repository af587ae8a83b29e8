import { z } from "zod";
import { GLOB_BYTES_MAX, PAGE_MAX } from "../../../base/index.ts";
import type { Call } from "../../http/call.ts";
import { ProblemError, problemResponse } from "../../http/problem.ts";
import { queryOf, rawParameter } from "../../http/target.ts";
import { decodeCursor, encodeCursor } from "../../request/cursor.ts";
import { parseExpression } from "../../request/expression.ts";
import { noneMatch, prefersText } from "../../request/headers.ts";
import { header, KEY } from "../../request/parameters.ts";
import { periodParameters, periodQuery } from "../../request/period.ts";
import { choice, limitedText, query, wholeNumber } from "../../request/query.ts";
import { route } from "../../route.ts";
import { refuseStarPrefix } from "../../steps/literal-prefix.ts";
import {
  ageMsOf,
  FRESHNESS,
  PREFIX,
  READ_ERRORS,
  readAsCaller,
  readHeaders,
  readOneCounter,
  readResponse,
} from "../../steps/read.ts";
import { counterText, pageText, readFields, selectionText, sumText } from "../../steps/response-bodies.ts";
import { BARE_NUMBER, jsonContent, POSITION, ROW } from "../content.ts";

const PAGE_DEFAULT = 100;

/** The maximum `depth` of a sum: how many `:`-separated key segments after the prefix are used for grouping. */
const DEPTH_MAX = 8;
const GROUPS_MAX = 1_000;

const readCounter = route({
  method: "GET",
  path: "/v1/counters/:key",
  permission: "read",
  shed: "first",
  id: "readCounter",
  tag: "Reading",
  summary: "Read a counter",
  description:
    "By default, the value includes every acknowledged write. With `Accept: text/plain`, the response body " +
    "contains only the value. If you send the `ETag` of an earlier response in `If-None-Match`, the status " +
    "is 304 as long as the counter has not changed.\n\n" +
    "With `per`, the request reads the counter that an increment with the same `per`, `zone`, `anchor` and " +
    "`at` would change.",
  help: "?consistency=linearizable|stale&minIndex= (all reads accept these)",
  param: KEY,
  query: query({
    ...periodParameters,
    ...FRESHNESS,
  }),
  headers: header({
    name: "If-None-Match",
    example: '"12"',
    description: "The `ETag` values of earlier responses, or `*`.",
  }),
  responses: {
    200: {
      description: "The counter.",
      headers: ["ETag", "Raftally-Age-Ms"],
      content: {
        ...jsonContent("Counter", {
          linearizable: { ...ROW, ...POSITION },
          stale: { ...ROW, ...POSITION, ageMs: 11 },
        }),
        ...BARE_NUMBER,
      },
    },
    304: { description: "The counter has not changed.", headers: ["ETag", "Raftally-Age-Ms"] },
  },
  errors: [...READ_ERRORS, "COUNTER_NOT_FOUND", "WRONG_TYPE", "UPGRADE_PENDING", "CLOCK_SKEW"],
  curl: { target: "/v1/counters/visits" },
  async handle({ call, param: key, query: given, headers: ifNoneMatch }, { service }) {
    const counter = periodQuery(key, given);
    const read = await readOneCounter(call, service, counter, given);
    const { row, key: found = counter.key } = read.answer;
    if (row === undefined) {
      const detail = `${JSON.stringify(found)} has never been written, was deleted, or has expired`;
      return problemResponse("COUNTER_NOT_FOUND", { detail }, call.requestId());
    }
    const headers = readHeaders(call, read.age);
    headers["Vary"] = "Accept";
    headers["ETag"] = `"${row.revision}"`;
    if (noneMatch(ifNoneMatch, headers["ETag"])) {
      return new Response(null, { status: 304, headers });
    }
    const text = prefersText(call.header("accept"));
    headers["Content-Type"] = text ? "text/plain; charset=utf-8" : "application/json";
    const body = text ? `${row.value}\n` : counterText(row, read, ageMsOf(read));
    return new Response(body, { status: 200, headers });
  },
});

const listCounters = route({
  method: "GET",
  path: "/v1/counters",
  permission: "read",
  shed: "first",
  id: "listCounters",
  tag: "Reading",
  summary: "List counters by prefix or glob pattern, sorted by key or value",
  description:
    "Returns one page of counters. To get the next page, send the response's `next` as `cursor`. By default, " +
    "counters are sorted by the UTF-8 bytes of their keys. `order=value` sorts by ascending value, and " +
    "`order=-value` by descending value.\n\n" +
    "`match` is a glob pattern. `*` matches any text, `?` matches one character, `[a-z]` matches one " +
    "character in the range, and `[^a]` matches any character except `a`. `\\` escapes the next character.\n\n" +
    "A request that uses `match` or sorts by value scans all counters with the prefix. A scan that takes too " +
    "long fails with `QUERY_TOO_LARGE`.",
  help: "?prefix=&match=&order=key|value|-value&limit=&cursor=",
  query: query({
    prefix: PREFIX,
    match: limitedText(GLOB_BYTES_MAX)
      .refine((glob) => glob !== "", "must not be empty: no key is")
      .optional()
      .meta({
        example: "items:*",
        description:
          "Return only keys that match this glob pattern. If a key contains a plus sign, write it as `%2B`.",
      }),
    order: choice(["key", "value", "-value"], "key, value or -value")
      .default("key")
      .meta({ description: "The sort order." }),
    limit: wholeNumber(1, PAGE_MAX)
      .default(PAGE_DEFAULT)
      .meta({ example: 100, description: "The maximum number of counters to return." }),
    cursor: z.string().optional().meta({
      description:
        "The `next` value of the previous page. `prefix`, `match` and `order` must be the same as for that page.",
    }),
    ...FRESHNESS,
  }),
  responses: {
    200: {
      description: "One page of counters.",
      headers: ["Raftally-Age-Ms"],
      content: jsonContent("Page", { last: { counters: [ROW], ...POSITION } }),
    },
  },
  errors: [...READ_ERRORS, "QUERY_TOO_LARGE"],
  curl: { target: "/v1/counters?prefix=items:" },
  async handle({ call, query: given }, { service }) {
    const { prefix = "", match, order, limit } = given;
    const after = given.cursor === undefined ? undefined : decodeCursor(given.cursor, order);
    if (given.cursor !== undefined && after?.key.startsWith(prefix) !== true) {
      const detail = "cursor must be the `next` of a page that was listed with the same prefix and order";
      throw new ProblemError("INVALID_QUERY", detail);
    }
    if (after === undefined) await refuseStarPrefix(call, service, given);
    // A listing by key without a glob uses the key index. Any other listing needs a scan.
    const plain = match === undefined && order === "key";
    const read = plain
      ? await readAsCaller(call, service, { kind: "list", prefix, after: after?.key, limit }, given)
      : await readAsCaller(call, service, { kind: "scan", prefix, match, order, after, limit }, given);
    const { rows, more } = read.answer;
    const last = rows.at(-1);
    const next = more && last !== undefined ? encodeCursor(last, order) : undefined;
    const page = { rows, next, ageMs: ageMsOf(read), hint: findHint(call, rows.length) };
    return readResponse(call, read.age, pageText(page, read));
  },
});

const sumCounters = route({
  method: "GET",
  path: "/v1/sum",
  permission: "read",
  shed: "first",
  id: "sumCounters",
  tag: "Reading",
  summary: "Sum counters by prefix",
  description:
    "Adds up all counters whose keys start with `prefix`, and returns the sum and the number of counters. " +
    "Both are read from one consistent snapshot. The sum is exact even if it exceeds 64 bits.\n\n" +
    "To get subtotals as well, set `depth` to a number from 1 to 8. Colons split a key into segments, and " +
    "the counters are grouped by the first `depth` segments after the prefix. For example, with " +
    "`prefix=items:&depth=1`, the counters `items:acme:a` and `items:acme:b` form the group `items:acme:`. " +
    "A counter named `items:acme` forms the separate group `items:acme`.",
  help: "?prefix=&depth=",
  query: query({
    prefix: PREFIX,
    depth: wholeNumber(0, DEPTH_MAX)
      .default(0)
      .meta({
        example: 1,
        description:
          "How many key segments after the prefix are used to group the counters. With 0, the response has no " +
          "groups.",
      }),
    ...FRESHNESS,
    skipNumbers: choice(["true", "false"]).optional().meta({
      description:
        "With `true`, leave out Redis strings such as 99.5. Otherwise they fail the sum with `WRONG_TYPE`.",
    }),
  }),
  responses: {
    200: {
      description: "The sum.",
      headers: ["Raftally-Age-Ms"],
      content: jsonContent("Sum", {
        items: {
          prefix: "items:",
          sum: 12,
          counters: 3,
          groups: [
            { prefix: "items:acme:", sum: 7, counters: 2 },
            { prefix: "items:globex", sum: 5, counters: 1 },
          ],
          more: false,
          ...POSITION,
        },
      }),
    },
  },
  errors: [...READ_ERRORS, "QUERY_TOO_LARGE", "WRONG_TYPE"],
  curl: { target: "/v1/sum?prefix=items:&depth=1" },
  async handle({ call, query: given }, { service }) {
    const { prefix = "", depth } = given;
    await refuseStarPrefix(call, service, given);
    const read = await readAsCaller(call, service, { kind: "sum", prefix, depth, limit: GROUPS_MAX }, given);
    const { skippedNumber } = read.answer;
    if (skippedNumber !== undefined && given.skipNumbers !== "true") {
      const detail = `${JSON.stringify(skippedNumber)} holds a number that is not a 64-bit integer, so the sum would be wrong. To leave such keys out, send skipNumbers=true.`;
      throw new ProblemError("WRONG_TYPE", detail);
    }
    const last = { ...readFields(read, ageMsOf(read)), hint: findHint(call, read.answer.total.counters) };
    return readResponse(call, read.age, sumText(read.answer, last));
  },
});

const LITERAL_KEYS_HINT =
  "in expression, %2C is part of a key and [ begins a glob; for literal keys, use key=a&key=b";

const queryCounters = route({
  method: "GET",
  path: "/v1/query",
  permission: "read",
  shed: "first",
  id: "queryCounters",
  tag: "Reading",
  summary: "Read several counters at once",
  description:
    "Reads the counters that `key` or `expression` names, from one consistent snapshot. The response omits counters " +
    "that do not exist. A request can have up to 100 names, and the response has up to 1,000 counters. If more match, " +
    "`more` in the response is true.\n\n" +
    "If a library builds the URL, repeat `key`, because libraries encode commas. In `expression`, `%2C` is a comma " +
    "inside a key. An entry that contains `*`, `?` or `[` is a glob pattern, and `\\` escapes the next character.",
  help: "?key=a&key=b, or ?expression=a,b,items:*",
  query: query({
    expression: z.string().optional().meta({
      example: "visits,items:*",
      description:
        "Comma-separated keys and glob patterns. If a key contains a plus sign, write it as `%2B`.",
    }),
    ...FRESHNESS,
    key: z.array(z.string()).optional().meta({ description: "A literal key. Repeat it for each counter." }),
  }),
  responses: {
    200: {
      description: "The counters that exist.",
      headers: ["Raftally-Age-Ms"],
      content: jsonContent("Selection", {
        two: { counters: [{ key: "items:acme", value: 7, revision: 9 }, ROW], ...POSITION },
      }),
    },
  },
  errors: [...READ_ERRORS, "INVALID_KEY", "QUERY_TOO_LARGE"],
  curl: { target: "/v1/query?expression=visits,items:*" },
  async handle({ call, query: given }, { service }) {
    const expression = rawParameter(queryOf(call.target), "expression");
    const { keys, globs } = parseExpression(expression, given.key);
    const read = await readAsCaller(call, service, { kind: "select", keys, globs, limit: PAGE_MAX }, given);
    const found = read.answer.rows.length;
    const isEncoded = found === 0 && /%2C|%5B|\[/i.test(expression ?? "");
    const hint = findHint(call, found) ?? (isEncoded ? LITERAL_KEYS_HINT : undefined);
    const last = { ...readFields(read, ageMsOf(read)), hint };
    return readResponse(call, read.age, selectionText(read.answer, last));
  },
});

/** A plus sign in a query is decoded as a space, which surprises users whose keys are phone numbers. */
function findHint(call: Call, found: number): string | undefined {
  const hasPlus = found === 0 && queryOf(call.target).includes("+");
  return hasPlus ? "a + in a query is a space; a plus sign is written %2B" : undefined;
}

export const READ_ROUTES = [readCounter, listCounters, sumCounters, queryCounters];
