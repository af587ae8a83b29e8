import { createHash } from "node:crypto";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { type ApiOptions, serveApi } from "../../../src/api/index.ts";
import { PERMISSIONS } from "../../../src/base/index.ts";
import { hashOfToken } from "../../../src/node/access/index.ts";
import { nodeId } from "../../../src/raft/index.ts";
import { type Bench, expectRefusal, type Headers, makeBench, OPERATOR, RawConnection } from "../kits/kit.ts";

const PATH = "/v1/policies/api/gate";
const GATE = `${PATH}?header=X-Real-IP`;
const ADDRESS = "203.0.113.7";
const GATEWAY: Headers = { "Raftally-Token": "none", "X-Real-IP": ADDRESS };
const POLICY = '"api";q=2;w=60';

async function start(options: Partial<ApiOptions> = {}): Promise<Bench> {
  const bench = makeBench(options);
  onTestFinished(() => bench.service.telemetry.close());
  bench.service.time = Date.parse("2030-01-10T12:00:00Z");
  await put(bench, "api", { max: 2, window: "1m", subjects: "text" });
  return bench;
}

async function put({ api }: Bench, path: string, body: object): Promise<void> {
  const headers = { "Content-Type": "application/json", Authorization: `Bearer ${OPERATOR}` };
  const init = { method: "PUT", headers, body: JSON.stringify(body) };
  expect((await api.request(`/v1/policies/${path}`, init)).status).toBe(200);
}

async function setting({ service }: Bench, name: string, value: object): Promise<void> {
  await service.write({ operation: { kind: "setting", name, value: JSON.stringify(value) } });
}

/** Turns authentication on. Only the token `gateway` may check the policy. */
async function requireTokens(bench: Bench, fields: object = {}): Promise<void> {
  await setting(bench, "access", { may: {} });
  for (const [name, may] of Object.entries({ gateway: { limit: ["api:"] }, other: { limit: ["other:"] } }))
    await setting(bench, `token:${name}`, { hash: hashOfToken(name), may, ...fields });
}

async function check(
  { api }: Bench,
  headers: Headers = {},
  target = GATE,
  method = "GET",
): Promise<Response> {
  return await api.request(target, { method, headers: { ...GATEWAY, ...headers } });
}

it("the forward-auth route refuses a check of a concurrency policy with GATEWAY_MISCONFIGURED, and takes no slot", async () => {
  const bench = await start();
  for (const max of [0, 1]) {
    await put(bench, "jobs", { max, algorithm: "concurrent" });
    await expectRefusal(await check(bench, {}, GATE.replace("api", "jobs")), "GATEWAY_MISCONFIGURED");
    expect(await (await bench.api.request("/v1/counters")).json()).toMatchObject({ counters: [] });
  }
});

function summarize({ status, headers }: Response): readonly unknown[] {
  return [status, ...["ratelimit-policy", "ratelimit", "retry-after"].map((name) => headers.get(name))];
}

const THREE_CHECKS = [
  [200, POLICY, '"api";r=1;t=60', null],
  [200, POLICY, '"api";r=0;t=60', null],
  [429, POLICY, '"api";r=0;t=60', "60"],
];

async function checkThrice(...request: Parameters<typeof check>): Promise<unknown[]> {
  const responses = [await check(...request), await check(...request), await check(...request)];
  return responses.map(summarize);
}

function used({ service }: Bench, subject: string): bigint | undefined {
  return service.counter(`api:${subject}:window`)?.value;
}

async function connect({ api }: Bench): Promise<RawConnection> {
  const server = await serveApi(api, { host: "127.0.0.1", port: 0 });
  onTestFinished(() => server.close(0));
  return new RawConnection(server.port);
}

function rawRequest(target: string, lines: string): string {
  return `GET ${target} HTTP/1.1\r\nHost: localhost\r\nRaftally-Token: none\r\n${lines}\r\n\r\n`;
}

describe("the forward-auth route", () => {
  it.each(["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "PROPFIND"])(
    "allows %s requests up to the limit, and refuses the next one",
    async (method) => {
      expect(await checkThrice(await start(), {}, GATE, method)).toEqual(THREE_CHECKS);
    },
  );

  it("charges the amount in ?cost=, and refuses a request over the limit with 403 instead of 429 if the URL has refusal=403", async () => {
    const bench = await start();
    const target = `${GATE}&cost=2&refusal=403`;
    expect(summarize(await check(bench, {}, target))).toEqual(THREE_CHECKS[1]);
    bench.service.time += 45_500;
    expect(summarize(await check(bench, {}, target))).toEqual([403, POLICY, '"api";r=0;t=15', "15"]);
  });

  it("responds 429 without Retry-After if the cost is larger than the whole limit", async () => {
    const response = await check(await start(), {}, `${GATE}&cost=3`);
    expect(summarize(response)).toEqual([429, POLICY, '"api";r=2', null]);
  });

  it("allows and counts a request over the limit if the policy has enforce: false", async () => {
    const bench = await start();
    await put(bench, "api", { max: 2, window: "1m", enforce: false });
    expect((await checkThrice(bench)).at(-1)).toEqual(THREE_CHECKS[1]);
    expect(used(bench, ADDRESS)).toBe(3n);
  });

  it("responds 429 without a Raft log write to a subject that has used up its limit", async () => {
    const bench = await start();
    await checkThrice(bench);
    const { index } = bench.service;
    expect(await checkThrice(bench)).toEqual(Array(3).fill(THREE_CHECKS[2]));
    expect(bench.service.index).toBe(index);
  });

  it.each<Headers>([
    { Authorization: "Bearer unknown" },
    { Authorization: "Bearer other", Prefer: "redirect" },
    { Origin: "https://shop.example" },
    { "Idempotency-Key": "same" },
    { "Raftally-Session": "id=1, seq=1, first=1" },
    { "If-Match": '"7"', "If-None-Match": "*" },
    { "Content-Type": "text/csv", "Content-Length": "9999999", Accept: "text/plain" },
  ])(
    "on a follower ignores the end user's headers %o, forwards the check to the leader, and enforces the limit as usual",
    async (headers) => {
      const bench = await start();
      await requireTokens(bench);
      bench.service.about = { role: "follower", leader: { id: nodeId("n2"), url: "http://127.0.0.1:1" } };
      const forward = vi.spyOn(bench.service, "forward");
      const all = { ...headers, "Raftally-Token": "gateway" };
      expect(await checkThrice(bench, all, GATE, "POST")).toEqual(THREE_CHECKS);
      expect(forward).toHaveBeenCalledTimes(3);
    },
  );

  it("counts a request that has a Content-Length but sends no body, responds 200, and closes the connection", async () => {
    const bench = await start();
    const connection = await connect(bench);
    const plain = await connection.send(rawRequest(GATE, "X-Real-IP: a")).answer();
    expect([plain.status, plain.body]).toEqual([200, ""]);
    expect(plain.head).toMatch(/^connection: keep-alive/im);
    const announced = await connection.send(rawRequest(GATE, "X-Real-IP: a\r\nContent-Length: 500")).answer();
    expect(announced.head).toMatch(/^connection: close/im);
    await connection.untilClosed();
    expect([announced.status, used(bench, "a")]).toEqual([200, 2n]);
  });
});

describe("a script on a web page", () => {
  const PREFLIGHT = {
    Origin: "http://127.0.0.1:4000",
    "Access-Control-Request-Method": "GET",
    "Access-Control-Request-Headers": "raftally-token",
  };

  it("gets GATEWAY_MISCONFIGURED and no CORS headers if it calls the forward-auth route directly, even with an allowed origin and authentication off", async () => {
    const bench = await start();
    const { index } = bench.service;
    for (const method of ["GET", "POST", "OPTIONS"]) {
      const response = await bench.api.request(GATE, { method, headers: PREFLIGHT });
      await expectRefusal(response, "GATEWAY_MISCONFIGURED", /^TOKEN_REQUIRED/);
      expect([...response.headers.keys()].filter((name) => name.startsWith("access-control"))).toEqual([]);
    }
    expect(bench.service.index).toBe(index);
  });

  it("is not granted the gateway's header Raftally-Token in the response to a CORS preflight of /v1/limit", async () => {
    const { api } = await start();
    const { status, headers } = await api.request("/v1/limit", { method: "OPTIONS", headers: PREFLIGHT });
    expect(status).toBe(204);
    expect(headers.get("access-control-allow-headers")).not.toMatch(/raftally-token|\*/i);
  });

  it("has its CORS preflight rate-limited like any request when a gateway passes it on to the forward-auth route", async () => {
    expect(await checkThrice(await start(), PREFLIGHT, GATE, "OPTIONS")).toEqual(THREE_CHECKS);
  });
});

describe("the rate-limited subject, which the forward-auth route reads from a request header,", () => {
  const HASH = createHash("sha256").update("s3cret").digest("hex");

  it.each([
    ["the escaped value a%3Ab if the header is a:b", "X-User", "X-User: a:b", "a%3Ab"],
    ["the header's unchanged value if that is not ASCII", "X-User", "X-User: Zoë", "Zoë"],
    ["a placeholder if the header is missing", "X-User", "X-Other: a", "-"],
    ["a placeholder if the header is empty", "X-User", "X-User:", "-"],
    [
      "a placeholder if the header is missing and is named like the JavaScript property constructor",
      "constructor",
      "X-User: a",
      "-",
    ],
    [
      "the SHA-256 hash of the header's value if the URL has hash=true",
      "X-User&hash=true",
      "X-User: s3cret",
      HASH,
    ],
    [
      "the IPv4 address in X-Forwarded-For without its port",
      "X-Forwarded-For",
      `X-Forwarded-For: ${ADDRESS}:51000`,
      ADDRESS,
    ],
    [
      "the bracketed IPv6 address in X-Forwarded-For without its port",
      "X-Forwarded-For",
      "X-Forwarded-For: forged, [2001:db8::1]:51000",
      "2001%3Adb8%3A%3A1",
    ],
    [
      "the whole IPv6 address if its last group looks like a port",
      "X-Forwarded-For",
      "X-Forwarded-For: 2001:db8::1:80",
      "2001%3Adb8%3A%3A1%3A80",
    ],
    [
      "the last address if X-Forwarded-For lists several",
      "X-Forwarded-For",
      `X-Forwarded-For: forged, ${ADDRESS}`,
      ADDRESS,
    ],
    [
      "the address in the last of two X-Forwarded-For headers",
      "X-Forwarded-For",
      `X-Forwarded-For: forged\r\nX-Forwarded-For: ${ADDRESS}`,
      ADDRESS,
    ],
    ["the hash of a bearer token", "Authorization", "Authorization: Bearer s3cret", HASH],
    [
      "the hash of a bearer token, ignoring the scheme's case and extra spaces",
      "Authorization",
      "Authorization: bEARER   s3cret",
      HASH,
    ],
    ["the hash of an Authorization value without a scheme", "Authorization", "Authorization: s3cret", HASH],
    ["a placeholder if Authorization is missing", "Authorization", "X-Other: a", "-"],
    ["the hash of the Cookie header", "cookie", "Cookie: s3cret", HASH],
    ["the hash of X-Api-Key, ignoring the name's case", "X-API-KEY", "X-Api-Key: s3cret", HASH],
    ["the hash of X-Auth-Token", "X-Auth-Token", "X-Auth-Token: s3cret", HASH],
  ])("is %s", async (_, name, lines, subject) => {
    const bench = await start();
    const connection = await connect(bench);
    const { status } = await connection.send(rawRequest(`${PATH}?header=${name}`, lines)).answer();
    expect([status, used(bench, subject)]).toEqual([200, 1n]);
  });

  it.each(["X-Api-Key", "Authorization"])("fails the check if %s is sent twice", async (name) => {
    const bench = await start();
    const request = rawRequest(`${PATH}?header=${name}`, `${name}: s3cret\r\n${name}: noise`);
    const { status, body } = await (await connect(bench)).send(request).answer();
    expect([status, JSON.parse(body).code]).toEqual([500, "GATEWAY_MISCONFIGURED"]);
    expect([used(bench, "-"), used(bench, HASH)]).toEqual([undefined, undefined]);
  });

  it("gets the limit of its per-subject override, even if it is a hashed credential or the placeholder for a missing header", async () => {
    const bench = await start();
    await put(bench, `api/subjects/${HASH}`, { max: 500 });
    await put(bench, "api/subjects/-", { max: 0 });
    const target = `${PATH}?header=Authorization`;
    const known = await check(bench, { Authorization: "Bearer s3cret" }, target);
    expect(known.headers.get("ratelimit")).toBe('"api";r=499;t=60');
    expect((await check(bench, {}, target)).status).toBe(429);
  });
});

describe("a gateway's request to the forward-auth route", () => {
  it.each([
    ["an empty token", "TOKEN_REQUIRED", "", GATE],
    ["an unknown token", "TOKEN_REQUIRED", "unknown", GATE],
    ["a token for another policy", "NOT_ALLOWED", "other", GATE],
    ["an unknown policy", "POLICY_NOT_FOUND", "other", "/v1/policies/other/gate?header=X-Real-IP"],
    ["an invalid policy name", "INVALID_KEY", "gateway", "/v1/policies/-/gate?header=X-Real-IP"],
    ["no ?header= parameter", "INVALID_QUERY", "gateway", PATH],
    ["a space in the ?header= parameter", "INVALID_QUERY", "gateway", `${PATH}?header=a+b`],
    ["two ?header= parameters", "INVALID_QUERY", "gateway", `${GATE}&header=X-Other`],
    ["a cost of 0", "INVALID_QUERY", "gateway", `${GATE}&cost=0`],
    ["a negative cost", "INVALID_QUERY", "gateway", `${GATE}&cost=-1`],
    ["a refusal status of 200", "INVALID_QUERY", "gateway", `${GATE}&refusal=200`],
  ])("with %s gets 500 GATEWAY_MISCONFIGURED, which names the cause %s", async (_, cause, token, target) => {
    const bench = await start();
    await requireTokens(bench);
    const { index } = bench.service;
    const response = await check(
      bench,
      { "Raftally-Token": token, Authorization: `Bearer ${OPERATOR}` },
      target,
    );
    await expectRefusal(response, "GATEWAY_MISCONFIGURED", new RegExp(`^${cause}`));
    expect([response.headers.get("www-authenticate"), bench.service.index]).toEqual([null, index]);
  });

  it.each(PERMISSIONS)(
    "with a token that has only the %s permission gets 200 if that is limit, count or write, and 500 otherwise",
    async (permission) => {
      const bench = await start();
      await requireTokens(bench, { may: { [permission]: [""] } });
      const { status } = await check(bench, { "Raftally-Token": "gateway" });
      expect(status).toBe(["limit", "count", "write"].includes(permission) ? 200 : 500);
    },
  );

  it.each(["node", "token"])(
    "gets 503, not 429, when the gateway itself exceeds the API request rate limit of the %s",
    async (owner) => {
      const rateLimit = { requests: 1, seconds: 3_600 };
      const bench = await start(owner === "node" ? { rateLimit } : {});
      await requireTokens(bench, owner === "token" ? { rateLimit } : {});
      const headers = { "Raftally-Token": "gateway" };
      expect(summarize(await check(bench, headers))).toEqual(THREE_CHECKS[0]);
      const throttled = await check(bench, { ...headers, Authorization: "Bearer other" });
      expect(summarize(throttled)).toEqual([503, null, null, expect.stringMatching(/^3\d{3}$/)]);
      await expectRefusal(throttled, "OVERLOADED");
      expect(used(bench, ADDRESS)).toBe(1n);
    },
  );
});
