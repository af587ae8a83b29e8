/** The `increment` permission, on every path that can add to a counter. */

import { describe, expect, it } from "vitest";
import { hashOfToken, needsOfOperation, unmet } from "../../../src/node/access/index.ts";
import type { Operation } from "../../../src/state-machine/index.ts";
import {
  type Bench,
  expectRefusal,
  get,
  type Headers,
  makeBench,
  OPERATOR,
  post,
} from "../../api/kits/kit.ts";
import { exchange, serveRestricted, setSetting } from "../../redis/restricted.ts";

const VIEWS = { increment: ["views:"] };
const PAGE = "/v1/counters/views:a/increment";

/** Anonymous clients and the token "page" may increment views. The token "app" may count everywhere. */
async function publicBench(): Promise<Bench> {
  const bench = makeBench({ badges: true });
  await setSetting(bench.service, "access", { may: VIEWS });
  await setSetting(bench.service, "token:page", { hash: hashOfToken("page"), may: VIEWS });
  await setSetting(bench.service, "token:app", { hash: hashOfToken("app"), may: { count: [""] } });
  return bench;
}

function send(bench: Bench, path: string, body: object, headers: Headers = {}): Promise<Response> {
  return post(bench, path, { body: JSON.stringify(body), headers });
}

describe("the increment-only permission on the prefix views:, over HTTP", () => {
  it("allows adding 1 to 100, even to a per-day counter or through a badge image", async () => {
    const bench = await publicBench();
    for (const body of [{}, { by: 100 }, { per: "day", zone: "Europe/Berlin" }])
      expect((await send(bench, PAGE, body)).status).toBe(200);
    expect((await get(bench, "/hit/views:a.svg")).status).toBe(200);
    expect((await bench.api.request("/hit/views:a.svg", { method: "HEAD" })).status).toBe(200);
    expect(bench.service.counter("views:a")?.value).toBe(102n);
  });

  it.each<[string, string, object]>([
    ["an add of 0", PAGE, { by: 0 }],
    ["a negative add", PAGE, { by: -1 }],
    ["an add of 101", PAGE, { by: 101 }],
    ["an add of 2^53 - 1", PAGE, { by: Number.MAX_SAFE_INTEGER }],
    ["an add that sets a TTL", PAGE, { expires: "1ms" }],
    ["an add with a deduplication ID (once)", PAGE, { once: "a" }],
    ["an add that makes a reservation", PAGE, { once: "a", hold: "1m" }],
    ["an add with a maximum", PAGE, { max: 5 }],
    ["an add with a minimum", PAGE, { min: 5 }],
    ["an increment of a key outside the prefix", "/v1/counters/stock:a/increment", {}],
    ["an allocation of numbers", "/v1/counters/views:a/allocate", { count: 1 }],
    ["the release of a reservation", "/v1/counters/views:a/release", { once: "a" }],
    ["a batch with a delete", "/v1/batch", { operations: [{ op: "delete", key: "views:a" }] }],
    [
      "a batch that confirms a reservation",
      "/v1/batch",
      { operations: [{ op: "confirm", key: "views:a", once: "a" }] },
    ],
    ["an add of 101 at the route /increment", "/increment", { key: "views:a", value: 101 }],
    [
      "two adds of 51 in one request to /metrics",
      "/metrics",
      { labels: ["views:a", "views:a"], increment: 51 },
    ],
    ["a request to open a session", "/v1/sessions", {}],
  ])("does not allow %s", async (_, path, body) => {
    const bench = await publicBench();
    const before = bench.service.digest;
    expect((await send(bench, path, body)).status).toBe(401);
    expect((await send(bench, path, body, { Authorization: "Bearer page" })).status).toBe(403);
    expect(bench.service.digest).toBe(before);
  });

  it("refuses a batch whose adds total more than 100, counting repeated operations", async () => {
    const bench = await publicBench();
    const batch = (length: number): Promise<Response> =>
      send(bench, "/v1/batch", { operations: Array.from({ length }, () => ({ key: "views:a", by: 2 })) });
    const problem = await expectRefusal(await batch(1_000), "TOKEN_REQUIRED");
    expect(problem["detail"]).toBeMessage("batch over the total of the increment permission", 100);
    expect(problem["position"]).toBe(50);
    expect((await batch(50)).status).toBe(200);
    expect(bench.service.counter("views:a")?.value).toBe(100n);
  });

  it("refuses a write with a Raftally-Session header with NOT_ALLOWED", async () => {
    const headers = { Authorization: "Bearer page", "Raftally-Session": "id=1, seq=1, first=1" };
    await expectRefusal(await send(await publicBench(), PAGE, {}, headers), "NOT_ALLOWED");
  });

  it.each<[string, Headers]>([
    ["an anonymous client", {}],
    ["a client with a token", { Authorization: "Bearer page" }],
  ])(
    "deduplicates the retries of %s, without colliding with an application that uses the same idempotency key",
    async (_, caller) => {
      const bench = await publicBench();
      const key = { "Idempotency-Key": "order-17" };
      for (const headers of [caller, caller, { Authorization: "Bearer app" }])
        expect((await send(bench, PAGE, {}, { ...key, ...headers })).status).toBe(200);
      expect(bench.service.counter("views:a")?.value).toBe(2n);
    },
  );
});

it.each<[string, object, boolean]>([
  ["allows an add without extra fields", {}, true],
  ["refuses an add with a timestamp (at)", { at: 1 }, false],
  ["refuses an add with precomputed billing periods (resolved)", { resolved: [] }, false],
  ["refuses an add with an unknown field", { futureOption: true }, false],
  ["refuses an operation that resizes a hold", { kind: "resizeHold" }, false],
])("the increment-only permission %s", (_, fields, isAllowed) => {
  const operation = { kind: "add", key: "views:a", by: 1n, ...fields } as Operation;
  expect(unmet(VIEWS, needsOfOperation(operation)) === undefined).toBe(isAllowed);
});

it("a batch may add 100 under the increment-only permission and 100 more under the count permission, which the cap of 100 ignores", () => {
  const changes = ["stock:a", "views:a"].map((key) => ({ kind: "add", key, by: 100n }) as const);
  expect(
    unmet({ ...VIEWS, count: ["stock:"] }, needsOfOperation({ kind: "batch", changes })),
  ).toBeUndefined();
});

describe("the increment-only permission for anonymous clients on the Redis port", () => {
  async function run(
    ...commands: readonly string[]
  ): Promise<{ replies: string; value: bigint | undefined }> {
    const { server, service } = await serveRestricted({ anonymous: VIEWS });
    const replies = await exchange(server.port, `${commands.join("\r\n")}\r\n`);
    return { replies, value: service.counter("views:a")?.value };
  }

  it("allows small increments", async () => {
    const { value } = await run("INCR views:a", "INCRBY views:a 100", "INCREX views:a IDMP p 1");
    expect(value).toBe(102n);
  });

  it.each([
    ["a decrement", "DECR views:a"],
    ["an increment of 101", "INCRBY views:a 101"],
    ["an increment that sets a TTL", "INCREX views:a PX 1"],
    ["an increment that removes the TTL", "INCREX views:a PERSIST"],
    ["an increment that saturates at a lower bound", "INCREX views:a LBOUND 5000 SATURATE"],
    ["a transaction that adds 101 in total", "MULTI\r\nINCRBY views:a 100\r\nINCR views:a\r\nEXEC"],
    ["a script that adds 200 in total", `EVAL "for i = 1, 200 do redis.call('INCR', KEYS[1]) end" 1 views:a`],
  ])("replies NOAUTH to %s", async (_, command) => {
    expect(await run(command)).toEqual({ replies: expect.stringContaining("NOAUTH"), value: undefined });
  });
});

it("the increment permission can be granted to anonymous clients and to a token", async () => {
  const bench = makeBench();
  const headers = { Authorization: `Bearer ${OPERATOR}`, "Content-Type": "application/json" };
  const body = JSON.stringify({ anyone: VIEWS });
  const opened = await bench.api.request("/v1/access", { method: "PUT", headers, body });
  const created = await send(bench, "/v1/tokens", { name: "page", may: VIEWS }, headers);
  expect([opened.status, created.status]).toEqual([200, 201]);
});
