/** Every refusal of a request: its status, code and message, and that the state is unchanged. */

import { beforeEach, describe, expect, it } from "vitest";
import { ERRORS, type ErrorCode, INT64_MAX, INT64_MIN } from "../../../src/base/index.ts";
import { IS_QUICK } from "../../support/cases.ts";
import {
  AS_OPERATOR,
  type Bench,
  bodyOf,
  type Detail,
  expectRefusal,
  type Headers,
  INCREMENT,
  makeBench,
  message,
  post,
} from "../kits/kit.ts";

let bench: Bench;
beforeEach(async () => {
  bench = makeBench();
  await post(bench, INCREMENT, { body: '{"by":41}' });
});

/** Sends, expects the refusal, and that neither the state nor the log has moved. */
async function refuses(
  send: () => Response | Promise<Response>,
  code: ErrorCode,
  detail?: Detail,
): Promise<Response> {
  const before = [bench.service.index, bench.service.digest];
  const response = await send();
  await expectRefusal(response.clone(), code, detail);
  expect(ERRORS[code].outcome).toBe("not-applied");
  expect([bench.service.index, bench.service.digest]).toEqual(before);
  return response;
}

/** What the JSON parser has found wrong. */
const CAUSE = /(?<=: ).+/;

describe("an increment", () => {
  const cases: readonly (readonly [string, string, ErrorCode, Detail])[] = [
    ["text that is not JSON", "by=5", "INVALID_JSON", message("invalid JSON", CAUSE)],
    ["only white space", " \n", "INVALID_JSON", message("invalid JSON", CAUSE)],
    ["two JSON documents", '{"by":1}{"by":1}', "INVALID_JSON", message("invalid JSON", CAUSE)],
    ["a number with a leading zero", '{"by":01}', "INVALID_JSON", message("invalid JSON", CAUSE)],
    ["NaN", '{"by":NaN}', "INVALID_JSON", message("invalid JSON", CAUSE)],
    [
      "a field twice, once with a newline before its colon",
      '{"by":1,"by"\n:2}',
      "INVALID_JSON",
      message("repeated field", '"by"'),
    ],
    ["a field twice", '{"by":1,"by":2}', "INVALID_JSON", message("repeated field", '"by"')],
    [
      "a field twice with the same value",
      '{"by":1,"min":0,"by" \n:1}',
      "INVALID_JSON",
      message("repeated field", '"by"'),
    ],
    [
      "a field twice, once with an escape in its name",
      '{"by":1,"\\u0062y":2}',
      "INVALID_JSON",
      message("repeated field", '"by"'),
    ],
    [
      "a field twice, after a string that contains a quote",
      '{"once":"\\"\\\\","by":1,"by":2}',
      "INVALID_JSON",
      message("repeated field", '"by"'),
    ],
    [
      "a field twice with big numbers",
      '{"max":1234567890123456789,"max":5}',
      "INVALID_JSON",
      message("repeated field", '"max"'),
    ],
    [
      "__proto__ twice",
      '{"__proto__":1,"__proto__":2}',
      "INVALID_JSON",
      message("repeated field", '"__proto__"'),
    ],
    ["an array instead of an object", "[1]", "INVALID_BODY", message("array as body")],
    ["a number instead of an object", "5", "INVALID_BODY", message("scalar as body", "5")],
    ["a string instead of an object", '"x"', "INVALID_BODY", message("string as body", '"x"')],
    ["null instead of an object", "null", "INVALID_BODY", message("scalar as body", "null")],
    ["a fractional amount", '{"by":1.5}', "INVALID_BODY", message("not an integer", "by", "1.5")],
    ["an integer written as 1.0", '{"by":1.0}', "INVALID_BODY", message("not an integer", "by", "1.0")],
    ["an amount with an exponent", '{"by":1e3}', "INVALID_BODY", message("not an integer", "by", "1e3")],
    ["the amount 1E-400", '{"by":1E-400}', "INVALID_BODY", message("not an integer", "by", "1E-400")],
    ["the max 1e400", '{"max":1e400}', "INVALID_BODY", message("not an integer", "max", "1e400")],
    ["a string for a number", '{"by":"5"}', "INVALID_BODY", message("string as integer", "by", '"5"')],
    ["false for a number", '{"by":false}', "INVALID_BODY", message("not an integer", "by", "false")],
    ["a list for a number", '{"min":[1]}', "INVALID_BODY", message("array as integer", "min")],
    [
      "the 64-bit maximum plus 1",
      '{"by":9223372036854775808}',
      "INVALID_BODY",
      message("out of range", "by", INT64_MIN, INT64_MAX, "9223372036854775808"),
    ],
    [
      "the 64-bit minimum minus 1",
      '{"min":-9223372036854775809}',
      "INVALID_BODY",
      message("out of range", "min", INT64_MIN, INT64_MAX, "-9223372036854775809"),
    ],
    [
      "an amount of a million digits",
      `{"by":${"9".repeat(1_000_000)}}`,
      "INVALID_BODY",
      message("long number", "by", "1000000"),
    ],
    [
      "an unknown field",
      '{"step":5}',
      "INVALID_BODY",
      message(
        "unknown field",
        '"step"',
        "by, min, max, onLimit, once, event, expires, hold, renew, per, zone, anchor, at",
      ),
    ],
    [
      "a field named __proto__",
      '{"__proto__":{"by":5}}',
      "INVALID_BODY",
      message("unknown field", '"__proto__"', /by, min, .*$/),
    ],
    [
      "a field named constructor",
      '{"constructor":1,"by":1}',
      "INVALID_BODY",
      message("unknown field", '"constructor"', /by, min, .*$/),
    ],
    ["min above max", '{"min":5,"max":4}', "INVALID_BODY", message("min above max", "min", "5")],
    [
      "a fraction as the deduplication ID",
      '{"once":5.5}',
      "INVALID_BODY",
      message("invalid item ID", "once", "5.5"),
    ],
    ["an empty deduplication ID", '{"once":""}', "INVALID_BODY", "once must not be empty"],
    [
      "an overlong deduplication ID",
      `{"once":"${"é".repeat(257)}"}`,
      "INVALID_BODY",
      /^once must take at most 512 bytes/,
    ],
    [
      "a lone surrogate in the deduplication ID",
      '{"once":"\\ud800"}',
      "INVALID_BODY",
      /^once must be valid Unicode/,
    ],
  ];
  it.each(cases)("is refused with 400 if its body has %s", async (_name, body, code, detail) => {
    await refuses(() => post(bench, INCREMENT, { body }), code, detail);
  });

  it("is refused with 400 if its body has arrays nested as deeply as the size limit allows", async () => {
    const depth = IS_QUICK ? 50_000 : 500_000;
    for (const number of ["1", "1.5"]) {
      const body = `{"by":${"[".repeat(depth)}${number}${"]".repeat(depth)}}`;
      const response = await refuses(
        () => post(bench, INCREMENT, { body }),
        number === "1" ? "INVALID_BODY" : "INVALID_JSON",
      );
      expect(response.status).toBe(400);
    }
  });

  it("is refused with INVALID_JSON if its body is invalid UTF-8", async () => {
    const body = Buffer.from('{"once":"\xff"}', "latin1");
    await refuses(() => post(bench, INCREMENT, { body }), "INVALID_JSON", message("invalid UTF-8 in a body"));
  });

  it("is refused with BODY_TOO_LARGE if its body is longer than 1 MiB, but accepted at exactly 1 MiB", async () => {
    const fits = `{"by":1}${" ".repeat(1_048_576 - 8)}`;
    await refuses(() => post(bench, INCREMENT, { body: `${fits} ` }), "BODY_TOO_LARGE", /1048576/);
    expect((await post(bench, INCREMENT, { body: fits })).status).toBe(200);
  });

  it.each([
    ["Content-Type: text/plain", "text/plain", {}],
    ["the Content-Type of a form", "application/x-www-form-urlencoded", {}],
    ["Content-Type: application/jsonp", "application/jsonp", {}],
    ["an empty Content-Type", "", {}],
    ["Content-Encoding: gzip", "application/json", { "Content-Encoding": "gzip" }],
    ["the charset utf-16", "application/json; charset=utf-16", {}],
    ["the quoted charset latin1", 'application/json;Charset="latin1"', {}],
    ["an empty charset", "application/json; a=b; charset=", {}],
    ["two conflicting charsets", "application/json; charset=utf-8; charset=utf-16", {}],
    ["a repeated media type", "application/json, application/json", {}],
  ])("is refused with 415 if it has %s", async (_, type, more) => {
    const headers: Headers = { "Content-Type": type, ...more };
    await refuses(() => post(bench, INCREMENT, { body: '{"by":1}', headers }), "UNSUPPORTED_MEDIA_TYPE");
  });

  it.each([
    "application/json; charset=utf-8",
    'Application/JSON ;CHARSET="UTF-8"',
    "application/json; a=charset",
  ])("is accepted with the Content-Type %s", async (type) => {
    const answer = await post(bench, INCREMENT, { body: '{"by":1}', headers: { "Content-Type": type } });
    expect(answer.status).toBe(200);
  });

  it.each(['{"once":"by\\":","by":1}', '{"once":"{\\"by\\":1,\\"by\\":2}"}', '{"once":"by","by":1,"min":0}'])(
    "is accepted if a field name is repeated only inside a string: %s",
    async (body) => {
      expect((await post(bench, INCREMENT, { body })).status).toBe(200);
    },
  );

  it("is refused with 415 if it has a body but no Content-Type", async () => {
    const init = { method: "POST", body: Buffer.from('{"by":1}') };
    const detail = message("no Content-Type");
    await refuses(() => bench.api.request(INCREMENT, init), "UNSUPPORTED_MEDIA_TYPE", detail);
  });
});

it("does not mistake the same field in different operations of a batch for a duplicate JSON key", async () => {
  const body = '{"operations":[{"key":"a","by":1},{"by":2,"key":"a"},{"key":"key","once":"by"}]}';
  expect((await post(bench, "/v1/batch", { body })).status).toBe(200);
});

describe("a batch is refused", () => {
  const many = `{"operations":[${Array.from({ length: 1_001 }, () => '{"key":"a"}').join(",")}]}`;
  const cases: readonly (readonly [
    name: string,
    body: string | undefined,
    code: ErrorCode,
    detail: Detail,
    position?: number,
  ])[] = [
    ["without a body", undefined, "INVALID_BODY", message("batch without a body")],
    ["without any operation", '{"operations":[]}', "INVALID_BATCH", message("batch size", "1000", "0")],
    ["with 1,001 operations", many, "INVALID_BATCH", message("batch size", "1000", "1001")],
    [
      "with a field twice in one operation",
      '{"operations":[{"key":"a"},{"key":"b","by":1,"by":2}]}',
      "INVALID_JSON",
      message("repeated field", '"by"'),
    ],
    [
      'if the body has the field "operations" twice',
      '{"operations":[{"key":"a"}],"operations":[]}',
      "INVALID_JSON",
      message("repeated field", '"operations"'),
    ],
    ['without the field "operations"', "{}", "INVALID_BODY", message("missing field", "operations")],
    ["if the body is an array", "[]", "INVALID_BODY", message("array as body")],
    [
      "if operations is not an array",
      '{"operations":{}}',
      "INVALID_BODY",
      message("object as array", "operations"),
    ],
    [
      'if the list of operations is sent as "commands"',
      '{"commands":[]}',
      "INVALID_BODY",
      message("unknown field", '"commands"', "operations"),
    ],
    [
      "if an operation is not an object",
      '{"operations":[{"key":"a"},5]}',
      "INVALID_BODY",
      message("not an object", "operations[1]", "5"),
      1,
    ],
    [
      "if an operation has no key",
      '{"operations":[{}]}',
      "INVALID_BODY",
      message("missing field", "operations[0].key"),
      0,
    ],
    [
      "if an operation has an empty key",
      '{"operations":[{"key":""}]}',
      "INVALID_KEY",
      "operations[0].key must not be empty",
      0,
    ],
    [
      "with a key that consists of dots",
      '{"operations":[{"key":".."}]}',
      "INVALID_KEY",
      /^operations\[0\]\.key must not be "\."/,
      0,
    ],
    [
      "if a key has a lone surrogate",
      '{"operations":[{"key":"\\udc00"}]}',
      "INVALID_KEY",
      /^operations\[0\]\.key must be valid/,
      0,
    ],
    [
      "with an unknown operation",
      '{"operations":[{"key":"a","op":"double"}]}',
      "INVALID_BODY",
      message("invalid op", "operations[0].op", '"double"'),
      0,
    ],
    [
      "with a misspelt field",
      '{"operations":[{"op":"set","key":"a","val":1}]}',
      "INVALID_BODY",
      message(
        "unknown nested field",
        '"val"',
        "operations[0]",
        "op, key, value, withoutHolds, expires, per, zone, anchor, at, ifRevision",
      ),
      0,
    ],
    [
      "if a set has no value",
      '{"operations":[{"op":"set","key":"a"}]}',
      "INVALID_BODY",
      message("missing field", "operations[0].value"),
      0,
    ],
    [
      "if an amount is a fraction",
      '{"operations":[{"key":"a"},{"key":"a","by":0.5}]}',
      "INVALID_BODY",
      message("not an integer", "operations[1].by", "0.5"),
      1,
    ],
    [
      "if ifRevision is negative",
      '{"operations":[{"op":"delete","key":"a","ifRevision":-1}]}',
      "INVALID_BODY",
      message("invalid ifRevision", "operations[0].ifRevision", "-1"),
      0,
    ],
    [
      "with min above max",
      '{"operations":[{"key":"a","min":2,"max":1}]}',
      "INVALID_BODY",
      message("min above max", "operations[0].min", "2"),
      0,
    ],
  ];
  it.for(cases)("%s", async ([, body, code, detail, expected]) => {
    const response = await refuses(
      () => post(bench, "/v1/batch", body === undefined ? {} : { body }),
      code,
      detail,
    );
    const { position } = await bodyOf(response);
    expect(position).toBe(expected);
  });
});

describe("a write is refused with INVALID_HEADER", () => {
  const cases: readonly (readonly [string, Headers, Detail])[] = [
    ["an empty idempotency key", { "Idempotency-Key": "" }, "Idempotency-Key must not be empty"],
    ["an empty quoted idempotency key", { "Idempotency-Key": '""' }, "Idempotency-Key must not be empty"],
    [
      "an idempotency key of 256 characters",
      { "Idempotency-Key": "k".repeat(256) },
      /^Idempotency-Key must have at most 255/,
    ],
    [
      "an unquoted idempotency key with a space",
      { "Idempotency-Key": "a b" },
      message("invalid bare idempotency key"),
    ],
    ["two unquoted idempotency keys", { "Idempotency-Key": "a, b" }, message("invalid bare idempotency key")],
    [
      "two quoted idempotency keys",
      { "Idempotency-Key": '"a", "b"' },
      message("invalid quoted idempotency key"),
    ],
    [
      "an idempotency key with parameters",
      { "Idempotency-Key": '"a";v=1' },
      message("invalid quoted idempotency key"),
    ],
    [
      "an idempotency key with an unclosed quote",
      { "Idempotency-Key": '"abc' },
      message("invalid quoted idempotency key"),
    ],
    [
      "an idempotency key with an invalid escape",
      { "Idempotency-Key": '"a\\n"' },
      message("invalid quoted idempotency key"),
    ],
    ["a non-ASCII idempotency key", { "Idempotency-Key": "clé" }, message("invalid bare idempotency key")],
    [
      "both an Idempotency-Key and a Raftally-Session header",
      { "Idempotency-Key": "k", "Raftally-Session": "id=1,seq=1,first=1" },
      message("key and session"),
    ],
    ["an empty Raftally-Session header", { "Raftally-Session": "" }, message("malformed session")],
    [
      "a Raftally-Session header that lacks its first= field",
      { "Raftally-Session": "id=1, seq=1" },
      message("malformed session"),
    ],
    [
      "a Raftally-Session header with id= twice",
      { "Raftally-Session": "id=1, seq=1, first=1, id=2" },
      message("invalid session field", /id(?= is)/),
    ],
    [
      "an unknown field in Raftally-Session",
      { "Raftally-Session": "id=1, seq=1, first=1, x=2" },
      message("invalid session field", /x(?= is)/),
    ],
    [
      "a Raftally-Session header whose first= is larger than its seq=",
      { "Raftally-Session": "id=1, seq=1, first=2" },
      /1 <= first <= seq/,
    ],
    ["id=0 in Raftally-Session", { "Raftally-Session": "id=0, seq=1, first=1" }, /id of at least 1/],
    [
      "a sequence number of 16 digits in Raftally-Session",
      { "Raftally-Session": "id=1, seq=1000000000000000, first=1" },
      message("malformed session"),
    ],
    [
      "a negative sequence number in Raftally-Session",
      { "Raftally-Session": "id=1, seq=-1, first=1" },
      message("malformed session"),
    ],
    [
      "If-Match on a route that supports no conditional requests",
      { "If-Match": '"1"' },
      message("condition on another route", "if-match"),
    ],
    [
      "If-None-Match on a route that supports no conditional requests",
      { "If-None-Match": "*" },
      message("condition on another route", "if-none-match"),
    ],
  ];
  it.each(cases)("if it has %s", async (_name, headers, detail) => {
    await refuses(() => post(bench, INCREMENT, { headers }), "INVALID_HEADER", detail);
    const body = '{"operations":[{"key":"a"}]}';
    await refuses(() => post(bench, "/v1/batch", { body, headers }), "INVALID_HEADER", detail);
  });

  it("if it is POST /v1/sessions with a Raftally-Session header, and with INVALID_BODY if that request has a body", async () => {
    const headers = { "Raftally-Session": "id=1, seq=1, first=1" };
    await refuses(() => post(bench, "/v1/sessions", { headers }), "INVALID_HEADER");
    await refuses(() => post(bench, "/v1/sessions", { body: '{"ttl":"1h"}' }), "INVALID_BODY");
  });
});

describe("a request with an invalid URL", () => {
  it.each([
    ["is empty", "/v1/counters//increment", "the key must not be empty"],
    ["has a non-hexadecimal escape", "/v1/counters/%zz/increment", message("invalid escape in a key")],
    ["ends in a percent sign", "/v1/counters/a%/increment", message("invalid escape in a key")],
    ["has a byte that is invalid in UTF-8", "/v1/counters/%ff/increment", message("invalid UTF-8 in a key")],
    ["has an overlong UTF-8 sequence", "/v1/counters/%c0%af/increment", message("invalid UTF-8 in a key")],
    ["has an encoded surrogate", "/v1/counters/%ed%a0%80/increment", message("invalid UTF-8 in a key")],
    [
      "has 513 ASCII characters",
      `/v1/counters/${"a".repeat(513)}/increment`,
      /^the key must take at most 512 bytes of UTF-8, but takes 513$/,
    ],
    ["has 257 two-byte characters", `/v1/counters/${"%C3%A9".repeat(257)}/increment`, /but takes 514$/],
    ["has a NUL character", "/v1/counters/a%00/increment", /control/],
  ])("gets INVALID_KEY if the key %s", async (_, path, detail) => {
    await refuses(() => post(bench, path), "INVALID_KEY", detail);
    const reading = path.slice(0, -"/increment".length);
    await refuses(() => bench.api.request(reading), "INVALID_KEY", detail);
  });

  it.each([
    "/v1",
    "/v2/counters/a",
    "/v1/counters/a/decrement",
    "/v1/counters/a/b/increment",
    "/v1/counters/a/increment/",
    "/V1/counters/a",
    "/v1/batch/",
    "/favicon.ico",
  ])("%s gets ROUTE_NOT_FOUND", async (path) => {
    await refuses(() => post(bench, path), "ROUTE_NOT_FOUND");
    await refuses(() => bench.api.request(path), "ROUTE_NOT_FOUND");
  });

  it.each([
    ["POST", "/v1/counters/views:/pricing/increment"],
    ["POST", "/v1/counters/a/b/c/allocate"],
    ["PUT", "/v1/counters/views:/pricing"],
    ["DELETE", "/v1/counters//"],
    ["HEAD", "/v1/counters/a/b"],
    ["GET", "/api/v1/increment/a/b"],
    ["GET", "/items/a/b/count"],
  ])("%s %s gets a 404 that suggests a proxy has decoded a slash in the key", async (method, path) => {
    const response = await bench.api.request(path, { method });
    expect(response.status).toBe(404);
    if (method === "HEAD") return;
    await expectRefusal(response, "ROUTE_NOT_FOUND", message("decoded slash", path));
  });

  it.each([
    ["/count", "/v1/counters/KEY"],
    ["/status", "/v1/cluster"],
    ["/health", "/readyz"],
    ["/counters/a", "/v1/counters/a?"],
    ["/counters/a/increment/", "/v1/counters/a/increment?"],
    ["/v1/cluster/", "/v1/cluster?"],
    ["/v1/counters/a/", "/v1/counters/a?"],
  ])("%s gets a 404 that suggests %s", async (path, meant) => {
    await expectRefusal(await bench.api.request(path), "ROUTE_NOT_FOUND", expect.stringContaining(meant));
  });

  it("gets a 404 that points to the list of routes if no route is similar", async () => {
    for (const path of ["/v1/cluster/members/a/b", "/v1/counter/a/increment", "/v1"]) {
      await refuses(() => post(bench, path), "ROUTE_NOT_FOUND", message("no such route", path));
    }
  });

  it.each([
    ["GET", INCREMENT, "POST"],
    ["HEAD", INCREMENT, "POST"],
    ["PUT", INCREMENT, "POST"],
    ["PATCH", "/v1/counters/hits", "GET, HEAD, PUT, DELETE"],
    ["POST", "/v1/counters/hits", "GET, HEAD, PUT, DELETE"],
    ["GET", "/v1/counters/hits/allocate", "POST"],
    ["PATCH", "/v1/counters", "GET, HEAD"],
    ["OPTIONS", "/v1/batch", "POST"],
    ["GET", "/v1/batch", "POST"],
    ["GET", "/v1/sessions", "POST"],
    ["POST", "/v1/cluster", "GET, HEAD"],
    ["POST", "/livez", "GET, HEAD"],
    ["POST", "/", "GET, HEAD"],
    ["PROPFIND", "/", "GET, HEAD"],
    ["POST", "/v1/backup", "GET, PUT"],
    ["HEAD", "/v1/backup", "GET, PUT"],
  ])("%s %s gets 405 with an Allow header", async (method, path, allow) => {
    const before = bench.service.index;
    const response = await bench.api.request(path, { method, headers: AS_OPERATOR });
    expect(response.status).toBe(405);
    expect(response.headers.get("allow")).toBe(allow);
    if (method !== "HEAD")
      await expectRefusal(response, "METHOD_NOT_ALLOWED", new RegExp(`^${method} is not allowed for`));
    expect(bench.service.index).toBe(before);
  });

  it.each([
    [
      "an increment's amount in the query",
      "POST",
      `${INCREMENT}?by=5`,
      message("no query parameters", '"by"'),
    ],
    ["a query parameter on POST /v1/batch", "POST", "/v1/batch?x", message("no query parameters", '"x"')],
    ["a parameter on POST /v1/sessions", "POST", "/v1/sessions?x=1", message("no query parameters", '"x"')],
    [
      "an unknown parameter on a counter read",
      "GET",
      "/v1/counters/hits?stale=1",
      message("unknown query parameter", '"stale"', "per, zone, anchor, at, consistency, minIndex"),
    ],
    [
      "an unknown consistency level",
      "GET",
      "/v1/counters/hits?consistency=no",
      message("invalid consistency", '"no"'),
    ],
    [
      "consistency without a value",
      "GET",
      "/v1/counters/hits?consistency",
      message("invalid consistency", '""'),
    ],
    [
      "a repeated parameter",
      "GET",
      "/v1/counters/hits?consistency=stale&consistency=stale",
      message("repeated parameter", "consistency"),
    ],
    [
      "an offset on the counter list",
      "GET",
      "/v1/counters?offset=5",
      message(
        "unknown query parameter",
        '"offset"',
        "prefix, match, order, limit, cursor, consistency, minIndex",
      ),
    ],
    [
      "a page size of 1001",
      "GET",
      "/v1/counters?limit=1001",
      message("not a whole number", "limit", "1", "1000", '"1001"'),
    ],
    [
      "a page size with an exponent",
      "GET",
      "/v1/counters?limit=1e2",
      message("not a whole number", "limit", "1", "1000", '"1e2"'),
    ],
    [
      "a prefix that is invalid UTF-8",
      "GET",
      "/v1/counters?prefix=%ff",
      message("invalid UTF-8 in a parameter", "prefix"),
    ],
    [
      "a prefix with a truncated escape",
      "GET",
      "/v1/counters?prefix=%2",
      message("invalid escape in a parameter", "prefix"),
    ],
    [
      "a prefix of 513 bytes",
      "GET",
      `/v1/counters?prefix=${"a".repeat(513)}`,
      message("long parameter", "prefix", "512"),
    ],
    ["an empty cursor", "GET", "/v1/counters?cursor=", message("invalid cursor")],
    ["a cursor with base64 padding", "GET", "/v1/counters?cursor=MWE=", message("invalid cursor")],
    ["a space as the cursor", "GET", "/v1/counters?cursor=%20", message("invalid cursor")],
    ["a cursor outside the prefix", "GET", "/v1/counters?prefix=b&cursor=MWE", message("invalid cursor")],
    [
      "an unknown parameter on /v1/cluster",
      "GET",
      "/v1/cluster?x=1",
      message("unknown query parameter", '"x"', "node"),
    ],
    [
      "an unknown parameter on /readyz",
      "GET",
      "/readyz?exclude=leader",
      message("unknown query parameter", '"exclude"', "verbose, leader, node"),
    ],
    [
      "a parameter on /v1/permissions",
      "GET",
      "/v1/permissions?page=1",
      message("no query parameters", '"page"'),
    ],
  ])("gets INVALID_QUERY for %s", async (_, method, path, detail) => {
    await refuses(() => bench.api.request(path, { method }), "INVALID_QUERY", detail);
  });
});
