import { beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { type ApiServer, serveApi } from "../../../src/api/index.ts";
import { nodeId } from "../../../src/raft/index.ts";
import {
  type Bench,
  expectProblem,
  expectRefusal,
  get,
  INCREMENT,
  makeBench,
  message,
  post,
} from "../kits/kit.ts";

const OTHER = "http://10.0.0.2:4000";
const FOREIGN = "https://evil.example";

let bench: Bench;
beforeEach(() => {
  bench = makeBench();
  const id = nodeId("n2");
  const member = { id, incarnation: "1".repeat(32), peer: "10.0.0.2:4100", api: `${OTHER}/` };
  bench.service.about = {
    configuration: { voters: [id], outgoing: [], learners: [], members: [member], removed: [] },
  };
});

function ask(method: string, path: string, headers: Readonly<Record<string, string>>): Promise<Response> {
  return Promise.resolve(bench.api.request(path, { method, headers }));
}

describe("a request from the origin of a cluster member", () => {
  it.each([
    OTHER,
    "http://127.0.0.1:4000",
    "http://localhost:4000",
    "http://app.localhost:4000",
    "http://[::1]:4000",
  ])("with Origin %s may read and write, and gets the CORS headers", async (origin) => {
    const written = await post(bench, INCREMENT, { headers: { Origin: origin } });
    const read = await get(bench, "/v1/counters/hits", { Origin: origin });
    for (const response of [written, read]) {
      expect(response.status).toBe(200);
      expect(response.headers.get("access-control-allow-origin")).toBe(origin);
      expect(response.headers.get("vary")).toMatch(/\bOrigin$/);
      expect(response.headers.get("access-control-expose-headers")).toContain("ETag, Idempotency-Replayed");
    }
    expect(read.headers.get("vary")).toBe("Accept, Origin");
  });

  it("gets Access-Control-Allow-Origin on error responses too", async () => {
    const headers = { Origin: OTHER };
    const refusals = [
      await get(bench, "/v1/counters/nope", headers),
      await get(bench, "/v1/counters?limit=x", headers),
      await get(bench, "/nowhere", headers),
      await post(bench, "/v1/counters", { headers }),
      await post(bench, INCREMENT, { body: "{", headers }),
    ];
    expect(refusals.map(({ status }) => status)).toEqual([404, 400, 404, 405, 400]);
    for (const response of refusals) expect(response.headers.get("access-control-allow-origin")).toBe(OTHER);
  });

  it("gets the allowed methods and headers in response to a preflight", async () => {
    const response = await ask("OPTIONS", "/v1/counters/hits", {
      Origin: OTHER,
      "Access-Control-Request-Method": "PUT",
      "Access-Control-Request-Headers": "content-type,if-match",
    });
    expect(response.status).toBe(204);
    expect(await response.text()).toBe("");
    expect(response.headers.get("access-control-allow-origin")).toBe(OTHER);
    expect(response.headers.get("access-control-allow-methods")).toBe("GET, HEAD, PUT, DELETE");
    const headers = response.headers.get("access-control-allow-headers")?.toLowerCase().split(", ");
    for (const name of [
      "idempotency-key",
      "raftally-session",
      "if-match",
      "content-type",
      "last-event-id",
      "accept",
      "x-request-id",
    ]) {
      expect(headers).toContain(name);
    }
    expect(response.headers.get("x-request-id")).not.toBeNull();
    const nowhere = await ask("OPTIONS", "/nowhere", {
      Origin: OTHER,
      "Access-Control-Request-Method": "GET",
    });
    await expectRefusal(nowhere, "ROUTE_NOT_FOUND");
  });

  it("may write once that origin becomes a member's URL, and gets 403 before and afterwards", async () => {
    const headers = { Origin: "http://10.0.0.9:4000" };
    expect((await post(bench, INCREMENT, { headers })).status).toBe(403);
    bench.service.about = { apiUrl: "http://10.0.0.9:4000/base/" };
    await expect.poll(async () => (await post(bench, INCREMENT, { headers })).status).toBe(200);
    bench.service.about = {};
    await expect.poll(async () => (await post(bench, INCREMENT, { headers })).status).toBe(403);
  });
});

describe("DNS rebinding protection, which trusts an Origin only if it equals Host and is a name of this machine or an IP address", () => {
  it.each([
    ["http://localhost:14000", "localhost:14000", 200],
    ["http://[::1]:14000", "[::1]:14000", 200],
    ["https://192.168.1.7", "192.168.1.7", 200],
    ["http://app.localhost:14000", "app.localhost:14000", 200],
    ["http://host.docker.internal:14000", "host.docker.internal:14000", 200],
    ["http://host.containers.internal:14000", "host.containers.internal:14000", 200],
    ["http://app.localhost:14000", "app.localhost:14001", 403],
    ["http://app.localhost.example:14000", "app.localhost.example:14000", 403],
    // Whoever owns a name can make it point here: that the page was served here says nothing.
    ["http://evil.example:14000", "evil.example:14000", 403],
    ["http://localhost:14000", "localhost:14001", 403],
    ["https://localhost:4000", "localhost:4001", 403],
    ["http://localhost:14000/", "localhost:14000", 403],
  ])("a write from Origin %s with Host %s gets status %i", async (origin, host, status) => {
    const response = await post(bench, INCREMENT, { headers: { Origin: origin, Host: host } });
    expect(response.status).toBe(status);
  });
});

describe("a browser's write to a follower", () => {
  const body = '{"by":5}';
  // As `fetch` and `navigator.sendBeacon` send text.
  const text = { Origin: OTHER, "Content-Type": "text/plain;charset=UTF-8" };

  function follow(): Bench {
    const leader = makeBench();
    bench.service.follow("http://127.0.0.1:1", leader.service);
    return leader;
  }

  it("is forwarded to the leader instead of redirected", async () => {
    const leader = follow();
    const response = await post(bench, INCREMENT, { body, headers: text });
    expect([response.status, response.headers.get("access-control-allow-origin")]).toEqual([200, OTHER]);
    expect(leader.service.counter("hits")?.value).toBe(5n);
  });

  it("gets FOREIGN_ORIGIN and does not reach the leader if its origin is foreign, while a write without Origin is redirected", async () => {
    const leader = follow();
    for (const origin of [FOREIGN, "null"]) {
      const response = await post(bench, INCREMENT, { body, headers: { ...text, Origin: origin } });
      await expectRefusal(response, "FOREIGN_ORIGIN");
    }
    await expectRefusal(await post(bench, INCREMENT, { body }), "NOT_LEADER");
    expect(leader.service.index).toBe(0);
  });
});

it("accepts JSON sent as text/plain with an allowed Origin, as sendBeacon sends it, and refuses it without an Origin header", async () => {
  const type = { "Content-Type": "text/plain;charset=UTF-8" };
  const page = { ...type, Origin: OTHER };
  expect((await post(bench, INCREMENT, { body: '{"by":5}', headers: page })).status).toBe(200);
  expect(bench.service.counter("hits")?.value).toBe(5n);
  await expectRefusal(await post(bench, INCREMENT, { body: "{}", headers: type }), "UNSUPPORTED_MEDIA_TYPE");
  const preflight = { Origin: OTHER, "Access-Control-Request-Method": "POST" };
  const asked = await ask("OPTIONS", INCREMENT, preflight);
  expect(asked.headers.get("access-control-allow-credentials")).toBeNull();
});

it("refuses a write with Origin: null as FOREIGN_ORIGIN, with a message that explains when browsers send null", async () => {
  const response = await post(bench, INCREMENT, { headers: { Origin: "null" } });
  await expectRefusal(response, "FOREIGN_ORIGIN", message("origin null"));
});

it("allows writes from the configured origins, but not from another scheme or subdomain", async () => {
  const named = makeBench({ origins: ["https://shop.example/cart", "http://localhost:5173"] });
  for (const [origin, status] of [
    ["https://shop.example", 200],
    ["http://localhost:5173", 200],
    ["http://127.0.0.1:5173", 200],
    ["http://app.localhost:5173", 200],
    ["https://app.localhost:5173", 403],
    ["http://shop.example", 403],
    ["https://www.shop.example", 403],
  ] as const) {
    const response = await post(named, INCREMENT, { headers: { Origin: origin } });
    expect([origin, response.status]).toEqual([origin, status]);
    expect(response.headers.get("access-control-allow-origin")).toBe(status === 200 ? origin : null);
  }
});

describe("a request from a foreign origin", () => {
  it.each([
    ["an unrelated site", FOREIGN],
    ["the word null", "null"],
    ["a member's host with another port", "http://10.0.0.2:4001"],
    ["a member's address with https instead of http", "https://10.0.0.2:4000"],
    ["a member's URL with a domain appended", `${OTHER}.evil.example`],
    ["400 letters instead of a URL", "x".repeat(400)],
  ])(
    "gets 403 for writes, and no Access-Control-Allow-Origin on reads, if Origin is %s",
    async (_, origin) => {
      const headers = { Origin: origin };
      for (const response of [
        await post(bench, INCREMENT, { headers }),
        await post(bench, INCREMENT, { body: "a=b", headers: { ...headers, "Content-Type": "text/plain" } }),
        await ask("PUT", "/v1/counters/hits", headers),
        await ask("DELETE", "/v1/counters/hits", headers),
        await ask("PATCH", "/v1/cluster/members/n1", headers),
        await post(bench, "/v1/cluster/transfer", { headers }),
      ]) {
        expect(response.status).toBe(403);
        expect(response.headers.get("access-control-allow-origin")).toBeNull();
        await expectRefusal(
          response,
          "FOREIGN_ORIGIN",
          origin === "null" ? message("origin null") : message("foreign origin", /".{4,100}?"/),
        );
      }
      const read = await get(bench, "/v1/counters", headers);
      expect(read.status).toBe(200);
      expect(read.headers.get("access-control-allow-origin")).toBeNull();
      expect(read.headers.get("vary")).toBe("Origin");
      expect(bench.service.index).toBe(0);
      expect(bench.service.changes).toEqual([]);
      expect(bench.service.transfers).toEqual([]);
    },
  );

  it("has its preflight refused with FOREIGN_ORIGIN", async () => {
    const response = await ask("OPTIONS", INCREMENT, {
      Origin: FOREIGN,
      "Access-Control-Request-Method": "POST",
    });
    expect(response.headers.get("access-control-allow-origin")).toBeNull();
    expect(response.headers.get("access-control-allow-methods")).toBeNull();
    await expectRefusal(response, "FOREIGN_ORIGIN");
  });
});

describe("a request without an Origin header", () => {
  it("is served without CORS headers", async () => {
    const response = await post(bench, INCREMENT);
    expect(response.status).toBe(200);
    expect(response.headers.get("vary")).toBeNull();
    expect(response.headers.get("access-control-allow-origin")).toBeNull();
  });

  it("gets 405 and an Allow header for OPTIONS", async () => {
    const response = await ask("OPTIONS", INCREMENT, {});
    await expectRefusal(response, "METHOD_NOT_ALLOWED");
    expect(response.headers.get("allow")).toBe("POST");
  });
});

it("over a real socket, refuses a form post from a foreign origin and accepts a same-origin write", async () => {
  const server: ApiServer = await serveApi(bench.api, { host: "127.0.0.1", port: 0 });
  onTestFinished(() => server.close(0));
  const url = `http://127.0.0.1:${server.port}`;
  const form = { Origin: FOREIGN, "Content-Type": "text/plain" };
  const refused = await fetch(url + INCREMENT, { method: "POST", headers: form, body: '{"by":1000}' });
  expectProblem(await refused.json(), "FOREIGN_ORIGIN");
  expect(bench.service.index).toBe(0);
  const done = await fetch(url + INCREMENT, { method: "POST", headers: { Origin: url } });
  expect(done.headers.get("access-control-allow-origin")).toBe(url);
  expect(bench.service.counter("hits")?.value).toBe(1n);
});

it("event streams send Access-Control-Allow-Origin to a member's origin, but not to a foreign one", async () => {
  const server: ApiServer = await serveApi(bench.api, { host: "127.0.0.1", port: 0 });
  onTestFinished(() => server.close(0));
  for (const path of ["/v1/watch", "/v1/cluster/events"]) {
    for (const [origin, allowed] of [
      [OTHER, OTHER],
      [FOREIGN, null],
    ] as const) {
      const leave = new AbortController();
      const url = `http://127.0.0.1:${server.port}${path}`;
      const stream = await fetch(url, { headers: { Origin: origin }, signal: leave.signal });
      expect([stream.status, stream.headers.get("content-type")]).toEqual([200, "text/event-stream"]);
      expect(stream.headers.get("access-control-allow-origin")).toBe(allowed);
      leave.abort();
    }
  }
});
