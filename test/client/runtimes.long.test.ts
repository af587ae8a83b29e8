/** The packed client and its middleware in each runtime that the manual names, against a real node. */

import { once } from "node:events";
import { type ClientRequest, get, type IncomingMessage, type ServerResponse } from "node:http";
import { connect } from "node:net";
import { buffer } from "node:stream/consumers";
import { brotliCompressSync, brotliDecompressSync, deflateSync, gzipSync, zstdCompressSync } from "node:zlib";
import { afterAll, beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../chaos/index.ts";
import { serveApi } from "../../src/api/index.ts";
import { certificateProblem } from "../../src/base/index.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { makeBench, OPERATOR } from "../api/kits/kit.ts";
import { requires } from "../support/capability.ts";
import { Authority, type CertificateWishes } from "../support/certificates.ts";
import { atFileEnd } from "../support/file-end.ts";
import { until } from "../support/until.ts";
import { fakeNode, json } from "./fake-node.ts";
import { memoryCluster } from "./memory-cluster.ts";
import { denoCommand, Project, type Server } from "./runtimes/launch.ts";

const RUNTIMES: Readonly<Record<string, () => Promise<Server>>> = {
  "Node.js": () => project.node(),
  Express: () => project.express(),
  "a Node.js route of Next.js": () => project.next("/nodejs"),
  "an edge route of Next.js": () => project.next("/edge"),
  "the middleware of Next.js": () => project.next("/middleware"),
  Bun: () => project.bun(),
  Deno: () => project.deno("deno.mjs"),
  "Hono on Deno": () => project.deno("hono.mjs"),
  workerd: () =>
    project.workerd(
      "application.mjs",
      'compatibilityDate = "2026-12-01"',
      'network = (allow = ["127.0.0.1/32"])',
    ),
};

const ENCODED: Readonly<Record<string, Buffer>> = {
  identity: Buffer.from("fetched"),
  gzip: gzipSync("fetched"),
  br: brotliCompressSync("fetched"),
  deflate: deflateSync("fetched"),
  zstd: zstdCompressSync("fetched"),
};

/** Shorter than the TTL of a slot, so that an expiry cannot pass for a release. */
const BEFORE_EXPIRY = { timeout: 45_000, interval: 10 };

let real: ProcessCluster;
let operator: RaftallyClient;
let project: Project;
let setup: Promise<void> | undefined;
let subjects = 0;

async function setUp(): Promise<void> {
  const flags = ["--new-cluster"];
  real = await ProcessCluster.start({ size: 1, launch: () => ({ flags }) });
  // A restart must not form a new cluster.
  flags.pop();
  atFileEnd(() => real.stop());
  operator = real.client(0, { timeoutMs: 60_000 });
  await operator.policies.put("rate", { max: 5, window: "1h" });
  await operator.policies.put("blocked", { max: 0, window: "1h" });
  await operator.policies.put("slots", { max: 1, algorithm: "concurrent" });
  project = await Project.create(real.urls);
}

beforeEach((context) => {
  requires(context, "runtimes");
  setup ??= setUp();
  return setup;
});

type Query = Readonly<Record<string, string>>;

async function receive(request: ClientRequest): Promise<IncomingMessage> {
  return (await once(request, "response"))[0];
}

describe.each(Object.entries(RUNTIMES))("the rate limit middleware in %s", (name, start) => {
  let server: Server | undefined;
  let subject: string;
  beforeEach(async () => {
    server ??= await start();
    subject = `visitor-${++subjects}`;
  }, 400_000);
  afterAll(() => server?.stop());

  /** Unlike `fetch`, this shows the response as it was sent. */
  const open = (query: Query): ClientRequest =>
    get(`${server?.url}?${new URLSearchParams({ subject, ...query })}`, { agent: false });
  const visit = async (query: Query) => {
    const response = await receive(open(query));
    const { statusCode: status, statusMessage, headers } = response;
    const bytes = await buffer(response);
    // workerd compresses a stream again, with its own settings.
    const body =
      name === "workerd" && headers["content-encoding"] === "br" ? brotliDecompressSync(bytes) : bytes;
    return { status, statusMessage, headers, body: body.toString("latin1") };
  };
  const visitAtOnce = async (count: number, query: Query): Promise<unknown[]> =>
    (await Promise.all(Array.from({ length: count }, () => visit(query)))).map(({ status }) => status).sort();
  const untilFreed = (): Promise<void> =>
    expect.poll(async () => (await operator.policies.subject("slots", subject)).used, BEFORE_EXPIRY).toBe(0n);

  it("serves 5 of 30 concurrent requests at a limit of 5, before and after the client starts to send several checks in one request", async () => {
    const expected = [...Array(5).fill(200), ...Array(25).fill(429)];
    expect(await visitAtOnce(30, { policy: "rate" })).toEqual(expected);
    await until(async () => {
      const { status, body } = await visit({ response: "calls", subject: `calls-${++subjects}` });
      expect([status, body]).toEqual([200, expect.stringContaining('"value":3,')]);
      return name === "workerd" || JSON.parse(body).isSharing;
    }, "the client shares a request");
    expect(await visitAtOnce(30, { policy: "rate", subject: `${subject}-later` })).toEqual(expected);
  });

  it("refuses a request over the limit with 429 and the RateLimit headers", async () => {
    await operator.limit({ policy: "rate", subject, cost: 5 });
    const { status, headers } = await visit({ policy: "rate" });
    expect([status, headers["ratelimit-policy"]]).toEqual([429, '"rate";q=5;w=3600']);
    expect(headers["ratelimit"]).toBe(`"rate";r=0;t=${headers["retry-after"]}`);
  });

  it.for([
    ["a rate limit", "rate"],
    ["a concurrency limit", "slots"],
  ] as const)(
    "passes the handler's responses through unchanged under %s, apart from the rate limit and framing headers",
    async ([, policy]) => {
      const upstream = await fakeNode(({ path }, response) => {
        const body = ENCODED[path.slice(1)] ?? "";
        // Node.js keeps the encoded length of a body that it decodes, so there the handler's own response would be cut off.
        if (/Bun|Deno/.test(name)) response.setHeader("content-length", body.length);
        response.writeHead(203, { "content-type": "text/csv", "content-encoding": path.slice(1) }).end(body);
      });
      const queries: Query[] = [
        ...["text", "json", "blob", "form", "empty", "cookies"].map((response) => ({ response })),
        ...Object.keys(ENCODED).map((coding) => ({ response: "upstream", url: `${upstream.url}/${coding}` })),
      ];
      // A response that holds a slot is sent as a stream, so its length is not announced.
      const framing = policy === "slots" ? ["content-length", "transfer-encoding"] : [];
      for (const query of queries) {
        subject = `visitor-${++subjects}`;
        const [direct, limited] = [await visit(query), await visit({ ...query, policy })];
        expect.soft(limited.headers["ratelimit"]).toContain(policy);
        for (const { headers } of [direct, limited])
          for (const header of ["date", "ratelimit", "ratelimit-policy", ...framing]) delete headers[header];
        expect.soft(limited, JSON.stringify(query)).toEqual(direct);
        await untilFreed();
      }
      // An edge route of Next.js cannot return this immutable response without the middleware.
      const { status, headers } = await visit({ policy, response: "redirect" });
      expect([status, headers.location]).toEqual([308, "http://localhost/elsewhere"]);
    },
  );

  it.for([
    "the response ends",
    "the visitor leaves during the body",
    "the visitor leaves before the headers",
  ])("holds a concurrency slot until %s", async (ending) => {
    const held: ServerResponse[] = [];
    const upstream = await fakeNode((_, response) => void held.push(response));
    const request = open({ policy: "slots", response: "upstream", url: upstream.url });
    request.on("error", () => undefined);
    const source = await until(() => held[0], "the handler runs");
    onTestFinished(() => void source.end());
    let response: IncomingMessage | undefined;
    if (!ending.endsWith("headers")) {
      source.write("A");
      response = await receive(request);
    }
    const { status, headers } = await visit({ policy: "slots" });
    expect([status, headers["ratelimit-policy"]]).toEqual([429, '"slots";q=1;qu="concurrent-requests"']);
    if (response !== undefined && ending === "the response ends") {
      source.end("B");
      expect(`${await buffer(response)}`).toBe("AB");
    } else request.socket?.resetAndDestroy();
    await untilFreed();
  });

  it("in an outage serves (fail: open), responds with 503 (closed) or limits in memory (local), and asks the cluster again afterwards", async () => {
    const [local, blocked] = [
      { policy: "rate", fail: "local" },
      { policy: "blocked", fail: "local" },
    ];
    expect([(await visit(local)).status, (await visit(blocked)).status]).toEqual([200, 429]);
    await real.kill("n1");
    try {
      expect(await visitAtOnce(6, local)).toEqual([200, 200, 200, 200, 429, 429]);
      expect(await visitAtOnce(20, blocked)).toEqual(Array(20).fill(429));
      expect(await visitAtOnce(2, { ...blocked, fail: "open" })).toEqual([200, 200]);
      expect(await visitAtOnce(2, { ...local, fail: "closed" })).toEqual([503, 503]);
    } finally {
      await real.startAll();
    }
    await expect.poll(() => visitAtOnce(1, { ...blocked, fail: "open" })).toEqual([429]);
  });
});

it.for([
  'compatibilityDate = "2022-10-31", compatibilityFlags = ["no_global_navigator"]',
  'compatibilityDate = "2024-09-23", compatibilityFlags = ["nodejs_compat"]',
  'compatibilityDate = "2026-12-01"',
])(
  "a Cloudflare Worker still enforces its limit after visitors disconnected during their limit checks (settings: %s)",
  async (compatibility) => {
    const cluster = memoryCluster();
    await cluster.client.policies.put("api", { max: 3, window: "1h" });
    let heldPath: string | undefined;
    const held: ServerResponse[] = [];
    const node = await fakeNode((asked, response) => {
      const { path, method, body, headers } = asked;
      if (path === heldPath) held.push(response);
      else if (path === "/token") response.end(OPERATOR);
      else
        void cluster
          .fetch(`http://localhost${path}`, {
            method,
            headers: headers as Record<string, string>,
            body: body || null,
          })
          .then(async (reply) => json(reply.status, await reply.text())(asked, response));
    });
    const outbound = `external = (address = "${new URL(node.url).host}", http = ())`;
    const { url, stop } = await project.workerd("canceled-worker.mjs", compatibility, outbound);
    onTestFinished(stop);

    for (heldPath of ["/token", ...Array(40).fill("/v1/limit")]) {
      const visitor = connect(Number(new URL(url).port), "127.0.0.1");
      visitor.write("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
      const response = await until(() => held.pop(), `the worker requests ${heldPath}`);
      // workerd does not cancel a request after an orderly close.
      visitor.resetAndDestroy();
      await once(response, "close");
    }
    heldPath = undefined;
    const statuses: number[] = [];
    for (let left = 260; left > 0; left--) statuses.push((await fetch(url, { method: "HEAD" })).status);
    expect(statuses).toEqual([200, 200, 200, ...Array(257).fill(429)]);
  },
);

it("the middleware in Deno checks limits over TLS, and reports the reason for each kind of certificate error", async () => {
  const { api, service } = makeBench();
  service.time = Date.now();
  const trusted = new Authority();
  const node = async (authority?: Authority, wishes: CertificateWishes = {}): Promise<string> => {
    const tls = authority && { certificate: { ...authority.issue(wishes), expiresMs: 0 }, only: true };
    const server = await serveApi(api, { host: "127.0.0.1", port: 0, ...(tls && { tls }) });
    onTestFinished(() => server.close(0));
    return `https://localhost:${server.port}`;
  };
  const good = await node(trusted);
  const operator = new RaftallyClient({ urls: [good], ca: trusted.cert, token: OPERATOR });
  await operator.policies.put("api", { max: 1, window: "1h" });
  const bad = {
    UNABLE_TO_VERIFY_LEAF_SIGNATURE: await node(new Authority("another")),
    CERT_HAS_EXPIRED: await node(trusted, { begins: new Date(0), ends: new Date(1_000) }),
    CERT_NOT_YET_VALID: await node(trusted, { begins: new Date(Date.now() + 3_600_000) }),
    ERR_TLS_CERT_ALTNAME_INVALID: await node(trusted, { names: ["n1.example"] }),
    ERR_SSL_WRONG_VERSION_NUMBER: await node(),
  };
  project.write("ca.pem", trusted.cert);
  const urls = [good, good, ...Object.values(bad)];
  const stdout = await project.run(...denoCommand("--cert=ca.pem", "deno-errors.mjs", ...urls));
  const errors = Object.keys(bad).map((code) =>
    expect.stringContaining(`${certificateProblem(code)?.reason}`),
  );
  expect(stdout.trim().split("\n")).toEqual(["200", "429", ...errors]);
});
