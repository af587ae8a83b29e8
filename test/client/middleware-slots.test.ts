/** The middleware with a concurrency limit, against the real API and state machine. */

import { once } from "node:events";
import { createServer, type RequestListener, type Server } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { Readable } from "node:stream";
import { getRequestListener } from "@hono/node-server";
import { Hono } from "hono";
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { fetchRateLimit, honoRateLimit, nodeRateLimit } from "../../src/client/index.ts";
import { failure } from "./kit.ts";
import { type MemoryCluster, memoryCluster } from "./memory-cluster.ts";

const OPTIONS = { policy: ["api", "jobs"], subject: () => "a", timeoutMs: 60_000 };
const POLLING = { timeout: 20_000, interval: 5 };

let cluster: MemoryCluster;
let streams: ReadableStreamDefaultController<Uint8Array>[];
beforeEach(async () => {
  [cluster, streams] = [memoryCluster(), []];
  await cluster.client.policies.put("api", { max: 100, window: "1h" });
  await cluster.client.policies.put("jobs", { max: 1, algorithm: "concurrent" });
});

function openStream(): ReadableStream<Uint8Array> {
  return new ReadableStream({
    start(controller) {
      controller.enqueue(Uint8Array.of(65));
      streams.push(controller);
    },
  });
}

const respond = (): Response => new Response(openStream());
const request = (): Request => new Request("http://localhost/");
const used = async (policy: string): Promise<bigint> =>
  (await cluster.client.policies.subject(policy, "a")).used;
const untilUsed = (policy: string, amount: bigint) =>
  vi.waitUntil(async () => (await used(policy)) === amount, POLLING);
const outage = (code: string): Response => Response.json({ code, retryAfterMs: 600_000 }, { status: 503 });

async function listen(listener: RequestListener): Promise<{ server: Server; port: number; url: string }> {
  const server = createServer(listener).listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => void server.close().closeAllConnections());
  const { port } = server.address() as AddressInfo;
  return { server, port, url: `http://127.0.0.1:${port}` };
}

const FRAMEWORKS = {
  node(): RequestListener {
    const limit = nodeRateLimit(cluster.client, OPTIONS);
    return (incoming, response) =>
      limit(incoming, response, () => Readable.from(openStream()).pipe(response));
  },
  Hono: () =>
    getRequestListener(new Hono().use(honoRateLimit(cluster.client, OPTIONS)).get("/", respond).fetch),
  Fetch: () => getRequestListener(fetchRateLimit(cluster.client, OPTIONS, respond)),
};

describe.each(Object.entries(FRAMEWORKS))(
  "in the %s middleware, a request's concurrency slot",
  (_, create) => {
    it("is held until the stream ends, or the visitor disconnects", async () => {
      const { url } = await listen(create());
      const first = await fetch(url);
      const refused = await fetch(url);
      expect([first.status, refused.status, refused.headers.get("Retry-After")]).toEqual([200, 429, "1"]);
      streams[0]?.close();
      expect(await first.text()).toBe("A");
      await untilUsed("jobs", 0n);
      await (await fetch(url)).body?.cancel();
      await untilUsed("jobs", 0n);
      expect(await used("api")).toBe(2n);
    });

    it("is freed without running the handler if the visitor disconnects during the check", async () => {
      const { server, url } = await listen(create());
      const closed = once(server, "request").then(([, response]) => once(response, "close"));
      const visitor = new AbortController();
      cluster.intercept = (_, send) => {
        visitor.abort();
        return closed.then(send);
      };
      await failure(fetch(url, { signal: visitor.signal }));
      await untilUsed("api", 1n);
      await untilUsed("jobs", 0n);
      expect(streams).toEqual([]);
    });
  },
);

it("frees the concurrency slots of two pipelined HTTP requests when their connection closes", async () => {
  await cluster.client.policies.update("jobs", { max: 2 });
  const socket = connect((await listen(FRAMEWORKS.node())).port, "127.0.0.1");
  socket.write("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n".repeat(2));
  await vi.waitUntil(() => streams.length === 2, POLLING);
  socket.destroy();
  await untilUsed("jobs", 0n);
});

it("frees the concurrency slot after an error, and after a response without a body", async () => {
  const fail = (): never => {
    throw new Error("failed");
  };
  for (const handle of [
    fetchRateLimit(cluster.client, OPTIONS, fail),
    fetchRateLimit(cluster.client, { ...OPTIONS, onResult: fail }, respond),
    fetchRateLimit(cluster.client, OPTIONS, () => new Response(null, { status: 204 })),
  ]) {
    await handle(request()).catch(() => undefined);
    await untilUsed("jobs", 0n);
  }
  expect(await used("api")).toBe(3n);
});

it("renews the concurrency slot while the response streams, and stops renewing when it ends", async () => {
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
  onTestFinished(() => void vi.useRealTimers());
  const text = (await fetchRateLimit(cluster.client, OPTIONS, respond)(request())).text();
  const limit = vi.spyOn(cluster.client, "limit");
  for (let round = 0; round < 5; round++) {
    cluster.service.time += 20_000;
    vi.advanceTimersByTime(20_000);
    await limit.mock.results[round]?.value;
  }
  expect([await used("jobs"), await used("api")]).toEqual([1n, 1n]);
  streams[0]?.close();
  await text;
  await untilUsed("jobs", 0n);
  vi.advanceTimersByTime(60_000);
  expect(limit).toHaveBeenCalledTimes(6);
});

describe("concurrency limit middleware that falls back to limiting in memory", () => {
  async function start(): Promise<(request: Request) => Promise<Response>> {
    const handle = fetchRateLimit(cluster.client, { ...OPTIONS, fail: "local", onError: vi.fn() }, respond);
    await (await handle(request())).body?.cancel();
    await untilUsed("jobs", 0n);
    return handle;
  }

  it("allows one running request at a limit of 1 during an outage, refuses a second with 429, and allows another once the first ends", async () => {
    const handle = await start();
    cluster.intercept = async () => outage("NO_LEADER");
    const [first, second] = [await handle(request()), await handle(request())];
    await first.body?.cancel();
    const third = await handle(request());
    await third.body?.cancel();
    expect([first.status, second.status, third.status]).toEqual([200, 429, 200]);
  });

  it("releases the slot at the cluster if a limit check took it but the check's response was lost", async () => {
    const handle = await start();
    cluster.intercept = async (_, send) => {
      cluster.intercept = undefined;
      await send();
      return outage("OUTCOME_UNKNOWN");
    };
    const response = await handle(request());
    await untilUsed("jobs", 0n);
    expect([response.headers.get("RateLimit"), await used("api")]).toEqual([null, 2n]);
    await response.body?.cancel();
  });
});
