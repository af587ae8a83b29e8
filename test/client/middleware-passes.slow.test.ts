/** A request that passes the middleware more than once, against the real API and state machine. */

import { once } from "node:events";
import { createServer, IncomingMessage, ServerResponse } from "node:http";
import { type AddressInfo, Socket } from "node:net";
import express from "express";
import { Hono } from "hono";
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { honoRateLimit, nodeRateLimit, type RateLimitOptions } from "../../src/client/index.ts";
import { type MemoryCluster, memoryCluster } from "./memory-cluster.ts";

type Options = Partial<Omit<RateLimitOptions<unknown[], never>, "refuse">>;
type Call = () => Promise<Response>;

const API = { policy: "api", subject: () => "a", timeoutMs: 60_000 };

let cluster: MemoryCluster;
beforeEach(async () => {
  cluster = memoryCluster();
  for (const policy of ["api", "other"]) await cluster.client.policies.put(policy, { max: 6, window: "1h" });
  await cluster.client.policies.put("jobs", { max: 1, algorithm: "concurrent" });
});

const ok: express.RequestHandler = (_, response) => void response.send("ok");
const node = (options?: Options) => nodeRateLimit(cluster.client, { ...API, ...options });
const hono = (options?: Options) => honoRateLimit(cluster.client, { ...API, ...options });
const used = async (policy = "api", subject = "a"): Promise<bigint> =>
  (await cluster.client.policies.subject(policy, subject)).used;
const remaining = (response: Response) => response.headers.get("RateLimit")?.match(/r=\d+/g);

function inTurn<T>(...values: T[]): () => T {
  return () => values.shift() as T;
}

async function listen(app: express.Express): Promise<Call> {
  const server = createServer(app).listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => void server.close().closeAllConnections());
  return () => fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/v1/b`);
}

const LAYOUTS: Readonly<Record<string, (options?: Options) => Promise<Call>>> = {
  "two Express routers under one path"(options) {
    const limit = node(options);
    const router = (path: string) => express.Router().use(limit).get(path, ok);
    return listen(express().use("/v1", router("/a")).use("/v1", router("/b")));
  },
  "an Express application and its route"(options) {
    const limit = node(options);
    return listen(express().use(limit).get("/v1/b", limit, ok));
  },
  async "two Hono applications under one path"(options) {
    const limit = hono(options);
    const router = (path: string) => new Hono().use(limit).get(path, (c) => c.text("ok"));
    const app = new Hono().route("/v1", router("/a")).route("/v1", router("/b"));
    return async () => app.request("/v1/b");
  },
  async "a Hono application and its route"(options) {
    const limit = hono(options);
    const app = new Hono().use(limit).get("/", limit, (c) => c.text("ok"));
    return async () => app.request("/");
  },
};

describe.each(Object.entries(LAYOUTS))("one middleware in %s", (_, serve) => {
  it("counts a request once, and sets its headers once", async () => {
    const onResult = vi.fn();
    const call = await serve({ onResult });
    for (const left of [5, 4, 3, 2, 1, 0]) {
      const response = await call();
      expect([response.status, remaining(response)]).toEqual([200, [`r=${left}`]]);
    }
    expect((await call()).status).toBe(429);
    expect(onResult).toHaveBeenCalledTimes(7);
  });

  it("serves requests under a concurrency limit of 1, and frees their slots", async () => {
    const call = await serve({ policy: "jobs" });
    for (let count = 0; count < 2; count++) {
      expect(await (await call()).text()).toBe("ok");
      await vi.waitUntil(async () => (await used("jobs")) === 0n, { timeout: 20_000, interval: 5 });
    }
  });

  it("checks again for another subject, cost or policy", async () => {
    await (await serve({ subject: inTurn("b", "c") }))();
    expect([await used("api", "b"), await used("api", "c")]).toEqual([1n, 1n]);
    await (await serve({ cost: inTurn(1, 2) }))();
    expect(await used()).toBe(3n);
    await (await serve({ policy: inTurn("api", "other") }))();
    expect([await used(), await used("other")]).toEqual([4n, 1n]);
  });

  it("checks once for the same policies in another order", async () => {
    await (await serve({ policy: inTurn(["api", "other"], ["other", "api"]) }))();
    expect([await used(), await used("other")]).toEqual([1n, 1n]);
  });

  it("checks in the second pass if the first was skipped", async () => {
    await (await serve({ skip: inTurn(true, false) }))();
    expect(await used()).toBe(1n);
  });
});

it("two instances of the middleware both count a request", async () => {
  const call = await listen(express().use(node()).get("/v1/b", node(), ok));
  expect(remaining(await call())).toEqual(["r=5", "r=4"]);
  await new Hono().use(hono(), hono()).request("/");
  expect(await used()).toBe(4n);
});

it("one mock request counts each time that it comes with a new response", async () => {
  const [limit, request] = [node(), new IncomingMessage(new Socket())];
  for (let count = 0; count < 3; count++)
    await new Promise((next) => limit(request, new ServerResponse(request), next));
  expect(await used()).toBe(3n);
});

it("a second pass refuses a request that the first has refused, without further headers", async () => {
  const refuse = vi.fn();
  const limit = nodeRateLimit(cluster.client, { ...API, cost: 7, refuse });
  const [request, next] = [new IncomingMessage(new Socket()), vi.fn()];
  const response = new ServerResponse(request);
  for (let count = 0; count < 2; count++)
    await new Promise((refused) => {
      refuse.mockImplementation(refused);
      limit(request, response, next);
    });
  expect(next).not.toHaveBeenCalled();
  expect(response.getHeader("RateLimit-Policy")).toBe('"api";q=6;w=3600');
});

it("a refusal is the response even if the caller of the Hono middleware drops its result, as some() did before Hono 4.13", async () => {
  const limit = hono({ cost: 7 });
  const app = new Hono().use(async (context, next) => void (await limit(context, next)));
  expect((await app.get("/", (context) => context.text("ok")).request("/")).status).toBe(429);
});
