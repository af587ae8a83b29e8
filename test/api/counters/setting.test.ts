import { beforeEach, describe, expect, it } from "vitest";
import {
  type Bench,
  expectRefusal,
  GOT,
  get,
  type Headers,
  INCREMENT,
  makeBench,
  message,
  post,
} from "../kits/kit.ts";

const HITS = "/v1/counters/hits";
const ALLOCATE = `${HITS}/allocate`;

let bench: Bench;
beforeEach(() => {
  bench = makeBench();
});

async function send(
  method: "PUT" | "DELETE",
  body: string | undefined,
  headers: Headers = {},
): Promise<Response> {
  const type: Headers = body === undefined ? {} : { "Content-Type": "application/json" };
  const init: RequestInit = { method, headers: { ...type, ...headers } };
  if (body !== undefined) init.body = body;
  return bench.api.request(HITS, init);
}

function put(value: number | bigint, headers: Headers = {}): Promise<Response> {
  return send("PUT", `{"value":${value}}`, headers);
}

function remove(headers: Headers = {}): Promise<Response> {
  return send("DELETE", undefined, headers);
}

describe("a change that adds nothing to a counter that does not exist", () => {
  it.each([
    ["an increment by 0", '{"by":0}'],
    ["a decrement that is clamped at a minimum of 0", '{"by":-1,"min":0,"onLimit":"saturate"}'],
  ])("creates no counter and returns no ETag for %s", async (_, body) => {
    const response = await post(bench, INCREMENT, { body });
    expect(await response.json()).toMatchObject({ value: 0, revision: 0, changed: false });
    expect(response.headers.get("etag")).toBeNull();
    expect(bench.service.counter("hits")).toBeUndefined();
  });
});

describe("setting a counter", () => {
  it("stores a value beyond 2^53 exactly, and responds with the value, revision and ETag", async () => {
    const response = await put(9_007_199_254_740_993n);
    expect(response.status).toBe(200);
    expect(response.headers.get("etag")).toBe('"1"');
    expect(await response.text()).toBe(
      '{"key":"hits","value":9007199254740993,"revision":1,"changed":true,"index":1,"term":3}',
    );
    expect(await (await put(9_007_199_254_740_993n)).json()).toMatchObject({ changed: false, revision: 1 });
    const text = await put(0, { Accept: "text/plain" });
    expect(await text.text()).toBe("0\n");
  });

  it.each([
    ["the body is missing", undefined, "INVALID_BODY", message("set without a body")],
    ["the value is missing", "{}", "INVALID_BODY", message("missing field", "value")],
    ["the value is a string", '{"value":"5"}', "INVALID_BODY", message("string as integer", "value", '"5"')],
    ["the value is fractional", '{"value":1.5}', "INVALID_BODY", message("not an integer", "value", "1.5")],
    [
      "the value exceeds 64 bits",
      '{"value":9223372036854775808}',
      "INVALID_BODY",
      message("out of range", "value", "-9223372036854775808", "9223372036854775807", "9223372036854775808"),
    ],
    [
      "the body has the unknown field ifRevision",
      '{"value":1,"ifRevision":2}',
      "INVALID_BODY",
      message("unknown field", '"ifRevision"', "value, withoutHolds, expires, per, zone, anchor, at"),
    ],
    [
      "the body has the value field twice",
      '{"value":1,"value":2}',
      "INVALID_JSON",
      message("repeated field", '"value"'),
    ],
  ] as const)("is refused and writes nothing if %s", async (_, body, code, detail) => {
    await expectRefusal(await send("PUT", body), code, detail);
    expect(bench.service.index).toBe(0);
  });

  it("is not applied again when it is retried with the same idempotency key after an increment", async () => {
    const headers = { "Idempotency-Key": "reset-1" };
    await put(5, headers);
    await post(bench, INCREMENT);
    const again = await put(5, headers);
    expect(again.headers.get("idempotency-replayed")).toBe("true");
    expect(bench.service.counter("hits")?.value).toBe(6n);
    await expectRefusal(await put(7, headers), "IDEMPOTENCY_KEY_REUSED");
  });

  it("succeeds only if If-Match has the current ETag, and otherwise gets 412", async () => {
    await post(bench, INCREMENT);
    const etag = (await get(bench, HITS)).headers.get("etag") ?? "";
    await post(bench, INCREMENT);
    const late = await put(9, { "If-Match": etag });
    const detail = "The counter is at revision 2, but was expected at 1.";
    await expectRefusal(late, "REVISION_MISMATCH", detail);
    expect(late.status).toBe(412);
    expect((await put(9, { "If-Match": '"2"' })).headers.get("etag")).toBe('"3"');
  });

  it("requires an existing counter with If-Match: *, and a missing one with If-None-Match: *", async () => {
    const absent = await put(1, { "If-Match": "*" });
    await expectRefusal(absent, "REVISION_MISMATCH", "The counter does not exist, but was expected to.");
    expect((await put(1, { "If-None-Match": "*" })).status).toBe(200);
    await expectRefusal(await put(2, { "If-None-Match": "*" }), "REVISION_MISMATCH");
    expect((await put(3, { "If-Match": " * " })).status).toBe(200);
    expect(bench.service.counter("hits")?.value).toBe(3n);
  });
});

describe("deleting a counter", () => {
  it("removes the counter and its deduplication IDs, and returns the revision of the deletion without an ETag", async () => {
    await post(bench, INCREMENT, { body: '{"once":"ann"}' });
    const response = await remove();
    expect(response.headers.get("etag")).toBeNull();
    expect(await response.text()).toBe(
      '{"key":"hits","value":0,"revision":2,"changed":true,"index":2,"term":3}',
    );
    expect((await get(bench, HITS)).status).toBe(404);
    expect(await (await post(bench, INCREMENT, { body: '{"once":"ann"}' })).json()).toMatchObject({
      value: 1,
    });
  });

  it("changes nothing if the counter is missing, and gets REVISION_MISMATCH if If-Match does not match", async () => {
    expect(await (await remove()).json()).toMatchObject({ changed: false, revision: 0 });
    await expectRefusal(await remove({ "If-Match": "*" }), "REVISION_MISMATCH");
    await post(bench, INCREMENT);
    await expectRefusal(await remove({ "If-Match": '"7"' }), "REVISION_MISMATCH");
    expect((await remove({ "If-Match": '"1"' })).status).toBe(200);
  });

  it.each([
    ["{}", "application/json"],
    [" {\r\n}\n", "application/json; charset=utf-8"],
    ["{}", "application/x-www-form-urlencoded"],
  ])("accepts the empty object %j as %s", async (body, type) => {
    await post(bench, INCREMENT);
    expect((await send("DELETE", body, { "Content-Type": type })).status).toBe(200);
    expect(bench.service.counter("hits")).toBeUndefined();
  });

  it("is refused with a body or with If-None-Match", async () => {
    await post(bench, INCREMENT);
    await expectRefusal(
      await send("DELETE", '{"ifRevision":7}'),
      "INVALID_BODY",
      message("deleting with a body"),
    );
    const none = await remove({ "If-None-Match": "*" });
    await expectRefusal(none, "INVALID_HEADER", message("deleting with If-None-Match"));
    expect(bench.service.counter("hits")?.value).toBe(1n);
  });
});

describe("a conditional write", () => {
  it.each([
    ["is a weak ETag", 'W/"2"'],
    ["lists two ETags", '"1", "2"'],
    ["is unquoted", "2"],
    ["has revision 0", '"0"'],
    ["has a leading zero", '"02"'],
    ["is not numeric", '"abc"'],
    ["is empty", ""],
    ["has revision 2^53, which is too large", '"9007199254740992"'],
    ["lists an ETag and *", '"1" , *'],
  ])("gets INVALID_HEADER if If-Match %s", async (_, value) => {
    await post(bench, INCREMENT);
    const wanted = message("invalid If-Match", GOT);
    await expectRefusal(await put(5, { "If-Match": value }), "INVALID_HEADER", wanted);
    expect(bench.service.counter("hits")?.value).toBe(1n);
  });

  it("is refused with both If-Match and If-None-Match, or with a revision in If-None-Match", async () => {
    const both = await put(5, { "If-Match": '"1"', "If-None-Match": "*" });
    await expectRefusal(both, "INVALID_HEADER", message("both conditions"));
    const tag = await put(5, { "If-None-Match": '"1"' });
    await expectRefusal(tag, "INVALID_HEADER", message("invalid If-None-Match"));
  });

  it.each([INCREMENT, ALLOCATE, "/v1/batch", "/v1/sessions"])(
    "is refused on %s, which does not support conditional headers",
    async (path) => {
      const response = await post(bench, path, { headers: { "If-Match": '"1"' } });
      await expectRefusal(response, "INVALID_HEADER", message("condition on another route", "if-match"));
    },
  );
});

it("a follower forwards If-Match and If-None-Match to the leader with the write", async () => {
  const { api: follower, service } = makeBench({ writes: "forward" });
  service.follow("http://127.0.0.1:1", bench.service);
  const ask = async (method: string, headers: Headers): Promise<number> => {
    const body = method === "PUT" ? '{"value":1}' : null;
    const type: Headers = body === null ? {} : { "Content-Type": "application/json" };
    return (await follower.request(HITS, { method, headers: { ...type, ...headers }, body })).status;
  };
  expect(await ask("PUT", { "If-Match": "*" })).toBe(412);
  expect(await ask("PUT", { "If-None-Match": "*" })).toBe(200);
  expect(await ask("PUT", { "If-None-Match": "*" })).toBe(412);
  expect(await ask("DELETE", { "If-Match": '"7"' })).toBe(412);
  expect(await ask("DELETE", { "If-Match": '"1"' })).toBe(200);
});

describe("allocating a range of numbers", () => {
  it("returns the numbers after the counter's value, starting at 1 for a new counter", async () => {
    const first = await post(bench, ALLOCATE, { body: '{"count":100}' });
    expect(first.headers.get("etag")).toBe('"1"');
    expect(await first.text()).toBe(
      '{"key":"hits","from":1,"to":100,"count":100,"value":100,"revision":1,"index":1,"term":3}',
    );
    const second = await post(bench, ALLOCATE, { body: '{"count":1}' });
    expect(await second.json()).toMatchObject({ from: 101, to: 101, value: 101 });
  });

  it("returns the original range for a retry with the same idempotency key, even after another allocation", async () => {
    const headers = { "Idempotency-Key": "k" };
    const first = await (await post(bench, ALLOCATE, { body: '{"count":3}', headers })).json();
    await post(bench, ALLOCATE, { body: '{"count":3}' });
    const again = await post(bench, ALLOCATE, { body: '{"count":3}', headers });
    expect(again.headers.get("idempotency-replayed")).toBe("true");
    expect(first).toMatchObject({ from: 1, to: 3 });
    expect(await again.json()).toMatchObject({ from: 1, to: 3, value: 3 });
  });

  it("counts on from a negative value, can end at the 64-bit maximum, and gets COUNTER_OVERFLOW beyond it", async () => {
    await put(-5);
    expect(await (await post(bench, ALLOCATE, { body: '{"count":10}' })).json()).toMatchObject({
      from: -4,
      to: 5,
    });
    await put(9_223_372_036_854_775_805n);
    const last = await post(bench, ALLOCATE, { body: '{"count":2}' });
    expect(await last.text()).toContain('"from":9223372036854775806,"to":9223372036854775807,');
    await expectRefusal(await post(bench, ALLOCATE, { body: '{"count":1}' }), "COUNTER_OVERFLOW");
  });

  it("is refused as a whole if the range would exceed max", async () => {
    await post(bench, ALLOCATE, { body: '{"count":8,"max":10}' });
    await expectRefusal(await post(bench, ALLOCATE, { body: '{"count":3,"max":10}' }), "LIMIT_REACHED");
    expect((await post(bench, ALLOCATE, { body: '{"count":2,"max":10}' })).status).toBe(200);
  });

  it.each([
    ["a missing body", undefined, message("allocate without a body")],
    ["a body without a count", "{}", message("missing field", "count")],
    ["a count of 0", '{"count":0}', message("out of range", "count", "1", "1000000000", "0")],
    [
      "a count above one billion",
      '{"count":1000000001}',
      message("out of range", "count", "1", "1000000000", "1000000001"),
    ],
    ["a negative count", '{"count":-1}', message("out of range", "count", "1", "1000000000", "-1")],
    [
      'the unknown field "by"',
      '{"count":1,"by":1}',
      message("unknown field", '"by"', "count, max, event, per, zone, anchor, at"),
    ],
  ])("gets INVALID_BODY for %s", async (_, body, detail) => {
    const response = await post(bench, ALLOCATE, body === undefined ? {} : { body });
    await expectRefusal(response, "INVALID_BODY", detail);
  });
});

describe("onLimit, which selects whether an increment beyond min or max is refused or clamped,", () => {
  it("adds only what fits below max if it is saturate, and the response has the applied amount", async () => {
    await put(8);
    const some = await post(bench, INCREMENT, { body: '{"by":5,"max":10,"onLimit":"saturate"}' });
    expect(await some.text()).toBe(
      '{"key":"hits","value":10,"revision":2,"changed":true,"applied":2,"index":2,"term":3}',
    );
    const none = await post(bench, INCREMENT, { body: '{"by":5,"max":10,"onLimit":"saturate"}' });
    expect(await none.json()).toMatchObject({ value: 10, changed: false, applied: 0 });
  });

  it("defaults to reject, so a retry that omits it is replayed under the same idempotency key", async () => {
    const headers = { "Idempotency-Key": "k" };
    const given = await post(bench, INCREMENT, { body: '{"by":5,"max":1,"onLimit":"reject"}', headers });
    await expectRefusal(given, "LIMIT_REACHED");
    const left = await post(bench, INCREMENT, { body: '{"by":5,"max":1}', headers });
    expect(left.headers.get("idempotency-replayed")).toBe("true");
    expect((await post(bench, INCREMENT, { body: '{"onLimit":"reject"}' })).status).toBe(200);
  });

  it("clamps only its own operation of a batch if it is saturate", async () => {
    const operations = '[{"key":"a","by":7,"max":5,"onLimit":"saturate"},{"key":"b"}]';
    const response = await post(bench, "/v1/batch", { body: `{"operations":${operations}}` });
    expect(await response.text()).toContain(
      '"results":[{"key":"a","value":5,"revision":1,"changed":true,"applied":5},{"key":"b","value":1,',
    );
  });

  it.each([
    [
      "saturate with neither min nor max",
      '{"onLimit":"saturate"}',
      "onLimit",
      "saturate without a limit",
      [],
    ],
    ["the unknown mode clamp", '{"max":1,"onLimit":"clamp"}', "onLimit", "unknown onLimit", ['"clamp"']],
    ["a boolean", '{"max":1,"onLimit":true}', "onLimit", "onLimit that is not a string", ["true"]],
    ["saturate with min above max", '{"min":2,"max":1,"onLimit":"saturate"}', "min", "min above max", ["2"]],
  ])("gets INVALID_BODY, alone or in a batch, if it is %s", async (_, body, field, name, values) => {
    await expectRefusal(
      await post(bench, INCREMENT, { body }),
      "INVALID_BODY",
      message(name, field, ...values),
    );
    const batch = `{"operations":[{"key":"a"},{"key":"a",${body.slice(1)}]}`;
    const within = await post(bench, "/v1/batch", { body: batch });
    const problem = await expectRefusal(
      within,
      "INVALID_BODY",
      message(name, `operations[1].${field}`, ...values),
    );
    expect(problem["position"]).toBe(1);
  });
});
