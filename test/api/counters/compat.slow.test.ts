import { beforeEach, describe, expect, it } from "vitest";
import { type Bench, get, type Headers, makeBench, matching, message, post } from "../kits/kit.ts";

let bench: Bench;
beforeEach(() => {
  bench = makeBench();
});

function storedValue(key: string): bigint | undefined {
  return bench.service.counter(key)?.value;
}

/** Status and body as they came. */
async function send(
  path: string,
  body: string | undefined,
  headers: Headers = {},
): Promise<readonly [number, string]> {
  const response = await post(bench, path, body === undefined ? { headers } : { body, headers });
  expect(response.headers.get("content-type")).toBe("application/json");
  expect(response.headers.get("x-request-id")).not.toBeNull();
  return [response.status, await response.text()];
}

async function read(path: string, headers: Headers = {}): Promise<readonly [number, string]> {
  const response = await get(bench, path, headers);
  expect(response.headers.get("content-type")).toBe("application/json");
  return [response.status, await response.text()];
}

const ROUTES = [
  ["/increment", '{"key":"a","value":1}'],
  ["/api/v1/increment", '{"key":"a","value":1}'],
  ["/items", '[{"id":"x","tenant":"a"}]'],
  ["/metrics", '{"labels":["a"],"increment":1}'],
] as const;

describe("a write to a compatibility route (one that mimics another counter API)", () => {
  it.each(ROUTES)(
    "counts once if POST %s is sent twice with the same Idempotency-Key",
    async (path, body) => {
      const headers = { "Idempotency-Key": "k" };
      const first = await post(bench, path, { body, headers });
      const { revision } = bench.service.status();
      const again = await post(bench, path, { body, headers });
      expect([first.status, again.status]).toEqual([200, 200]);
      expect(again.headers.get("idempotency-replayed")).toBe("true");
      expect(bench.service.status().revision).toBe(revision);
    },
  );

  it.each(ROUTES)(
    "accepts JSON with curl's default Content-Type, and with unknown fields, at POST %s",
    async (path, body) => {
      const headers = { "Content-Type": "application/x-www-form-urlencoded" };
      expect((await post(bench, path, { body, headers })).status).toBe(200);
      const more = body.replaceAll("}", ',"at":"2026-11-21"}');
      expect(
        (await post(bench, path, { body: more, headers: { "Content-Type": "text/plain" } })).status,
      ).toBe(200);
    },
  );

  it.each(ROUTES)(
    "is forwarded to the leader by default if a follower receives POST %s",
    async (path, body) => {
      const leader = makeBench();
      const url = "http://127.0.0.1:1";
      bench.service.follow(url, leader.service);
      const response = await post(bench, path, { body });
      expect([response.status, response.headers.get("raftally-forwarded-by")]).toEqual([200, "n1"]);
      expect([leader.service.index, bench.service.index]).toEqual([1, 0]);
      const other = await post(bench, "/v1/counters/a/increment");
      expect([other.status, other.headers.get("location")]).toEqual([307, `${url}/v1/counters/a/increment`]);
    },
  );

  it.each(ROUTES)("gets 503 with Retry-After from POST %s when there is no leader", async (path, body) => {
    bench.service.instead = {
      kind: "failed",
      code: "NO_LEADER",
      detail: "no leader is known",
      retryAfterMs: 500,
    };
    const response = await post(bench, path, { body });
    expect([response.status, response.headers.get("retry-after")]).toEqual([503, "1"]);
    expect(response.headers.get("content-type")).toBe("application/json");
    expect(await response.json()).toMatchObject({ code: "NO_LEADER", outcome: "not-applied" });
  });

  it.each(ROUTES)(
    "is refused by POST %s in each of four cases: an unknown parameter, If-Match, a wrong Content-Type and a foreign origin",
    async (path, body) => {
      expect((await post(bench, `${path}?x=1`, { body })).status).toBe(400);
      expect((await post(bench, path, { body, headers: { "If-Match": '"1"' } })).status).toBe(400);
      expect((await post(bench, path, { body, headers: { "Content-Type": "text/csv" } })).status).toBeOneOf([
        400, 415,
      ]);
      expect((await post(bench, path, { body, headers: { Origin: "https://evil.example" } })).status).toBe(
        403,
      );
      expect(bench.service.index).toBe(0);
    },
  );
});

it("a follower returns the leader's error for a forwarded write in the compatibility route's format", async () => {
  const { api: follower, service } = makeBench({ writes: "forward" });
  service.follow("http://127.0.0.1:1", bench.service);
  const ask = async (path: string, body: string): Promise<readonly [number, unknown]> => {
    const response = await follower.request(path, { method: "POST", body });
    expect(response.headers.get("content-type")).toBe("application/json");
    expect(response.headers.get("raftally-forwarded-by")).toBe("n1");
    return [response.status, await response.json()];
  };
  await bench.service.write({ operation: { kind: "set", key: "full", value: 9_223_372_036_854_775_807n } });
  const error = "The counter is at 9223372036854775807; adding 1 would leave the signed 64-bit range.";
  const about = { code: "COUNTER_OVERFLOW", outcome: "not-applied" };
  expect(await ask("/increment", '{"key":"full","value":1}')).toEqual([409, { error, ...about }]);
  expect(await ask("/api/v1/increment", '{"key":"full","value":1}')).toEqual([
    409,
    { errors: { detail: error }, ...about },
  ]);
  expect(await ask("/metrics", '{"labels":["a"],"increment":2}')).toEqual([200, { a: 2 }]);
});

describe("POST /increment, which mimics another counter API,", () => {
  it("keeps a value beyond 2^53 exact, and responds with the key, value, revision and log index", async () => {
    await send("/increment", '{"key":"a b","value":9007199254740993}');
    expect(await send("/increment", '{"key":"a b","value":-3}')).toEqual([
      200,
      '{"key":"a b","value":9007199254740990,"revision":2,"changed":true,"index":2,"term":3}',
    ]);
  });

  it.each([
    ["a missing body", undefined, 400, "INVALID_BODY", message("key and value without a body")],
    ["malformed JSON", "{", 400, "INVALID_JSON", message("invalid JSON", /(?<=: ).*/)],
    ["an array as the body", "[]", 400, "INVALID_BODY", message("array as body")],
    ["a body without a key", '{"value":1}', 400, "INVALID_BODY", message("missing field", "key")],
    ["a body without a value", '{"key":"a"}', 400, "INVALID_BODY", message("missing field", "value")],
    [
      "a string as the value",
      '{"key":"a","value":"1"}',
      400,
      "INVALID_BODY",
      message("string as integer", "value", '"1"'),
    ],
    [
      "a fractional value",
      '{"key":"a","value":1.5}',
      400,
      "INVALID_BODY",
      message("not an integer", "value", "1.5"),
    ],
    ["a numeric key", '{"key":7,"value":1}', 400, "INVALID_BODY", message("not a string", "key", "7")],
    ["an empty key", '{"key":"","value":1}', 400, "INVALID_KEY", /^key must not be empty/],
  ])("responds with 400 to %s", async (_, body, status, code, error) => {
    const [given, text] = await send("/increment", body);
    expect(given).toBe(status);
    const answer = JSON.parse(text) as Record<string, unknown>;
    expect(Object.keys(answer)).toEqual(["error", "code", "outcome"]);
    expect(answer).toMatchObject({
      error: matching(error),
      code,
      outcome: "not-applied",
    });
  });

  it("responds with 409 COUNTER_OVERFLOW to an increment of a counter at the 64-bit maximum", async () => {
    await send("/increment", '{"key":"a","value":9223372036854775807}');
    const [status, text] = await send("/increment", '{"key":"a","value":1}');
    expect([status, JSON.parse(text)]).toEqual([409, expect.objectContaining({ code: "COUNTER_OVERFLOW" })]);
  });
});

describe("/api/v1/increment, which mimics another counter API,", () => {
  it("adds to a counter and reads it back, and reads a missing counter as 0", async () => {
    expect(await send("/api/v1/increment", '{"key":"a/b","value":5}')).toEqual([200, '{"data":{"value":5}}']);
    expect(await read("/api/v1/increment/a%2Fb")).toEqual([200, '{"data":{"value":5}}']);
    expect(await read("/api/v1/increment/unknown")).toEqual([200, '{"data":{"value":0}}']);
    await get(bench, "/api/v1/increment/a%2Fb?consistency=stale&minIndex=3");
    expect(bench.service.reads.at(-1)).toMatchObject({ consistency: "stale", minIndex: 3 });
  });

  it("responds with 422 and an error for each field if key and value are missing or have the wrong type", async () => {
    const refusal = async (body: string): Promise<unknown> => {
      const [status, text] = await send("/api/v1/increment", body);
      expect(status).toBe(422);
      return JSON.parse(text);
    };
    expect(await refusal('{"key":5,"value":"x"}')).toEqual({
      errors: {
        key: [message("not a string", "key", 5)],
        value: [message("string as integer", "value", '"x"')],
      },
    });
    expect(await refusal("{}")).toEqual({
      errors: { key: [message("missing field", "key")], value: [message("missing field", "value")] },
    });
    expect(await refusal("3")).toEqual({ errors: { body: [message("scalar as body", 3)] } });
    expect(bench.service.index).toBe(0);
  });

  it("responds to malformed JSON with 400 and errors.detail, to an undecodable key in the path with 400, and to a missing one with 404", async () => {
    const [status, text] = await send("/api/v1/increment", "{");
    expect(status).toBe(400);
    expect(JSON.parse(text)).toMatchObject({ errors: { detail: expect.any(String) }, code: "INVALID_JSON" });
    expect((await read("/api/v1/increment/%ff"))[0]).toBe(400);
    expect((await get(bench, "/api/v1/increment/")).status).toBe(404);
  });
});

describe("/items, which mimics an API that counts distinct items per tenant,", () => {
  it("counts each item ID once per tenant, even if one request repeats it", async () => {
    const body =
      '[{"id":"x","tenant":"acme"},{"id":"y","tenant":"acme"},{"id":"x","tenant":"globex"},{"id":"x","tenant":"acme"}]';
    expect(await send("/items", body)).toEqual([
      200,
      '{"received":4,"counted":3,"counts":{"acme":2,"globex":1},"index":1,"term":3}',
    ]);
    expect(await send("/items", '[{"id":"y","tenant":"acme"},{"id":"z","tenant":"acme"}]')).toEqual([
      200,
      '{"received":2,"counted":1,"counts":{"acme":3},"index":2,"term":3}',
    ]);
    expect(await read("/items/acme/count")).toEqual([200, '{"count":3}']);
    expect(await read("/items/nobody/count")).toEqual([200, '{"count":0}']);
    expect(storedValue("items:acme")).toBe(3n);
    // It is the `once` of the counter's own route.
    const same = await post(bench, "/v1/counters/items:acme/increment", { body: '{"once":"x"}' });
    expect(await same.json()).toMatchObject({ changed: false, value: 3 });
  });

  it('counts the numeric ID 17 and the string ID "17" as one item', async () => {
    await send(
      "/items",
      '[{"id":17,"tenant":"a"},{"id":"17","tenant":"a"},{"id":9007199254740993,"tenant":"a"}]',
    );
    expect(storedValue("items:a")).toBe(2n);
    const again = await send("/items", '[{"id":"9007199254740993","tenant":"a"}]');
    expect(JSON.parse(again[1])).toMatchObject({ counted: 0 });
  });

  it("accepts tenant names with special characters, and __proto__", async () => {
    await send("/items", '[{"id":"x","tenant":"a/b c:ü"},{"id":"x","tenant":"__proto__"}]');
    expect(await read("/items/a%2Fb%20c%3A%C3%BC/count")).toEqual([200, '{"count":1}']);
    expect(await read("/items/__proto__/count")).toEqual([200, '{"count":1}']);
  });

  it("accepts an empty list without a write, even while there is no leader", async () => {
    bench.service.instead = { kind: "failed", code: "NO_LEADER", detail: "none", retryAfterMs: 1 };
    expect(await send("/items", "[]")).toEqual([200, '{"received":0,"counted":0,"counts":{}}']);
  });

  it("counts no item of a request if one counter would overflow", async () => {
    await bench.service.write({
      operation: { kind: "set", key: "items:full", value: 9_223_372_036_854_775_807n },
    });
    const [status, text] = await send("/items", '[{"id":"x","tenant":"a"},{"id":"x","tenant":"full"}]');
    expect(status).toBe(409);
    expect(JSON.parse(text)).toMatchObject({ code: "COUNTER_OVERFLOW", position: 1 });
    expect(storedValue("items:a")).toBeUndefined();
  });

  it("accepts 1,000 items, and refuses 1,001", async () => {
    const items = (count: number): string =>
      JSON.stringify(Array.from({ length: count }, (_, n) => ({ id: n, tenant: `t${n % 3}` })));
    const [status, text] = await send("/items", items(1_001));
    expect(status).toBe(400);
    expect(JSON.parse(text)).toMatchObject({
      error: message("too many items", "1000", "1001"),
      code: "INVALID_BATCH",
    });
    expect(bench.service.index).toBe(0);
    expect(JSON.parse((await send("/items", items(1_000)))[1])).toMatchObject({
      counted: 1_000,
      counts: { t0: 334, t1: 333, t2: 333 },
    });
  });

  it.each([
    ["a single item that is not in a list", '{"id":"x","tenant":"a"}', message("object as list body")],
    ["an item that is a string", '["x"]', message("string as object", "[0]", '"x"')],
    [
      "a second item without an ID",
      '[{"id":"x","tenant":"a"},{"tenant":"a"}]',
      message("missing field", "[1].id"),
    ],
    ["a fractional item ID", '[{"id":1.5,"tenant":"a"}]', message("invalid item ID", "[0].id", "1.5")],
    ["a null item ID", '[{"id":null,"tenant":"a"}]', message("invalid item ID", "[0].id", "null")],
    ["an empty item ID", '[{"id":"","tenant":"a"}]', /^\[0\]\.id must not be empty/],
    ["an item without a tenant", '[{"id":"x"}]', message("missing field", "[0].tenant")],
    ["a numeric tenant", '[{"id":"x","tenant":7}]', message("not a string", "[0].tenant", "7")],
    ["an empty tenant", '[{"id":"x","tenant":""}]', "[0].tenant must not be empty"],
    [
      "a tenant name of 507 characters",
      `[{"id":"x","tenant":"${"a".repeat(507)}"}]`,
      message("long tenant", "[0].tenant", "512"),
    ],
  ])("refuses the whole request with 400 for %s", async (_, body, error) => {
    const [status, text] = await send("/items", body);
    expect(status).toBe(400);
    expect(JSON.parse(text)).toMatchObject({
      error: matching(error),
      outcome: "not-applied",
    });
    expect(bench.service.index).toBe(0);
  });

  it("answers /items/TENANT/count with 400 for an overlong tenant, 404 for an empty one, and 405 for POST", async () => {
    expect((await read(`/items/${"a".repeat(507)}/count`))[0]).toBe(400);
    expect((await get(bench, "/items//count")).status).toBe(404);
    expect((await post(bench, "/items/a/count")).status).toBe(405);
  });
});

describe("the counters (labels) that a request names at /metrics, which mimics another counter API,", () => {
  it("are incremented together, and returned with their new values", async () => {
    expect(await send("/metrics", '{"labels":["a","b"],"increment":5}')).toEqual([200, '{"a":5,"b":5}']);
    expect(await send("/metrics", '{"labels":["b","__proto__","b"],"increment":-2}')).toEqual([
      200,
      '{"b":1,"__proto__":-2}',
    ]);
    expect(storedValue("b")).toBe(1n);
  });

  it.each([
    ["the body is missing", undefined],
    ["the JSON is malformed", "{"],
    ["the body is an array", "[]"],
    ["the increment is missing", '{"labels":["a"]}'],
    ["the labels field is missing", '{"increment":1}'],
    ["the label list is empty", '{"labels":[],"increment":1}'],
    ["the labels field is a string", '{"labels":"a","increment":1}'],
    ["a label is a number", '{"labels":["a",5],"increment":1}'],
    ["a label is empty", '{"labels":["a",""],"increment":1}'],
    ["the increment is a string", '{"labels":["a"],"increment":"1"}'],
    ["the increment is fractional", '{"labels":["a"],"increment":1.5}'],
    ["the increment exceeds 64 bits", '{"labels":["a"],"increment":9223372036854775808}'],
    ["there are 1,001 labels", JSON.stringify({ labels: Array(1_001).fill("a"), increment: 1 })],
  ])("are not incremented, and the response is 400, if %s", async (_, body) => {
    expect(await send("/metrics", body)).toEqual([400, '{"error":"Invalid Request"}']);
    expect(bench.service.index).toBe(0);
  });

  it("are returned by /metrics/query in the requested order, without those that do not exist", async () => {
    await send("/metrics", '{"labels":["a","b","c*"],"increment":1}');
    expect(await read("/metrics/query?expression=c*,nope,a")).toEqual([200, '{"c*":1,"a":1}']);
    // As URLSearchParams and others send it.
    expect(await read("/metrics/query?expression=a%2Cb%2Ca")).toEqual([200, '{"a":1,"b":1}']);
    expect(await read("/metrics/query?expression=nope")).toEqual([404, '{"error":"not found"}']);
    expect(await read("/metrics/query?expression=")).toEqual([404, '{"error":"not found"}']);
    expect(await read("/metrics/query")).toEqual([400, '{"error":"Invalid Request"}']);
    expect(await read("/metrics/query?expression=%ff")).toEqual([400, '{"error":"Invalid Request"}']);
  });
});

describe("GET /metrics", () => {
  const PROMETHEUS =
    "application/openmetrics-text;version=1.0.0;q=0.5,application/openmetrics-text;version=0.0.1;q=0.4," +
    "text/plain;version=0.0.4;q=0.3,*/*;q=0.2";

  it.each([
    "application/json",
    "application/json, text/plain, */*",
    "text/plain;q=0.5, Application/JSON;q=0.9",
  ])("returns all counters as JSON for Accept: %s", async (accept) => {
    await send("/metrics", '{"labels":["b","a"],"increment":1}');
    const response = await get(bench, "/metrics?minIndex=1", { Accept: accept });
    expect(await response.text()).toBe('{"a":1,"b":1}');
    expect(response.headers.get("content-type")).toBe("application/json");
    expect(response.headers.get("vary")).toBe("Accept");
    expect(response.headers.get("link")).toBeNull();
  });

  it.each([
    ["a request without an Accept header", undefined],
    ["Accept: */*", "*/*"],
    ["Accept: text/plain", "text/plain"],
    ["Accept: text/html, */*;q=0.1", "text/html, */*;q=0.1"],
    ["the Accept header that Prometheus sends", PROMETHEUS],
    ["Accept: application/json;q=0", "application/json;q=0"],
  ])("returns the Prometheus text format for %s", async (_, accept) => {
    const response = await get(bench, "/metrics", accept === undefined ? {} : { Accept: accept });
    expect(response.status).toBe(200);
    expect(response.headers.get("content-type")).toMatch(/^text\/plain; version=0\.0\.4/);
    expect(response.headers.get("vary")).toBe("Accept");
    expect(await response.text()).toMatch(/^# HELP /m);
  });

  it("returns the first 1,000 counters as JSON, with a Link header to the next page", async () => {
    const labels = Array.from({ length: 1_001 }, (_, n) => `k${String(n).padStart(4, "0")}`);
    await send("/metrics", JSON.stringify({ labels: labels.slice(0, 1_000), increment: 1 }));
    await send("/metrics", JSON.stringify({ labels: labels.slice(1_000), increment: 1 }));
    const response = await get(bench, "/metrics", { Accept: "application/json" });
    expect(Object.keys((await response.json()) as object)).toEqual(labels.slice(0, 1_000));
    const [, next = ""] = /^<(.*)>; rel="next"$/.exec(response.headers.get("link") ?? "") ?? [];
    expect(await (await get(bench, next)).json()).toMatchObject({ counters: [{ key: "k1000", value: 1 }] });
  });

  it("is still served after more requests than the node's rate limit allows", async () => {
    const limited = makeBench({ rateLimit: { requests: 1, seconds: 60 } });
    for (let n = 0; n < 3; n++) expect((await get(limited, "/metrics")).status).toBe(200);
  });
});
