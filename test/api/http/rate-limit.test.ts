import { describe, expect, it, onTestFinished } from "vitest";
import { serveApi } from "../../../src/api/index.ts";
import { networkOf } from "../../../src/base/index.ts";
import { hashOfToken } from "../../../src/node/access/index.ts";
import { type Bench, expectProblem, get, type Headers, INCREMENT, makeBench, post } from "../kits/kit.ts";

const LIMIT = { requests: 3, seconds: 60 };

/** The bench behind a real socket. */
async function serve(bench: Bench): Promise<string> {
  const server = await serveApi(bench.api, { host: "127.0.0.1", port: 0 });
  onTestFinished(() => server.close(0));
  return `http://127.0.0.1:${server.port}`;
}

function told(response: Response): readonly (string | null)[] {
  return [response.headers.get("ratelimit-policy"), response.headers.get("ratelimit")];
}

describe("the node's own rate limit on HTTP requests", () => {
  it("counts requests per address, sends RateLimit headers, and responds with 429 beyond the limit", async () => {
    const bench = makeBench({ rateLimit: LIMIT });
    const url = await serve(bench);
    const increment = (): Promise<Response> => fetch(url + INCREMENT, { method: "POST" });
    const first = await increment();
    expect(told(first)).toEqual(['"default";q=3;w=60', '"default";r=2;t=60']);
    expect((await increment()).status).toBe(200);
    expect(told(await increment())[1]).toMatch(/^"default";r=0;t=(60|59)$/);
    const refused = await increment();
    expect(refused.status).toBe(429);
    expect(told(refused)).toEqual(['"default";q=3;w=60', expect.stringMatching(/^"default";r=0;t=(60|59)$/)]);
    expect(refused.headers.get("retry-after")).toMatch(/^(60|59)$/);
    const problem = expectProblem(
      await refused.json(),
      "TOO_MANY_REQUESTS",
      "more than 3 requests in 60 s with this address",
    );
    expect(problem["retryAfterMs"]).toBeGreaterThan(50_000);
    expect(bench.service.counter("hits")?.value).toBe(3n);
  });

  it("also counts reads, failed requests and unknown routes", async () => {
    const url = await serve(makeBench({ rateLimit: LIMIT }));
    const statuses: number[] = [];
    for (const path of ["/v1/counters", "/v1/counters/nope", "/nowhere", "/nowhere", "/v1/counters"]) {
      const response = await fetch(url + path);
      statuses.push(response.status);
      expect(told(response)[0]).toBe('"default";q=3;w=60');
    }
    expect(statuses).toEqual([200, 404, 404, 429, 429]);
  });

  it("admits a client again when the window has passed", async () => {
    const bench = makeBench({ rateLimit: { requests: 1, seconds: 1 } });
    const ask = async (): Promise<number> => (await get(bench, "/v1/counters")).status;
    expect(await ask()).toBe(200);
    // At once, unless this process has just stood still for a second.
    await expect.poll(ask, { interval: 1 }).toBe(429);
    await expect.poll(ask).toBe(200);
  });

  it("does not count health checks", async () => {
    const bench = makeBench({ rateLimit: { requests: 1, seconds: 60 } });
    for (let n = 0; n < 5; n++) {
      for (const path of ["/livez", "/readyz?verbose"]) {
        const response = await get(bench, path);
        expect([response.status, ...told(response)]).toEqual([200, null, null]);
      }
    }
    expect((await get(bench, "/v1/counters")).status).toBe(200);
  });

  it("is off by default, so responses have no RateLimit headers", async () => {
    const response = await get(makeBench(), "/v1/counters");
    expect(told(response)).toEqual([null, null]);
  });
});

/** A bench with the tokens "a" and "b", which may read and count. */
async function withTokens(requests: number, anyone?: object): Promise<Bench> {
  const bench = makeBench({ rateLimit: { requests, seconds: 60 } });
  const set = (name: string, value: object): Promise<unknown> =>
    bench.service.write({ operation: { kind: "setting", name, value: JSON.stringify(value) } });
  for (const name of ["a", "b"])
    await set(`token:${name}`, { hash: hashOfToken(name), may: { read: [""], count: [""] } });
  if (anyone !== undefined) await set("access", { may: anyone });
  return bench;
}

/** The status of one read for each token, in order. */
async function statusesOf(bench: Bench, tokens: readonly (string | undefined)[]): Promise<number[]> {
  const statuses: number[] = [];
  for (const token of tokens) {
    const headers: Headers = token === undefined ? {} : { Authorization: `Bearer ${token}` };
    statuses.push((await get(bench, "/v1/counters", headers)).status);
  }
  return statuses;
}

describe.each([
  ["off", undefined, 200],
  ["required", {}, 401],
])("the node's request rate limit while authentication is %s", (_, anyone, anonymous) => {
  it("gives each valid token its own allowance, and does not count its requests against the client's address", async () => {
    const bench = await withTokens(2, anyone);
    expect(await statusesOf(bench, ["a", "a", "a", "b", "b", "b"])).toEqual([200, 200, 429, 200, 200, 429]);
    expect(await statusesOf(bench, [undefined, undefined])).toEqual([anonymous, anonymous]);
  });

  it("still admits a valid token after anonymous requests have used up the allowance of its address", async () => {
    const bench = await withTokens(1, anyone);
    expect(await statusesOf(bench, [undefined, undefined, "a"])).toEqual([anonymous, 429, 200]);
  });

  it("counts requests with unknown tokens against the allowance of their address", async () => {
    const bench = await withTokens(2, anyone);
    const statuses = await statusesOf(bench, ["x", "x", "y", "x", undefined]);
    expect(statuses).toEqual([anonymous, anonymous, 429, 429, 429]);
  });
});

describe("an Authorization header", () => {
  it("with Basic credentials gets no limit of its own, and shares that of its address", async () => {
    const bench = makeBench({ rateLimit: { requests: 1, seconds: 60 } });
    await get(bench, "/v1/counters", { Authorization: "Basic abc" });
    expect((await get(bench, "/v1/counters", { Authorization: "Basic def" })).status).toBe(429);
  });
});

describe("the key under which a client's requests are rate-limited", () => {
  it.each([
    [undefined, "unknown"],
    ["10.1.2.3", "10.1.2.3"],
    ["::ffff:10.1.2.3", "10.1.2.3"],
    ["2001:db8:1:2:3:4:5:6", "2001:db8:1:2::/64"],
    ["2001:db8:1:2::1", "2001:db8:1:2::/64"],
    ["2001:db8::1", "2001:db8:0:0::/64"],
    ["fe80::1%eth0", "fe80:0:0:0::/64"],
    ["::1", "0:0:0:0::/64"],
  ])("for the address %s is %s", (address, network) => {
    expect(networkOf(address)).toBe(network);
  });
});

it("a CORS preflight, which cannot carry a token, is served even after its address has reached the rate limit", async () => {
  const bench = await withTokens(1);
  const Authorization = "Bearer a";
  const headers = { Origin: "http://127.0.0.1:4000" };
  expect((await post(bench, INCREMENT, { headers: { ...headers, Authorization } })).status).toBe(200);
  expect((await post(bench, INCREMENT, { headers })).status).toBe(200);
  expect((await post(bench, INCREMENT, { headers })).status).toBe(429);
  const asked = { ...headers, "Access-Control-Request-Method": "POST" };
  for (let time = 0; time < 3; time++) {
    const response = await bench.api.request(INCREMENT, { method: "OPTIONS", headers: asked });
    expect([response.status, told(response)]).toEqual([204, [null, null]]);
  }
  expect((await bench.api.request(INCREMENT, { method: "OPTIONS", headers })).status).toBe(429);
});

it("sends CORS headers with a 429, so that a web page can read it", async () => {
  const bench = makeBench({ rateLimit: { requests: 1, seconds: 60 } });
  const headers = { Origin: "http://127.0.0.1:4000" };
  await post(bench, INCREMENT, { headers });
  const refused = await post(bench, INCREMENT, { headers });
  expect(refused.status).toBe(429);
  expect(refused.headers.get("access-control-allow-origin")).toBe("http://127.0.0.1:4000");
  expect(refused.headers.get("access-control-expose-headers")).toContain(
    "RateLimit, RateLimit-Policy, Retry-After",
  );
});
