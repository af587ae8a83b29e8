/**
 * The routes of other counter services, so that scripts written for those services run unchanged. They work on ordinary
 * counters. A body needs no Content-Type, unknown fields are ignored, and errors have the format that the scripts expect.
 *
 * The scripts do not follow redirects. A follower therefore forwards their writes whatever `--writes` says, and responds
 * with 307 only if it cannot reach the leader's URL.
 */

import { z } from "zod";
import { BATCH_MAX, KEY_BYTES_MAX, PAGE_MAX } from "../../../base/index.ts";
import type { NodeService } from "../../../node/service/index.ts";
import { type Change, idProblem, keyProblem } from "../../../state-machine/index.ts";
import type { Call } from "../../http/call.ts";
import type { ErrorFormat } from "../../http/error-format.ts";
import { ProblemError } from "../../http/problem.ts";
import { parseKey, pathOf } from "../../http/target.ts";
import { check, customBody, jsonBody, problemsByField } from "../../request/body.ts";
import { encodeCursor } from "../../request/cursor.ts";
import { checkedString, counterKey, identifier, int64 } from "../../request/fields.ts";
import { parseIdempotencyToken, refuseConditions } from "../../request/headers.ts";
import { parseJson } from "../../request/json.ts";
import { IDEMPOTENT, KEY } from "../../request/parameters.ts";
import { query } from "../../request/query.ts";
import { type Input, type RouteServices, route } from "../../route.ts";
import {
  FRESHNESS,
  type Freshness,
  READ_ERRORS,
  readAsCaller,
  readHeaders,
  readOneCounter,
  readResponse,
} from "../../steps/read.ts";
import { changedText, type DoneOutcome, type Position } from "../../steps/response-bodies.ts";
import { onlyResult, performWrite, toCommand, type WriteResponder, writeHeaders } from "../../steps/write.ts";
import { jsonContent, POSITION } from "../content.ts";

const TAG = "Forms of other services";
const AGE = ["Raftally-Age-Ms"];

const SENTENCE: ErrorFormat = {
  schema: "ErrorSentence",
  rewrite: ({ status, code, outcome, detail, position }) => ({
    status,
    body: { error: detail, code, outcome, position },
  }),
};

const BY_FIELD: ErrorFormat = {
  schema: "ErrorsByField",
  rewrite: ({ status, code, outcome, detail }) => ({ status, body: { errors: { detail }, code, outcome } }),
};

export const LABELS_FORMAT: ErrorFormat = {
  schema: "ErrorSentence",
  rewrite(problem) {
    const isInvalid = problem.status === 400 || problem.status === 415;
    return isInvalid ? { status: 400, body: { error: "Invalid Request" } } : SENTENCE.rewrite(problem);
  },
};

/**
 * Like `IDEMPOTENT`, but leaves the idempotency headers for {@link write} to parse. These routes must report an invalid
 * body before an invalid idempotency header.
 */
const WRITE_HEADERS: Input<void> = { ...IDEMPOTENT, parse: refuseConditions };

const keyValueBody = z.object({ key: counterKey, value: int64.describe("The amount to add") });
const KEY_VALUE = {
  name: "KeyValueBody",
  schema: keyValueBody,
  untyped: true,
  missing: 'this takes a body such as {"key":"visits","value":1}',
  examples: { one: { key: "visits", value: 1 } },
} as const;

const incrementElsewhere = route({
  method: "POST",
  path: "/increment",
  permission: "increment",
  shed: "first",
  id: "incrementElsewhere",
  tag: TAG,
  summary: "Add `value` to the counter named `key`",
  description: "Needs no `Content-Type`, and ignores unknown fields.",
  help: false,
  headers: WRITE_HEADERS,
  body: jsonBody(KEY_VALUE),
  errorFormat: SENTENCE,
  responses: {
    200: {
      description: "The increment is applied.",
      content: jsonContent("Incremented", {
        one: { key: "visits", value: 5, revision: 12, changed: true, ...POSITION },
      }),
    },
  },
  errors: ["WRONG_TYPE", "COUNTER_OVERFLOW", "POLICY_CONFLICT", "INVALID_KEY"],
  curl: { options: `--json '{"key":"visits","value":1}'`, target: "/increment" },
  handle: ({ call, body: { key, value } }, node) =>
    write(call, [{ kind: "add", key, by: value }], {
      node,
      done: (outcome, at) => changedText(onlyResult(outcome), at),
    }),
});

const incrementData = route({
  method: "POST",
  path: "/api/v1/increment",
  permission: "increment",
  shed: "first",
  id: "incrementData",
  tag: TAG,
  summary: "Add `value` to the counter named `key`, and return the result in `data`",
  description:
    "If a field is invalid, the status is 422, and `errors` has an explanation under the field's name.",
  help: false,
  headers: WRITE_HEADERS,
  body: customBody(KEY_VALUE, parseJson),
  errorFormat: BY_FIELD,
  responses: {
    200: {
      description: "The increment is applied.",
      content: jsonContent("DataValue", { one: { data: { value: 5 } } }),
    },
    422: {
      description: "A field is missing or has the wrong type.",
      content: jsonContent("ErrorsByField", {
        wrong: { errors: { value: ["must be an integer; got null"] } },
      }),
    },
  },
  errors: ["WRONG_TYPE", "COUNTER_OVERFLOW", "POLICY_CONFLICT", "INVALID_KEY"],
  curl: { options: `--json '{"key":"visits","value":1}'`, target: "/api/v1/increment" },
  handle({ call, body: input }, node) {
    const errors = problemsByField(keyValueBody, input);
    if (errors.size > 0) {
      const headers = { "Content-Type": "application/json", "X-Request-Id": call.requestId() };
      return new Response(JSON.stringify({ errors: Object.fromEntries(errors) }), { status: 422, headers });
    }
    const { key, value } = check(keyValueBody, input);
    const done = (outcome: DoneOutcome): string => dataText(onlyResult(outcome).value);
    return write(call, [{ kind: "add", key, by: value }], { node, done });
  },
});

const readData = route({
  method: "GET",
  path: "/api/v1/increment/:key",
  permission: "read",
  shed: "first",
  id: "readData",
  tag: TAG,
  summary: "Read a counter, and return its value in `data`",
  description: "The value is 0 if the counter does not exist.",
  help: false,
  param: { ...KEY, parse: (call) => parseKey(pathOf(call.target), "/api/v1/increment/") },
  query: query(FRESHNESS),
  errorFormat: BY_FIELD,
  responses: {
    200: {
      description: "The value.",
      headers: AGE,
      content: jsonContent("DataValue", { one: { data: { value: 5 } } }),
    },
  },
  errors: [...READ_ERRORS, "WRONG_TYPE"],
  curl: { target: "/api/v1/increment/visits" },
  handle: ({ call, param: key, query: freshness }, { service }) =>
    readValue(call, { service, key, freshness, text: dataText }),
});

function dataText(value: bigint): string {
  return `{"data":{"value":${value}}}`;
}

/** Responds with the value of one counter, or 0 if it does not exist. */
async function readValue(
  call: Call,
  read: {
    readonly service: NodeService;
    readonly key: string;
    readonly freshness: Freshness;
    text(value: bigint): string;
  },
): Promise<Response> {
  const { answer, age } = await readOneCounter(call, read.service, { key: read.key }, read.freshness);
  return readResponse(call, age, read.text(answer.row?.value ?? 0n));
}

function itemsKey(tenant: string): string {
  return `items:${tenant}`;
}

const itemId = identifier(idProblem).describe("The item's ID: 1 to 512 bytes of UTF-8");

const tenantName = checkedString((text) => {
  if (text === "") return "must not be empty";
  const problem = keyProblem(itemsKey(text));
  return problem === undefined ? undefined : `cannot be counted as ${itemsKey("…")}: a key ${problem}`;
}, "INVALID_BODY").meta({
  description: `The tenant's name: 1 to ${KEY_BYTES_MAX - itemsKey("").length} bytes of UTF-8`,
});

const itemsBody = z.array(z.object({ id: itemId, tenant: tenantName })).meta({ maxItems: BATCH_MAX });

/** Parses the body of `POST /items`. Too many items are refused before any item is validated. */
function parseItems(text: string): z.output<typeof itemsBody> {
  const input = parseJson(text);
  if (Array.isArray(input) && input.length > BATCH_MAX) {
    throw new ProblemError(
      "INVALID_BATCH",
      `one request takes at most ${BATCH_MAX} items; got ${input.length}`,
    );
  }
  return check(itemsBody, input);
}

const countItems = route({
  method: "POST",
  path: "/items",
  permission: "count",
  shed: "first",
  id: "countItems",
  tag: TAG,
  summary: "Count distinct items per tenant",
  description:
    "Counts up to 1,000 items atomically, each ID once per tenant, in the counter `items:{tenant}`.",
  help: false,
  headers: WRITE_HEADERS,
  body: customBody(
    {
      name: "ItemsBody",
      schema: itemsBody,
      untyped: true,
      missing: 'this takes a body such as [{"id":"order-17","tenant":"acme"}]',
      examples: {
        two: [
          { id: "order-17", tenant: "acme" },
          { id: "order-18", tenant: "acme" },
        ],
        none: [],
      },
    },
    parseItems,
  ),
  errorFormat: SENTENCE,
  responses: {
    200: {
      description: "The items are counted.",
      content: jsonContent("ItemsCounted", {
        two: { received: 2, counted: 2, counts: { acme: 7 }, ...POSITION },
        none: { received: 0, counted: 0, counts: {} },
      }),
    },
  },
  errors: ["WRONG_TYPE", "COUNTER_OVERFLOW", "POLICY_CONFLICT", "INVALID_KEY", "INVALID_BATCH"],
  curl: { options: `--json '[{"id":"order-17","tenant":"acme"}]'`, target: "/items" },
  handle({ call, body: items }, node) {
    const changes = items.map(({ id, tenant }): Change => {
      return { kind: "add", key: itemsKey(tenant), by: 1n, once: id };
    });
    const done = ({ results }: DoneOutcome, at: Position): string => {
      const counts = new Map(items.map(({ tenant }, at) => [tenant, results[at]?.value ?? 0n]));
      const counted = results.filter(({ changed }) => changed).length;
      const position = `"index":${at.index},"term":${at.term}`;
      return `{"received":${items.length},"counted":${counted},"counts":${objectText(counts)},${position}}`;
    };
    if (changes.length > 0) return write(call, changes, { node, done });
    // An empty list needs no write, so it is answered even without a leader.
    const headers = { "Content-Type": "application/json", "X-Request-Id": call.requestId() };
    return new Response('{"received":0,"counted":0,"counts":{}}', { headers });
  },
});

const readItemCount = route({
  method: "GET",
  path: "/items/:tenant/count",
  permission: "read",
  shed: "first",
  id: "readItemCount",
  tag: TAG,
  summary: "Read how many items a tenant has",
  description: "Returns the value of the counter `items:{tenant}`, or 0 if that counter does not exist.",
  help: false,
  param: {
    parameters: [
      {
        name: "tenant",
        in: "path",
        required: true,
        schema: z.string(),
        example: "acme",
        description: "The tenant's name, percent-encoded as one path segment.",
      },
    ],
    errors: ["INVALID_KEY"],
    parse(call) {
      const key = itemsKey(parseKey(pathOf(call.target), "/items/"));
      const problem = keyProblem(key);
      if (problem === undefined) return key;
      throw new ProblemError("INVALID_KEY", `the key items:… of this tenant ${problem}`);
    },
  },
  query: query(FRESHNESS),
  errorFormat: SENTENCE,
  responses: {
    200: {
      description: "The count.",
      headers: AGE,
      content: jsonContent("ItemCount", { seven: { count: 7 } }),
    },
  },
  errors: [...READ_ERRORS, "WRONG_TYPE"],
  curl: { target: "/items/acme/count" },
  handle: ({ call, param: key, query: freshness }, { service }) =>
    readValue(call, { service, key, freshness, text: (value) => `{"count":${value}}` }),
});

const incrementLabels = route({
  method: "POST",
  path: "/metrics",
  permission: "increment",
  shed: "first",
  id: "incrementLabels",
  tag: TAG,
  summary: "Add to several counters at once",
  description:
    "Adds `increment` atomically to each key in `labels`, and twice to a key that is listed twice.",
  help: false,
  headers: WRITE_HEADERS,
  body: jsonBody({
    name: "LabelsBody",
    schema: z.object({
      labels: z
        .array(counterKey)
        .min(1, "must not be empty")
        .max(BATCH_MAX)
        .describe("The keys of the counters. Each key is 1 to 512 bytes of UTF-8"),
      increment: int64.describe("The amount to add to each counter"),
    }),
    untyped: true,
    missing: 'this takes a body such as {"labels":["a","b"],"increment":1}',
    examples: { two: { labels: ["a", "b"], increment: 1 } },
  }),
  errorFormat: LABELS_FORMAT,
  responses: {
    200: {
      description: "The values of the counters.",
      content: jsonContent("LabelValues", { two: { a: 5, b: 7 } }),
    },
  },
  errors: ["WRONG_TYPE", "COUNTER_OVERFLOW", "POLICY_CONFLICT", "INVALID_KEY", "INVALID_BATCH"],
  curl: { options: `--json '{"labels":["a","b"],"increment":1}'`, target: "/metrics" },
  handle({ call, body: { labels, increment } }, node) {
    const changes = labels.map((key): Change => ({ kind: "add", key, by: increment }));
    const done = ({ results }: DoneOutcome): string =>
      objectText(new Map(results.map(({ key, value }) => [key, value])));
    return write(call, changes, { node, done });
  },
});

const queryLabels = route({
  method: "GET",
  path: "/metrics/query",
  permission: "read",
  shed: "first",
  id: "queryLabels",
  tag: TAG,
  summary: "Read several counters",
  description: "Returns the counters in the request's order, and omits those that do not exist.",
  help: false,
  query: query({
    expression: z.string("is missing").meta({
      example: "a,b",
      description: "Comma-separated labels (counter keys). On this route, a label cannot contain a comma.",
    }),
    ...FRESHNESS,
  }),
  errorFormat: LABELS_FORMAT,
  responses: {
    200: {
      description: "The values of the counters.",
      headers: AGE,
      content: jsonContent("LabelValues", { one: { a: 5 } }),
    },
    404: {
      description: "None of the counters exists.",
      headers: AGE,
      content: jsonContent("ErrorSentence", { none: { error: "not found" } }),
    },
  },
  errors: READ_ERRORS,
  curl: { target: "/metrics/query?expression=a,b" },
  async handle({ call, query: given }, { service }) {
    // Many clients percent-encode the separating commas, so the expression is split after decoding.
    const names = new Set(given.expression.split(","));
    if (names.size > PAGE_MAX) {
      throw new ProblemError("INVALID_QUERY", `expression must contain at most ${PAGE_MAX} labels`);
    }
    // A name that is not a valid key cannot exist, so it is skipped.
    const keys = [...names].filter((name) => keyProblem(name) === undefined);
    const { answer, age } = await readAsCaller(
      call,
      service,
      { kind: "select", keys, globs: [], limit: PAGE_MAX },
      given,
    );
    const values = new Map(answer.rows.map(({ key, value }) => [key, value]));
    const inOrder = keys.flatMap((key) => {
      const value = values.get(key);
      return value === undefined ? [] : [[key, value] as const];
    });
    if (inOrder.length === 0) return readResponse(call, age, '{"error":"not found"}', 404);
    return readResponse(call, age, objectText(new Map(inOrder)));
  },
});

/** Serves `GET /metrics` with `Accept: application/json`. */
export async function allLabels(call: Call, service: NodeService, freshness: Freshness): Promise<Response> {
  const { answer, age } = await readAsCaller(
    call,
    service,
    { kind: "list", prefix: "", after: undefined, limit: PAGE_MAX },
    freshness,
  );
  const headers = readHeaders(call, age);
  headers["Content-Type"] = "application/json";
  headers["Vary"] = "Accept";
  const last = answer.rows.at(-1);
  if (answer.more && last !== undefined) {
    headers["Link"] = `</v1/counters?cursor=${encodeCursor(last, "key")}>; rel="next"`;
  }
  return new Response(objectText(new Map(answer.rows.map(({ key, value }) => [key, value]))), { headers });
}

/**
 * Applies the changes atomically.
 * @param how.done - builds the body of the response.
 */
function write(
  call: Call,
  changes: readonly Change[],
  how: { readonly node: RouteServices; done(outcome: DoneOutcome, at: Position): string },
): Promise<Response> {
  const [only] = changes;
  const isOne = changes.length === 1 && only !== undefined;
  const operation = isOne ? only : ({ kind: "batch", changes } as const);
  const responder: WriteResponder = {
    positions: !isOne,
    done: (from, outcome, at) =>
      new Response(how.done(outcome, at), { headers: writeHeaders(from, outcome) }),
  };
  return performWrite(
    { call, command: toCommand(operation, parseIdempotencyToken(call, true)), responder },
    { ...how.node, toLeader: how.node.forward },
  );
}

/** Formats names and exact integers as a JSON object. Any name is safe, including `__proto__`. */
function objectText(values: ReadonlyMap<string, bigint>): string {
  return `{${[...values].map(([name, value]) => `${JSON.stringify(name)}:${value}`).join(",")}}`;
}

export const COMPAT_ROUTES = [
  incrementElsewhere,
  incrementData,
  readData,
  countItems,
  readItemCount,
  incrementLabels,
  queryLabels,
];
