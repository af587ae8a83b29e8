import { beforeEach, describe, expect, it } from "vitest";
import { type Bench, expectRefusal, GOT, get, INCREMENT, makeBench, message, post } from "../kits/kit.ts";

const HITS = "/v1/counters/hits";
const START = Date.parse("2030-01-31T12:00:00Z");

let bench: Bench;
beforeEach(() => {
  bench = makeBench();
  bench.service.time = START;
});

function increment(body: object, headers = {}) {
  return post(bench, INCREMENT, { body: JSON.stringify(body), headers });
}

function put(path: string, body: object, headers = {}) {
  const init = { method: "PUT", headers: { "Content-Type": "application/json", ...headers } };
  return bench.api.request(path, { ...init, body: JSON.stringify(body) });
}

const MINUTE_LATER = "2030-01-31T12:01:00.000Z";

describe("a counter with an expiry", () => {
  it("starts its TTL at the first increment, and restarts from 0 once it has expired", async () => {
    expect(await (await increment({ expires: "1m" })).json()).toMatchObject({
      value: 1,
      expiresAt: MINUTE_LATER,
    });
    bench.service.time += 59_999;
    expect(await (await increment({ expires: "1m" })).json()).toMatchObject({
      value: 2,
      expiresAt: MINUTE_LATER,
    });
    expect(await (await get(bench, HITS)).json()).toMatchObject({ value: 2, expiresAt: MINUTE_LATER });
    bench.service.time += 1;
    const next = await (await increment({ expires: "1m" })).json();
    expect(next).toMatchObject({ value: 1, expiresAt: "2030-01-31T12:02:00.000Z" });
  });

  it("does not expire while increments with renew keep extending its TTL", async () => {
    for (let minute = 1; minute <= 5; minute++) {
      const body = await (await increment({ expires: "90s", renew: true })).json();
      expect(body).toMatchObject({ value: minute });
      bench.service.time += 60_000;
    }
  });

  it("loses its TTL when PUT sets its value, unless the request keeps the TTL or names a new expiry", async () => {
    await increment({ expires: "1m" });
    expect(await (await put(HITS, { value: 5, expires: "keep" })).json()).toMatchObject({
      expiresAt: MINUTE_LATER,
    });
    expect(await (await put(HITS, { value: 5 })).json()).not.toHaveProperty("expiresAt");
    const moment = "2031-01-01T01:00:00+01:00";
    const set = await (await put(HITS, { value: 5, expires: moment })).json();
    expect(set).toMatchObject({ changed: true, expiresAt: "2031-01-01T00:00:00.000Z" });
  });
});

describe("an increment beyond max on a counter with a TTL", () => {
  it("is refused with the remaining amount, and with Retry-After until the expiry", async () => {
    await increment({ by: 8, max: 10, expires: "1m" });
    bench.service.time += 15_500;
    const refused = await increment({ by: 3, max: 10, expires: "1m" });
    expect(refused.headers.get("retry-after")).toBe("45");
    const problem = await expectRefusal(refused, "LIMIT_REACHED");
    expect(problem).toMatchObject({ value: 8, remaining: 2, expiresAt: MINUTE_LATER, retryAfterMs: 44_500 });
  });

  it("gets no Retry-After if the counter turns out to have no TTL, because waiting would not help", async () => {
    await increment({ by: 8 });
    const refused = await increment({ by: 3, max: 10 });
    expect(refused.headers.get("retry-after")).toBeNull();
    const problem = await expectRefusal(refused, "LIMIT_REACHED");
    expect(problem).toMatchObject({ value: 8, remaining: 2 });
    expect(problem).not.toHaveProperty("expiresAt");
  });

  it("is also refused with Retry-After when it is a range allocation or part of a batch", async () => {
    await increment({ by: 8, expires: "1m" });
    for (const [path, body] of [
      ["/v1/counters/hits/allocate", { count: 3, max: 10 }],
      ["/v1/batch", { operations: [{ key: "other" }, { key: "hits", by: 3, max: 10 }] }],
    ] as const) {
      const refused = await post(bench, path, { body: JSON.stringify(body) });
      expect(refused.headers.get("retry-after")).toBe("60");
      const problem = await expectRefusal(refused, "LIMIT_REACHED");
      expect(problem).toMatchObject({ value: 8, remaining: 2, expiresAt: MINUTE_LATER });
    }
  });

  it("is refused with the exact current value in the response, even beyond 2^53", async () => {
    await post(bench, INCREMENT, { body: '{"by":9007199254740993}' });
    const text = await (await post(bench, INCREMENT, { body: '{"max":9007199254740993}' })).text();
    expect(text).toContain('"value":9007199254740993,"remaining":0');
  });

  it("succeeds when it is retried with the same idempotency key after the expiry", async () => {
    const headers = { "Idempotency-Key": "call-1" };
    await increment({ max: 1, expires: "1m" });
    const first = await increment({ max: 1, expires: "1m" }, headers);
    expect(first.status).toBe(409);
    bench.service.time += 59_000;
    const second = await increment({ max: 1, expires: "1m" }, headers);
    expect([second.headers.get("idempotency-replayed"), second.headers.get("retry-after")]).toEqual([
      "true",
      "1",
    ]);
    bench.service.time += 1_000;
    for (const replayed of [null, "true"]) {
      const done = await increment({ max: 1, expires: "1m" }, headers);
      expect([done.status, done.headers.get("idempotency-replayed")]).toEqual([200, replayed]);
    }
    expect(bench.service.counter("hits")).toMatchObject({ value: 1n });
  });
});

describe("a sum", () => {
  it("grouped by key segment reports expiresAt for a group of one expiring counter, but not for a group of two", async () => {
    for (const key of ["hits", "hits:a", "hits:b"])
      await post(bench, `/v1/counters/${key}/increment`, { body: '{"expires":"1m"}' });
    const { groups } = (await (await get(bench, "/v1/sum?depth=1")).json()) as { groups: object[] };
    expect(groups).toEqual([
      { prefix: "hits", sum: 1, counters: 1, expiresAt: MINUTE_LATER },
      { prefix: "hits:", sum: 2, counters: 2 },
    ]);
  });
});

describe("the expiry of a counter", () => {
  it("gets a new revision when it is set or removed, and a change with an outdated If-Match gets REVISION_MISMATCH", async () => {
    await increment({});
    const given = await put(`${HITS}/expiry`, { expires: "1m" });
    expect(given.headers.get("etag")).toBe('"2"');
    expect(await given.json()).toMatchObject({ value: 1, changed: true, expiresAt: MINUTE_LATER });
    await expectRefusal(
      await put(`${HITS}/expiry`, { expires: "2m" }, { "If-Match": '"1"' }),
      "REVISION_MISMATCH",
    );
    const taken = await (await put(`${HITS}/expiry`, { expires: "never" })).json();
    expect(taken).toMatchObject({ revision: 3, changed: true });
    expect(taken).not.toHaveProperty("expiresAt");
  });

  it("cannot be set on a missing counter", async () => {
    await expectRefusal(await put(`${HITS}/expiry`, { expires: "1m" }), "COUNTER_NOT_FOUND");
  });

  it("can be set by an operation of a batch", async () => {
    const operations = [
      { key: "a", expires: "1m" },
      { op: "set", key: "b", value: 4 },
      { op: "expire", key: "b", expires: "1m" },
    ];
    const done = await post(bench, "/v1/batch", { body: JSON.stringify({ operations }) });
    const expiring = { value: 4, revision: 2, expiresAt: MINUTE_LATER };
    expect(await done.json()).toMatchObject({
      results: [{ expiresAt: MINUTE_LATER }, { key: "b" }, expiring],
    });
  });
});

describe("a hold (a temporary increment)", () => {
  const order = { by: -2, min: 0, once: "order-1", hold: "15m" };
  const settle = (how: "confirm" | "release", once: string) =>
    post(bench, `${HITS}/${how}`, { body: JSON.stringify({ once }) });

  beforeEach(async () => {
    await increment({ by: 3 });
    expect(await (await increment(order)).json()).toMatchObject({ value: 1, changed: true });
  });

  it("is undone when it expires, which frees its amount for another hold", async () => {
    bench.service.time += 899_999;
    expect(await (await increment(order)).json()).toMatchObject({ value: 1, changed: false });
    await expectRefusal(await increment({ ...order, once: "order-2" }), "LIMIT_REACHED");
    bench.service.time += 1;
    await expectRefusal(await settle("confirm", "order-1"), "HOLD_NOT_FOUND");
    expect(await (await increment({ ...order, once: "order-2" })).json()).toMatchObject({
      value: 1,
      changed: true,
    });
  });

  it("is permanent once it is confirmed, and a second confirm changes nothing", async () => {
    for (const changed of [true, false])
      expect(await (await settle("confirm", "order-1")).json()).toMatchObject({ value: 1, changed });
    bench.service.time += 900_000;
    await expectRefusal(await increment(order), "EVENT_CONFLICT");
    expect(bench.service.counter("hits")).toMatchObject({ value: 1n });
    await expectRefusal(await settle("release", "order-1"), "HOLD_NOT_FOUND", /was confirmed/);
  });

  it("becomes permanent when its ID is counted again without a hold", async () => {
    const { hold: _, ...forGood } = order;
    expect(await (await increment(forGood)).json()).toMatchObject({ value: 1, changed: true, applied: -2 });
    bench.service.time += 900_000;
    expect(await (await increment(forGood)).json()).toMatchObject({ value: 1, changed: false });
  });

  it("is undone by a release, and a second release changes nothing", async () => {
    for (const changed of [true, false])
      expect(await (await settle("release", "order-1")).json()).toMatchObject({ value: 3, changed });
    await expectRefusal(await settle("confirm", "order-1"), "HOLD_NOT_FOUND");
  });

  it("lasts while it is renewed, without a new revision of the counter", async () => {
    const online = { once: "ann", hold: "1m", renew: true };
    await post(bench, "/v1/counters/online/increment", { body: JSON.stringify(online) });
    for (let beat = 0; beat < 5; beat++) {
      bench.service.time += 59_000;
      const { status } = await post(bench, "/v1/counters/online/increment", { body: JSON.stringify(online) });
      expect([status, bench.service.counter("online")?.revision]).toEqual([200, 3]);
    }
    bench.service.time += 60_000;
    await increment({});
    expect(bench.service.counter("online")).toMatchObject({ value: 0n });
  });

  it("is still undone on expiry after its counter was set to another value, and stops at the 64-bit maximum instead of overflowing", async () => {
    await put(HITS, { value: 0, withoutHolds: false });
    await post(bench, HITS.replace("hits", "full/increment"), { body: '{"by":-5,"once":"m","hold":"1m"}' });
    await bench.api.request("/v1/counters/full", {
      method: "PUT",
      headers: { "Content-Type": "application/json" },
      body: '{"value":9223372036854775806,"withoutHolds":false}',
    });
    bench.service.time += 900_000;
    await post(bench, "/v1/counters/other/increment");
    expect(bench.service.counter("hits")).toMatchObject({ value: 2n });
    expect(bench.service.counter("full")).toMatchObject({ value: 2n ** 63n - 1n });
  });

  it("is deleted with its counter, so its expiry does not change a new counter of that key", async () => {
    await bench.api.request(HITS, { method: "DELETE" });
    await increment({ by: 7 });
    bench.service.time += 900_000;
    expect(await (await increment({})).json()).toMatchObject({ value: 8 });
  });

  it("can be confirmed in a batch", async () => {
    const operations = [
      { op: "confirm", key: "hits", once: "order-1" },
      { key: "sold", by: 2 },
    ];
    const done = await post(bench, "/v1/batch", { body: JSON.stringify({ operations }) });
    expect(await done.json()).toMatchObject({ results: [{ value: 1, changed: true }, { value: 2 }] });
  });
});

describe("a hold with an expiry in the past", () => {
  it("cannot be confirmed, not even in the same batch", async () => {
    const hold = { key: "hits", once: "m", hold: "2020-01-01T00:00:00Z" };
    const operations = [hold, { op: "confirm", key: "hits", once: "m" }];
    const refused = await post(bench, "/v1/batch", { body: JSON.stringify({ operations }) });
    await expectRefusal(refused, "EXPIRY_PASSED");
    expect(bench.service.counter("hits")).toBeUndefined();
  });
});

describe("an increment with invalid expiry options", () => {
  it.each([
    ["a TTL string without a unit", { expires: "60" }, message("invalid expiry", "expires", GOT)],
    ["a TTL that is a bare number", { expires: 60 }, message("invalid expiry", "expires", "60")],
    ["a TTL of 0 s", { expires: "0s" }, message("invalid expiry", "expires", GOT)],
    ["an excessive TTL of 40,000 days", { expires: "40000d" }, message("invalid expiry", "expires", GOT)],
    ["an expiry date without a time", { expires: "2030-01-31" }, message("invalid expiry", "expires", GOT)],
    ["the word never as the expiry", { expires: "never" }, message("invalid expiry", "expires", GOT)],
    ["a hold without an ID", { hold: "1m" }, message("hold without once")],
    ["renew without a TTL", { renew: true }, message("renew without an expiry")],
  ])("gets INVALID_BODY for %s", async (_, body, detail) => {
    await expectRefusal(await increment(body), "INVALID_BODY", detail);
    expect(bench.service.index).toBe(0);
  });
});
