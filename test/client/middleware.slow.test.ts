/** The middleware in the real frameworks, against the real API and state machine. */

import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import express from "express";
import { type Context, Hono } from "hono";
import { cors } from "hono/cors";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { CannotSend } from "../../src/client/connection/transport.ts";
import {
  type ClientOptions,
  fetchRateLimit,
  honoRateLimit,
  nodeRateLimit,
  type RaftallyClient,
  type RateLimitOptions,
} from "../../src/client/index.ts";
import { fakeNode, silence } from "./fake-node.ts";
import { clientOf, failure } from "./kit.ts";
import { type MemoryCluster, memoryCluster } from "./memory-cluster.ts";

type Options = Omit<RateLimitOptions<unknown[], never>, "subject" | "refuse">;
type Call = (customer?: string) => Promise<Response>;

const API = { policy: "api", timeoutMs: 60_000 };
const URL = "http://localhost/";

function headersOf(customer: string | undefined): RequestInit {
  return { headers: customer === undefined ? {} : { customer } };
}

async function listen(listener: RequestListener): Promise<Call> {
  const server = createServer(listener).listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => void server.close().closeAllConnections());
  return (customer) =>
    fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, headersOf(customer));
}

/** Each application responds with `ok`, and with 500 after an error. */
const FRAMEWORKS: Readonly<Record<string, (client: RaftallyClient, options: Options) => Promise<Call>>> = {
  Express(client, options) {
    const app = express();
    app.use(
      nodeRateLimit(client, { ...options, subject: (request: express.Request) => request.get("customer") }),
    );
    app.get("/", (_, response) => void response.send("ok"));
    return listen(app);
  },
  "node:http"(client, options) {
    const limit = nodeRateLimit(client, { ...options, subject: (request) => request.headers["customer"] });
    return listen((request, response) =>
      limit(request, response, (error) => response.writeHead(error ? 500 : 200).end("ok")),
    );
  },
  async Hono(client, options) {
    const app = new Hono().onError((_, c) => c.text("", 500));
    app.use(honoRateLimit(client, { ...options, subject: (c) => c.req.header("customer") }));
    app.get("/", () => new Response("ok"));
    return async (customer) => app.request("/", headersOf(customer));
  },
  async Fetch(client, options) {
    const subject = (request: Request): string | null => request.headers.get("customer");
    const handle = fetchRateLimit(client, { ...options, subject }, (_: Request) => new Response("ok"));
    return (customer) =>
      handle(new Request(URL, headersOf(customer))).catch(() => new Response("", { status: 500 }));
  },
};

async function start(max = 1): Promise<MemoryCluster> {
  const cluster = memoryCluster();
  await cluster.client.policies.put("api", { max, window: "1m" });
  return cluster;
}

/** The status, whether the handler ran, and the three headers. */
async function summary(pending: Promise<Response> | Response): Promise<readonly unknown[]> {
  const response = await pending;
  const headers = ["RateLimit-Policy", "RateLimit", "Retry-After"].map((name) => response.headers.get(name));
  return [response.status, (await response.text()) === "ok", ...headers];
}

/** An outage that ends a call at once, because the node asks for a wait that is longer than the timeout. */
async function noLeader(): Promise<Response> {
  return Response.json({ code: "NO_LEADER", retryAfterMs: 600_000 }, { status: 503 });
}

it("behind Hono's CORS middleware, a preflight request is not counted, and a 429 response has the CORS headers", async () => {
  const { client } = await start();
  const app = new Hono().use(cors({ origin: "*", exposeHeaders: ["Retry-After"] }));
  app.use(honoRateLimit(client, { ...API, subject: () => "a" })).all("/", () => new Response("ok"));
  for (const status of [200, 429]) {
    expect(await summary(app.request("/", { method: "OPTIONS" }))).toEqual([204, false, null, null, null]);
    const response = await app.request("/", { method: "PUT" });
    expect(response.status).toBe(status);
    expect(response.headers.get("Access-Control-Allow-Origin")).toBe("*");
    expect(response.headers.get("Access-Control-Expose-Headers")).toBe("Retry-After");
  }
});

describe.each(Object.entries(FRAMEWORKS))("the rate limit middleware in %s", (_, serve) => {
  it("serves a subject up to its limit with RateLimit headers, then responds with 429 and Retry-After, and still serves another subject", async () => {
    const { client, service } = await start();
    const call = await serve(client, API);
    expect(await summary(call("a"))).toEqual([200, true, '"api";q=1;w=60', '"api";r=0;t=60', null]);
    service.time += 20_500;
    expect(await summary(call("a"))).toEqual([429, false, '"api";q=1;w=60', '"api";r=0;t=40', "40"]);
    expect((await call("b")).status).toBe(200);
  });

  it("counts all requests that have no subject against one shared limit, and warns once for each limiter", async () => {
    const warn = vi.spyOn(console, "warn").mockReturnValue();
    onTestFinished(() => warn.mockRestore());
    const { client } = await start();
    const call = await serve(client, API);
    await call("a");
    expect(warn).not.toHaveBeenCalled();
    expect([(await call()).status, (await call("")).status]).toEqual([200, 429]);
    expect(warn).toHaveBeenCalledTimes(1);
    await (await serve(client, API))();
    expect(warn).toHaveBeenCalledTimes(2);
    expect(await client.policies.subject("api", "-")).toMatchObject({ used: 1n });
  });

  it.each([
    ["open", [200, true, null, null, null]],
    ["closed", [503, false, null, null, "1"]],
  ] as const)("fails %s during an outage, and reports the error", async (fail, expected) => {
    const cluster = await start();
    cluster.intercept = noLeader;
    const onError = vi.fn();
    const call = await serve(cluster.client, { ...API, fail, onError });
    expect(await summary(call("a"))).toEqual(expected);
    expect(onError.mock.calls.map(([error]) => error.code)).toEqual(["NO_LEADER"]);
  });

  it("responds with 500, instead of failing open, if the policy does not exist or the token is wrong", async () => {
    const { client, connect } = await start();
    await client.setAccess({});
    const onError = vi.fn();
    const missing = await serve(client, { ...API, policy: "apii", onError });
    const wrong = await serve(connect({ token: "raftally_wrong" }), { ...API, onError });
    for (let call = 0; call < 5; call++) expect((await missing("a")).status).toBe(500);
    expect((await wrong("a")).status).toBe(500);
    const codes = onError.mock.calls.map(([error]) => error.code);
    expect(codes).toEqual([...Array(5).fill("POLICY_NOT_FOUND"), "TOKEN_REQUIRED"]);
  });

  it.each([
    ["distinct", 1],
    ["distinct", 0],
    ["peak", 1],
    ["peak", 0],
  ] as const)("responds with 500 for the measure %s and the cost %d", async (measure, cost) => {
    const { client } = await start(5);
    await client.policies.put("seats", { max: 5, per: "month", measure });
    const onError = vi.fn();
    const call = await serve(client, { ...API, policy: ["api", "seats"], cost, fail: "open", onError });
    expect([(await call("a")).status, (await call("b")).status]).toEqual([500, 500]);
    expect(onError.mock.calls.map(([error]) => error.code)).toEqual(Array(2).fill("POLICY_CONFLICT"));
    expect((await client.usage.page({ policy: "seats" })).usage).toEqual([]);
    expect(await client.policies.subject("api", "a")).toMatchObject({ used: 0n });
  });

  it("serves requests once a policy with a measure has been replaced", async () => {
    const { client } = memoryCluster();
    await client.policies.put("api", { max: 5, per: "month", measure: "peak" });
    const call = await serve(client, { ...API, onError: vi.fn() });
    expect((await call("a")).status).toBe(500);
    await client.policies.delete("api");
    await client.policies.put("api", { max: 5, window: "1m" });
    expect((await call("a")).status).toBe(200);
  });

  it("lists several policies in the headers, and sets Retry-After to the longest wait", async () => {
    const { client } = await start(5);
    await client.policies.put("words", { max: 3, window: "1h" });
    const call = await serve(client, { ...API, policy: ["api", "words"], cost: async () => 2 });
    const headers = ['"api";q=5;w=60, "words";q=3;w=3600', '"api";r=3;t=60, "words";r=1;t=3600'];
    expect(await summary(call("a"))).toEqual([200, true, ...headers, null]);
    expect(await summary(call("a"))).toEqual([429, false, ...headers, "3600"]);
  });
});

describe("a custom 429 response, with two rate limit middlewares on one route,", () => {
  const BOTH = expect.stringMatching(/^(?=.*"api";q=1;w=60)(?=.*"site";q=9;w=60)/);

  async function expectCustom(call: Call, { client }: MemoryCluster): Promise<void> {
    await client.policies.put("site", { max: 9, window: "1m" });
    expect((await call()).headers.get("RateLimit-Policy")).toEqual(BOTH);
    const refused = await call();
    expect([refused.status, await refused.json()]).toEqual([429, { waitMs: 60_000 }]);
    expect(Object.fromEntries(refused.headers)).toMatchObject({
      "ratelimit-policy": BOTH,
      "retry-after": "60",
    });
  }

  it("has the custom body and the headers of both policies in Express", async () => {
    const cluster = await start();
    const app = express();
    app.use(nodeRateLimit(cluster.client, { ...API, policy: "site", subject: (request) => request.ip }));
    const limit = nodeRateLimit<express.Request, express.Response>(cluster.client, {
      ...API,
      subject: (request) => request.ip,
      refuse: ({ retryAfterMs }, _, response) => response.json({ waitMs: retryAfterMs }),
    });
    await expectCustom(await listen(app.get("/", limit, (_, response) => void response.send("ok"))), cluster);
  });

  it("has the custom body and the headers of both policies in Hono", async () => {
    const cluster = await start();
    const app = new Hono().use(honoRateLimit(cluster.client, { ...API, policy: "site", subject: () => 7 }));
    const limit = honoRateLimit<Context>(cluster.client, {
      ...API,
      subject: (c) => c.req.path,
      refuse: ({ retryAfterMs }, c) => c.json({ waitMs: retryAfterMs }, 429),
    });
    app.get("/", limit, (c) => c.redirect("/elsewhere"));
    await expectCustom(async () => app.request("/"), cluster);
  });
});

describe("the middleware", () => {
  const ok = (): Response => new Response("ok");

  it("passes a Fetch handler's extra arguments to subject, skip and onResult, and adds RateLimit headers even to an immutable response", async () => {
    const { client } = await start();
    const used: unknown[] = [];
    const handle = fetchRateLimit(
      client,
      {
        ...API,
        subject: (_, { ip }) => ip,
        skip: (_, { ip }) => ip === "inside",
        onResult: (result, _, { ip }) => used.push([ip, result.used]),
      },
      (_: Request, _info: { ip: string }) => Response.redirect(URL),
    );
    const call = (ip: string): Promise<readonly unknown[]> => summary(handle(new Request(URL), { ip }));
    expect(await call("inside")).toEqual([302, false, null, null, null]);
    expect(await call("outside")).toEqual([302, false, '"api";q=1;w=60', '"api";r=0;t=60', null]);
    expect(used).toEqual([["outside", 1n]]);
  });

  it('keeps separate counts for the subjects ["a,b", "c"] and ["a", "b,c"], which would look alike if joined with commas', async () => {
    const subjects = [
      ["a,b", "c"],
      ["a", "b,c"],
      ["a\\", "b", "c"],
      ["a", "b,c"],
    ];
    const handle = fetchRateLimit((await start()).client, { ...API, subject: () => subjects.shift() }, ok);
    const statuses: number[] = [];
    while (subjects.length > 0) statuses.push((await handle(new Request(URL))).status);
    expect(statuses).toEqual([200, 200, 200, 429]);
  });

  it.each(["onResult", "onError"])(
    "logs the rejection of an async %s, and serves the request",
    async (name) => {
      const log = vi.spyOn(console, "error").mockImplementation(() => undefined);
      onTestFinished(() => log.mockRestore());
      const cluster = await start();
      if (name === "onError") cluster.intercept = noLeader;
      const error = new Error("the listener failed");
      const options = { ...API, subject: () => "a", [name]: () => Promise.reject(error) };
      expect((await fetchRateLimit(cluster.client, options, ok)(new Request(URL))).status).toBe(200);
      expect(log.mock.calls.map((call) => call[1])).toEqual([error]);
    },
  );

  it("sends no Retry-After for a cost that exceeds the limit", async () => {
    const handle = fetchRateLimit((await start()).client, { ...API, subject: () => "a", cost: 2 }, ok);
    expect(await summary(handle(new Request(URL)))).toEqual([
      429,
      false,
      '"api";q=1;w=60',
      '"api";r=1',
      null,
    ]);
  });

  it.each([
    ["the cost is negative", { cost: () => -1 }],
    ["the cost is NaN", { cost: () => Number.NaN }],
    ["the subject is an object", { subject: () => ({ id: 1 }) as never }],
    ["the subject is a list that contains an object", { subject: () => [{ id: 1 }] as never }],
  ])("throws and counts nothing if %s", async (_, options) => {
    const { client, service } = await start();
    const { index } = service;
    const handle = fetchRateLimit(client, { ...API, subject: () => "a", ...options }, ok);
    expect(await failure(handle(new Request(URL)))).toBeInstanceOf(Error);
    expect(service.index).toBe(index);
  });

  it.each([
    ["no policy", { policy: undefined }],
    ["an empty list of policies", { policy: [] }],
    ["a string in place of the subject function", { subject: "a" }],
    ["a misspelt value of the option `fail`", { fail: "close" }],
    ["the unknown option `timeout`", { timeout: 5 }],
    ["a pauseMs of 0", { pauseMs: 0 }],
  ])("throws a RangeError when it is created with %s", (_, wrong) => {
    const options = { ...API, subject: () => "a", ...wrong } as never;
    expect(() => nodeRateLimit(memoryCluster().client, options)).toThrow(RangeError);
  });

  it("by default gives up a limit check after 250 ms without a response, logs the error and serves the request", async () => {
    const log = vi.spyOn(console, "error").mockImplementation(() => undefined);
    onTestFinished(() => log.mockRestore());
    const client = clientOf(await fakeNode(silence));
    const limit = vi.spyOn(client, "limit");
    const handle = fetchRateLimit(client, { policy: "api", subject: () => "a" }, ok);
    expect((await handle(new Request(URL))).status).toBe(200);
    expect(limit.mock.calls[0]?.[1]).toEqual({ timeoutMs: 250 });
    expect(log).toHaveBeenCalledOnce();
  });
});

it("opens the circuit breaker after three failed checks in a row, then probes in the background without using up the subject's quota", async () => {
  const cluster = await start(100);
  const clock = vi.spyOn(performance, "now").mockReturnValue(0);
  onTestFinished(() => clock.mockRestore());
  const options = { ...API, fail: "closed", subject: () => "a", onError: () => undefined } as const;
  const handle = fetchRateLimit(cluster.client, options, () => new Response("ok"));
  const checks = vi.spyOn(cluster.client, "limit");
  /** The status of each of `count` consecutive requests, and the number of requests that reached the cluster. */
  const run = async (count: number, intercept?: MemoryCluster["intercept"]): Promise<readonly unknown[]> => {
    cluster.intercept = intercept;
    const before = cluster.sent.length;
    const statuses = new Set<number>();
    for (let call = 0; call < count; call++) statuses.add((await handle(new Request(URL))).status);
    await Promise.allSettled(checks.mock.results.map(({ value }) => value));
    return [...statuses, cluster.sent.length - before];
  };
  await run(1);
  expect(await run(2, noLeader)).toEqual([503, 2]);
  expect(await run(1)).toEqual([200, 1]);
  expect(await run(5, noLeader)).toEqual([503, 3]);
  clock.mockReturnValue(999);
  expect(await run(1)).toEqual([503, 0]);
  clock.mockReturnValue(1_000);
  expect(await run(3, noLeader)).toEqual([503, 1]);

  clock.mockReturnValue(2_000);
  const arrived = new Promise<() => void>((hasArrived) => {
    cluster.intercept = (_, send) => new Promise((resolve) => hasArrived(() => resolve(send())));
  });
  for (let call = 0; call < 3; call++) expect((await handle(new Request(URL))).status).toBe(503);
  (await arrived)();
  await run(0);
  expect(await cluster.client.limit({ policy: "api", subject: "a" })).toMatchObject({ used: 3n });
  const concurrent = await Promise.all([handle(new Request(URL)), handle(new Request(URL))]);
  expect(concurrent.map(({ status }) => status)).toEqual([200, 200]);
});

describe("a middleware that fails open", () => {
  const responding = (status: number) => ({ fetch: async () => new Response("<html>", { status }) });
  const failing = (error: Error) => ({ fetch: () => Promise.reject(error) });
  const withCode = (code: string) => failing(new TypeError("fetch failed", { cause: { code } }));

  /** The pause before a retry exceeds the timeout, so the call ends after one attempt. */
  async function check(options: Partial<ClientOptions>): Promise<unknown> {
    const client = (await start()).connect({ backoffMsMin: 600_000, backoffMsMax: 600_000, ...options });
    const limit = { ...API, subject: () => "a", onError: () => undefined };
    return fetchRateLimit(
      client,
      limit,
      () => new Response("ok"),
    )(new Request(URL)).then(
      ({ status }) => status,
      (error: Error) => error.name,
    );
  }

  it.each<[string, Partial<ClientOptions>]>([
    ["a malformed token", { token: () => "not a token\n" }],
    ["a token function that throws", { token: () => Promise.reject(new Error("ENOENT")) }],
    ["a missing undici package", failing(new CannotSend("no undici"))],
    ["an untrusted certificate", withCode("DEPTH_ZERO_SELF_SIGNED_CERT")],
    ["a proxy's 401", responding(401)],
    ["a URL that serves a web page instead of the API", responding(200)],
  ])("still throws for a configuration error such as %s", async (_, options) => {
    expect(await check(options)).toBe("Unavailable");
    expect(await check({ ...options, exactlyOnce: "keys" })).toMatch(/^(?:Unavailable|OutcomeUnknown)$/);
  });

  it.each<[string, Partial<ClientOptions>]>([
    ["a proxy's 502", responding(502)],
    ["a proxy's 404", responding(404)],
    ["a refused connection", withCode("ECONNREFUSED")],
    ["a slow token function", { token: () => new Promise(() => undefined), attemptTimeoutMs: 1 }],
  ])("serves the request if the limit check fails because of %s", async (_, options) => {
    expect(await check(options)).toBe(200);
  });
});

it("four limit checks that fail at the same time count as one failure, so the circuit breaker stays closed", async () => {
  const cluster = await start(100);
  const options = {
    ...API,
    fail: "closed",
    pauseMs: 600_000,
    subject: () => "a",
    onError: () => undefined,
  } as const;
  const handle = fetchRateLimit(cluster.client, options, () => new Response("ok"));
  const status = async (): Promise<number> => (await handle(new Request(URL))).status;
  cluster.intercept = noLeader;
  expect(await Promise.all([status(), status(), status(), status()])).toEqual([503, 503, 503, 503]);
  cluster.intercept = undefined;
  expect(await status()).toBe(200);
});

it("the Hono middleware returns a handler's response unchanged if it cannot be copied to add headers, such as Response.error()", async () => {
  const response = Response.error();
  const app = new Hono().use(honoRateLimit((await start()).client, { ...API, subject: () => "a" }));
  expect(await app.get("/", () => response).request("/")).toBe(response);
});

it("middleware that limits in memory during an outage ignores the policies that are not enforced", async () => {
  const cluster = await start(3);
  await cluster.client.policies.put("trial", { max: 1, window: "1h", enforce: false });
  const options = {
    ...API,
    policy: ["trial", "api"],
    fail: "local",
    subject: () => "a",
    onError: vi.fn(),
  } as const;
  vi.useFakeTimers({ toFake: ["performance"] });
  onTestFinished(() => void vi.useRealTimers());
  const handle = fetchRateLimit(cluster.client, options, () => new Response("ok"));
  await handle(new Request(URL));
  cluster.intercept = noLeader;
  for (let call = 0; call < 2; call++) expect((await handle(new Request(URL))).status).toBe(200);
  vi.advanceTimersByTime(20_000);
  const headers = ['"trial";q=1;w=3600, "api";q=3;w=60', '"trial";r=0;t=3580, "api";r=0;t=40', "40"];
  expect(await summary(handle(new Request(URL)))).toEqual([429, false, ...headers]);
});

it("middleware that limits in memory during an outage refuses a blocked subject until its block expires", async () => {
  const cluster = memoryCluster();
  await cluster.client.policies.put("api", { max: 1, window: "1m", blockFor: "15m" });
  vi.useFakeTimers({ toFake: ["performance"] });
  onTestFinished(() => void vi.useRealTimers());
  const options = { ...API, fail: "local", subject: () => "a", onError: vi.fn() } as const;
  const handle = fetchRateLimit(cluster.client, options, () => new Response("ok"));
  const send = async (): Promise<unknown[]> => {
    const { status, headers } = await handle(new Request(URL));
    return [status, headers.get("Retry-After")];
  };
  await send();
  expect(await send()).toEqual([429, "900"]);
  cluster.intercept = noLeader;
  vi.advanceTimersByTime(300_000);
  expect(await send()).toEqual([429, "600"]);
  vi.advanceTimersByTime(600_000);
  expect(await send()).toEqual([200, null]);
});

describe.each([
  ["a fixed window", { window: "1m" }],
  ["a sliding window", { window: "1m", algorithm: "sliding" }],
  ["a token bucket", { window: "1m", algorithm: "bucket" }],
  ["a daily quota", { per: "day" }],
  ["a concurrency limit", { algorithm: "concurrent" }],
] as const)("middleware that enforces %s in memory during an outage", (_, rule) => {
  /** Returns 20 responses in an outage that follows a refusal of `firstCost`, which leaves the limit unused. */
  async function afterRefusal(max: number, firstCost: number): Promise<Response[]> {
    const cluster = memoryCluster();
    await cluster.client.policies.put("api", { ...rule, max });
    const costs = [firstCost];
    const options = { ...API, fail: "local", subject: () => "a", onError: vi.fn() } as const;
    const handle = fetchRateLimit(
      cluster.client,
      { ...options, cost: () => costs.pop() ?? 1 },
      () => new Response("ok"),
    );
    expect((await handle(new Request(URL))).status).toBe(429);
    cluster.intercept = noLeader;
    return Promise.all(Array.from({ length: 20 }, () => handle(new Request(URL))));
  }

  it("refuses every request of a subject whose limit is 0, without Retry-After", async () => {
    const responses = await afterRefusal(0, 1);
    const seen = responses.map(({ status, headers }) => [status, headers.get("Retry-After")]);
    expect(seen).toEqual(Array(20).fill([429, null]));
  });

  it("still serves requests up to the limit if the last check before the outage was denied for a cost above the whole limit", async () => {
    const responses = await afterRefusal(3, 4);
    expect(responses.filter(({ ok }) => ok)).toHaveLength(3);
    expect(responses.filter(({ headers }) => headers.has("Retry-After"))).toHaveLength(17);
    for (const { body } of responses) await body?.cancel();
  });
});

it("middleware with a single policy passes onResult the same result that limit() returns for a list of that one policy", async () => {
  const onResult = vi.fn();
  const options = { ...API, subject: async () => "a", skip: async () => false, onResult };
  await fetchRateLimit((await start()).client, options, () => new Response("ok"))(new Request(URL));
  const listed = await (await start()).client.limit([{ policy: "api", subject: "a" }]);
  expect(onResult.mock.calls[0]?.[0]).toStrictEqual(listed);
});
