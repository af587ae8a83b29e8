/** The configurations of examples/gateways in the real nginx, Caddy and Traefik. */

import { hash } from "node:crypto";
import { once } from "node:events";
import {
  createServer,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
  type RequestListener,
  request,
} from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { freePorts, ProcessCluster } from "../../../chaos/index.ts";
import { serveApi } from "../../../src/api/index.ts";
import { hashOfToken } from "../../../src/node/access/index.ts";
import { AS_OPERATOR } from "../../api/kits/kit.ts";
import { LimitBench } from "../../api/kits/limit-kit.ts";
import { requires } from "../../support/capability.ts";
import { until } from "../../support/until.ts";
import { type Gateway, type GatewaySetup, startGateway } from "./gateway.ts";

const TOKEN = "gateway-token";
const POLICY = '"edge";q=3;w=3600';
const SPENT = hash("sha256", "spent");
const BODY = "x".repeat(200_000);

interface Received {
  readonly method: string | undefined;
  readonly url: string | undefined;
  readonly headers: IncomingHttpHeaders;
  /** Each `X-Api-Key`. */
  readonly keys: readonly string[];
  readonly body: string;
}

async function listen(listener: RequestListener): Promise<number> {
  const server = createServer({ maxHeaderSize: 100_000 }, listener).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, "listening");
  return (server.address() as AddressInfo).port;
}

/** A gateway in front of an application that records its requests. */
class Site {
  readonly received: Received[] = [];
  #port = 0;

  static async start(gateway: Gateway, setup: Omit<GatewaySetup, "application">): Promise<Site> {
    const site = new Site();
    const application = await listen((incoming, outgoing) => {
      const { method, url, headers } = incoming;
      const keys = incoming.headersDistinct["x-api-key"] ?? [];
      void text(incoming).then((body) => {
        if (url !== "/") site.received.push({ method, url, headers, keys, body });
        if (url === "/crash") incoming.socket.destroy();
        else outgoing.writeHead(Number(/^\/status\/(\d+)/.exec(url ?? "")?.[1] ?? 200)).end("application");
      });
    });
    site.#port = await startGateway(gateway, { ...setup, application });
    return site;
  }

  /** Unlike `fetch`, this sends any header, and from any loopback address. */
  async send(
    path: string,
    options: { method?: string; headers?: OutgoingHttpHeaders; localAddress?: string } = {},
  ) {
    const sent = request({ host: "127.0.0.1", port: this.#port, path, agent: false, ...options });
    const [response] = await once(sent.end(options.method === "POST" ? BODY : undefined), "response");
    const headers: IncomingHttpHeaders = response.headers;
    return { status: Number(response.statusCode), headers, body: await text(response) };
  }
}

/** A node that requires tokens, and has no policy yet. Its cluster time stands still. */
async function startNode(): Promise<{
  api: LimitBench;
  port: number;
  createPolicy(max: number): Promise<unknown>;
}> {
  const api = new LimitBench();
  const settings = {
    access: { may: {} },
    "token:gateway": { hash: hashOfToken(TOKEN), may: { limit: ["edge:"] } },
  };
  for (const [name, value] of Object.entries(settings))
    await api.service.write({ operation: { kind: "setting", name, value: JSON.stringify(value) } });
  const server = await serveApi(api.bench.api, { host: "127.0.0.1", port: 0 });
  onTestFinished(() => server.close(0).then(() => api.service.telemetry.close()));
  const createPolicy = (max: number): Promise<unknown> =>
    api.ok("PUT", "/v1/policies/edge", { max, window: "1h" }, AS_OPERATOR);
  return { api, port: server.port, createPolicy };
}

async function startSite(gateway: Gateway, max: number, setup: Partial<GatewaySetup> = {}) {
  const { api, port, createPolicy } = await startNode();
  const site = await Site.start(gateway, { nodes: [port, port, port], token: TOKEN, ...setup });
  await createPolicy(max);
  return { site, service: api.service };
}

/** Nodes that pass their health checks, and never respond to a limit check. */
async function startSilentNodes(onCheck?: () => void): Promise<readonly number[]> {
  const start = (): Promise<number> =>
    listen(({ url }, outgoing) => void (url === "/readyz" ? outgoing.end() : onCheck?.()));
  return [await start(), await start(), await start()];
}

/** Each function returns the ports of three nodes. */
const OUTAGES: Readonly<Record<string, () => Promise<readonly number[]>>> = {
  "are down": () => freePorts(3),
  "do not respond": () => startSilentNodes(),
  "have no leader": async () => {
    const { api, port } = await startNode();
    api.service.refuseReads = { kind: "failed", code: "NO_LEADER", detail: "test", retryAfterMs: 500 };
    return [port, port, port];
  },
};

describe.each<Gateway>(["nginx", "caddy", "traefik"])(
  "the example rate-limiting gateway for %s",
  (gateway) => {
    beforeEach((context) => requires(context, gateway));

    it("forwards requests up to the limit of their client address, and then responds with 429 and rate limit headers", async () => {
      const { site } = await startSite(gateway, 3);
      for (const remaining of [2, 1, 0]) {
        const allowed = await site.send("/page");
        expect(allowed).toMatchObject({ status: 200, body: "application" });
        const { headers } = gateway === "traefik" ? (site.received.at(-1) ?? {}) : allowed;
        expect(headers).toMatchObject({
          "ratelimit-policy": POLICY,
          ratelimit: `"edge";r=${remaining};t=3600`,
        });
      }
      const headers = { "ratelimit-policy": POLICY, ratelimit: '"edge";r=0;t=3600', "retry-after": "3600" };
      for (const method of ["GET", "HEAD", "POST", "OPTIONS"])
        expect(await site.send("/page", { method })).toMatchObject({ status: 429, headers });
      expect(site.received).toHaveLength(3);
      expect((await site.send("/page", { localAddress: "127.0.0.2" })).status).toBe(200);
    });

    it("counts each request once for its real address despite forged headers, and forwards it unchanged", async () => {
      const { site, service } = await startSite(gateway, 100);
      const own = { authorization: "Bearer user", origin: "https://shop.example", "idempotency-key": "same" };
      const forged = { "X-Real-IP": "203.0.113.7", "X-Forwarded-For": "203.0.113.7" };
      const requests = [
        { method: "POST", url: "/orders?header=X-Forwarded-For&cost=50&page=2", headers: own },
        { method: "POST", url: "/orders", headers: { ...own, "raftally-session": "x", "if-match": "x" } },
        { method: "OPTIONS", url: "/orders", headers: { ...own, "access-control-request-method": "PUT" } },
        { method: "DELETE", url: "/orders/1", headers: { prefer: "redirect" } },
      ];
      for (const { method, url, headers } of requests) {
        const all = { ...headers, ...forged, "Raftally-Token": "forged", Connection: "X-Real-IP" };
        expect((await site.send(url, { method, headers: all, localAddress: "127.0.0.2" })).status).toBe(200);
      }
      expect(site.received).toMatchObject(requests);
      expect(site.received.map(({ body }) => body.length)).toEqual([BODY.length, BODY.length, 0, 0]);
      expect(site.received.map(({ headers }) => headers["x-real-ip"])).not.toContain("203.0.113.7");
      expect(JSON.stringify(site.received)).not.toContain(TOKEN);
      expect(service.counter("edge:127.0.0.2:window")?.value).toBe(4n);
    });

    it.for([
      ["limit", "header=X-Api-Key", [], `subjects/${SPENT}`],
      ["budget", "header=X-Real-IP&labels=key:X-Api-Key", ["key"], `subjects/127.0.0.1/budgets/key=${SPENT}`],
    ] as const)(
      "never gives the application a key whose %s is spent, even if the client repeats its header",
      async ([, keyQuery, labels, rule]) => {
        const { api, port } = await startNode();
        const site = await Site.start(gateway, { nodes: [port, port, port], token: TOKEN, keyQuery });
        await api.ok("PUT", "/v1/policies/edge", { max: 100, per: "month", labels }, AS_OPERATOR);
        await api.ok("PUT", `/v1/policies/edge/${rule}`, { max: 0 }, AS_OPERATOR);
        const send = async (keys: string[], others: OutgoingHttpHeaders = {}) =>
          (await site.send("/page", { headers: { "X-Api-Key": keys, ...others } })).status;
        expect([await send(["fresh"]), await send(["spent"])]).toEqual([200, 429]);
        await send(["fresh", "spent"]);
        await send(["spent", "fresh"]);
        await send(["", "spent"]);
        await send(["spent"], { Connection: "X-Api-Key" });
        const keys = site.received.flatMap(({ keys }) => keys);
        expect(keys).toContain("fresh");
        expect(keys).not.toContain("spent");
      },
    );

    it("returns the application's own errors unchanged, even if configured to fail open", async () => {
      const { site } = await startSite(gateway, 100, { failsOpen: true });
      for (const status of [403, 500, 503])
        expect(await site.send(`/status/${status}`)).toMatchObject({ status, body: "application" });
      expect((await site.send("/crash", { method: "POST" })).status).toBe(502);
      expect(site.received).toHaveLength(4);
    });

    it("does not let a blocked client trigger fail-open with malformed or oversized requests", async () => {
      const { site } = await startSite(gateway, 0, { failsOpen: true });
      const long = "x".repeat(20_000);
      // Go's HTTP client refuses to send this request, which must not make the nodes look unhealthy.
      const unsendable = { "Transfer-Encoding": "chunked", Trailer: "not a name" };
      for (let node = 0; node < 3; node++) await site.send("/page", { method: "POST", headers: unsendable });
      const responses = [
        await site.send("/page", {
          headers: { Connection: "X-Real-IP, Raftally-Token, X-Forwarded-Method" },
        }),
        await site.send("/page", { headers: { Connection: "Upgrade", Upgrade: "websocket" } }),
        await site.send("/page", { method: "POST", headers: { Expect: "100-continue" } }),
        await site.send("/page", { headers: { Cookie: long } }),
        await site.send(`/${long}`),
      ];
      const tooLong = { nginx: [400, 414], caddy: [431, 431], traefik: [429, 429] }[gateway];
      expect(responses.map(({ status }) => status)).toEqual([429, 429, 429, ...tooLong]);
      expect(site.received).toEqual([]);
    });

    it("responds with a server error if its own API token is wrong, even if configured to fail open", async () => {
      const { site } = await startSite(gateway, 3, { token: "wrong", failsOpen: true });
      expect((await site.send("/page")).status).toBe(gateway === "nginx" ? 503 : 500);
      expect(site.received).toEqual([]);
    });

    describe.each(Object.entries(OUTAGES))("if all nodes %s", (_, outage) => {
      it("rejects requests by default (fails closed)", async () => {
        const site = await Site.start(gateway, { nodes: await outage(), timesOut: true });
        expect((await site.send("/page")).status).toBeOneOf(gateway === "traefik" ? [502, 503, 504] : [503]);
        expect(site.received).toEqual([]);
      });

      it("forwards requests if configured to fail open", async () => {
        const site = await Site.start(gateway, { nodes: await outage(), timesOut: true, failsOpen: true });
        for (const method of ["POST", "GET"])
          expect(await site.send("/page", { method })).toMatchObject({ status: 200, body: "application" });
        expect(site.received.map(({ body }) => body.length)).toEqual([BODY.length, 0]);
      });
    });

    it("responds with 503 or 504, and does not retry on another node, if the rate limit check times out", async () => {
      let checks = 0;
      const site = await Site.start(gateway, {
        nodes: await startSilentNodes(() => checks++),
        timesOut: true,
      });
      expect((await site.send("/page")).status).toBe(gateway === "traefik" ? 504 : 503);
      // The start of the gateway has made the first check.
      await expect.poll(() => checks).toBe(2);
    });

    it("still responds with 200 to every request if two of its three nodes are down", async () => {
      const { port, createPolicy } = await startNode();
      const site = await Site.start(gateway, { nodes: [...(await freePorts(2)), port], token: TOKEN });
      await createPolicy(100);
      for (let sent = 0; sent < 20; sent++) expect((await site.send("/page")).status).toBe(200);
    });

    it("responds with 429 once the limit is used up, even if it is connected only to a follower", async () => {
      const cluster = await ProcessCluster.start();
      onTestFinished(() => cluster.stop());
      const leader = await cluster.leader();
      const follower = cluster.nodes.find(({ id }) => id !== leader)?.url ?? "";
      const site = await Site.start(gateway, { nodes: Array(3).fill(Number(new URL(follower).port)) });
      const headers = { "Content-Type": "application/json" };
      const init = { method: "PUT", headers, body: '{"max":3,"window":"1h"}' };
      await expect.poll(async () => (await fetch(`${follower}/v1/policies/edge`, init)).status).toBe(200);
      // On a busy machine, an election can make a check fail, with or without counting it.
      const statuses: number[] = [];
      await until(
        async () => statuses.push((await site.send("/page")).status) > 0 && statuses.includes(429),
        "a refusal",
      );
      expect(statuses.filter((status) => status < 500).join()).toMatch(/^(?:200,){1,3}429$/);
    });
  },
);
