/** A handler or `refuse` returns the same `Response` to every visitor. */

import { Hono } from "hono";
import { beforeEach, describe, expect, it } from "vitest";
import { fetchRateLimit, honoRateLimit } from "../../src/client/index.ts";
import { type MemoryCluster, memoryCluster } from "./memory-cluster.ts";

type Call = () => Promise<Response>;

const URL = "http://localhost/";
const POLICY = '"api";q=6;w=3600';
const API = { policy: "api", subject: () => "a", timeoutMs: 60_000 };
const [SERVED, REFUSED] = [1, 7];

let cluster: MemoryCluster;
beforeEach(async () => {
  cluster = memoryCluster();
  await cluster.client.policies.put("api", { max: 6, window: "1h" });
});

function serveHono(app: Hono, cost: number, respond: () => Response): Call {
  app.use(honoRateLimit(cluster.client, { ...API, cost, refuse: respond })).get("/", respond);
  return async () => app.request("/");
}

const FRAMEWORKS: Readonly<Record<string, (cost: number, respond: () => Response) => Call>> = {
  Fetch(cost, respond) {
    const handle = fetchRateLimit(cluster.client, { ...API, cost, refuse: respond }, respond);
    return () => handle(new Request(URL));
  },
  Hono: (cost, respond) => serveHono(new Hono(), cost, respond),
  "a Hono whose `header` changes the handler's response"(cost, respond) {
    const app = new Hono().use((c, next) => {
      const header = (name: string, value?: string) => c.res.headers.append(name, value ?? "");
      Object.defineProperty(c, "header", { value: header });
      return next();
    });
    return serveHono(app, cost, respond);
  },
};

describe.each(Object.entries(FRAMEWORKS))("in %s", (_, serve) => {
  it.each([
    ["the handler", SERVED],
    ["refuse", REFUSED],
  ])("a reused response of %s has no headers of the previous visitor", async (_, cost) => {
    const shared = new Response(null, { status: 204, headers: { "Set-Cookie": "theme=light" } });
    const call = serve(cost, () => shared);
    (await call()).headers.append("Set-Cookie", "session=ada");
    const { headers } = await call();
    expect([headers.getSetCookie(), headers.get("RateLimit-Policy")]).toEqual([["theme=light"], POLICY]);
    expect([...shared.headers.keys()]).toEqual(["set-cookie"]);
  });

  it("every visitor gets the body of a reused refusal, whether or not the others read it", async () => {
    const shared = Response.json({ error: "limit" }, { status: 429 });
    const call = serve(REFUSED, () => shared);
    await (await call()).body?.cancel();
    for (const response of [...(await Promise.all([call(), call()])), await call()]) {
      expect([response.status, await response.json()]).toEqual([429, { error: "limit" }]);
      expect(response.headers.get("Content-Type")).toBe("application/json");
      expect(response.headers.get("RateLimit-Policy")).toBe(POLICY);
    }
  });
});
